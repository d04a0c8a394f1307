package simtest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	clientTenant  = "default"
	clientBudget  = 3 * time.Second
	clientTimeout = 5 * time.Second // longer than the budget, so that the gateway can reply first
	keyedAttempts = 8
	maxBlobBytes  = 3000
)

// client is an actor that runs steps in sequence and records them in the history. Most steps are one operation.
type client struct {
	story   *story
	number  int
	random  *rand.Rand
	at      int // the host whose gateway it uses
	left    int
	request uint64
	now     *step
	again   *step // waits to be repeated
	bursts  int
	life    string            // node and incarnation of the gateway in use
	seen    map[string]uint64 // newest version this client saw, by path
	shown   map[string]uint64 // highest applied index seen, by gateway incarnation
}

// step is the operation in progress, which may take several messages.
type step struct {
	op      operation
	keyed   string // Idempotency-Key, of puts that are repeated until answered
	tries   int
	unsure  bool // an earlier attempt has no outcome
	content []byte
	parts   [][]byte
	upload  uint64
	sent    int
	file    *messages.FileAttributes
	items   []operation // of a batch
	puts    []*messages.Put
	burst   *pipelined // writes in flight at the same time
	req     proto.Message
}

type nextDue struct{}
type timeout struct{ request uint64 }

// Receive handles one message.
func (c *client) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		ctx.After(time.Duration(c.random.Int64N(int64(200*time.Millisecond))), nextDue{})
	case nextDue:
		c.next(ctx)
	case againDue:
		c.now = c.again
		c.again = nil
		c.send(ctx)
	case timeout:
		if c.now != nil && m.request == c.request {
			c.finish(ctx, output{unknown: true})
		}
	case *messages.PutReply:
		c.onPut(ctx, m)
	case *messages.PutBatchReply:
		c.onBatch(ctx, m)
	case *messages.MutationReply:
		c.onMutation(ctx, m)
	case *messages.StatReply:
		c.onStat(ctx, m)
	case *messages.OpenUploadReply:
		c.onUpload(ctx, m.Header, m.Error, m.Upload)
	case *messages.UploadPartReply:
		c.onUpload(ctx, m.Header, m.Error, m.Upload)
	}
}

// next draws the next operation.
func (c *client) next(ctx *runtime.Context) {
	if c.left == 0 {
		c.story.clientDone()
		return
	}
	c.left--
	if c.random.IntN(4) == 0 {
		c.at = c.random.IntN(len(c.story.hosts))
	}
	group := c.random.IntN(len(groups))
	s := &step{op: operation{client: c.number, in: input{group: group, path: c.random.IntN(len(groups[group].paths))}}}
	in := &s.op.in
	c.now = s
	switch draw := c.random.IntN(100); {
	case draw < 30:
		in.kind = opGet
	case draw < 42:
		in.kind = opDelete
		in.ifMatch = draw < 33
	case draw < 48:
		in.kind = opMove
		in.to = 1 - in.path
	case draw >= 90 && c.story.batches:
		c.prepareBatch(s)
	case draw >= 82 && c.story.pipelined:
		c.prepareBurst(s)
	default:
		c.preparePut(s, draw)
	}
	if in.ifMatch {
		// Other clients write the same paths, so this version is often outdated, and both outcomes occur.
		in.version = c.seen[pathOf(in.group, in.path)]
	}
	s.op.call = int64(c.story.world.Elapsed())
	c.send(ctx)
}

// preparePut makes a step of one put. draw, from 48 to 99, selects its kind: create-only, conditional on a version,
// with an idempotency key, an upload in parts, or plain.
func (c *client) preparePut(s *step, draw int) {
	in := &s.op.in
	in.kind = opPut
	in.value = fmt.Sprintf("c%d.%d", c.number, c.left)
	s.content = blob(in.value, c.blobBytes(*in))
	switch {
	case draw < 56:
		in.mustNotExist = true
	case draw < 64:
		in.ifMatch = true
	case draw < 72:
		s.keyed = in.value
	case draw < 82:
		for n := 2 + c.random.IntN(6); n > 0; n-- {
			s.parts = append(s.parts, blob(fmt.Sprintf("%s/%d", in.value, n), c.blobBytes(*in)))
		}
		s.content = slices.Concat(s.parts...)
	}
	s.file = c.newFile(*in, s.content)
	if in.mustNotExist {
		s.file.Conditions = &messages.Conditions{MustNotExist: true}
	}
}

// newFile registers the content of a put with the checkers, and returns the attributes of its file.
func (c *client) newFile(in input, content []byte) *messages.FileAttributes {
	c.story.values.add(in.value, content)
	return &messages.FileAttributes{
		Tenant: clientTenant, Path: pathOf(in.group, in.path), SizeBytes: uint64(len(content)), Crc32C: crcOf(content),
		Erasure: c.story.erasureOf(pathOf(in.group, in.path)),
	}
}

// send sends the step's next message and starts its timer.
func (c *client) send(ctx *runtime.Context) {
	if c.now.burst != nil {
		c.sendBurst(ctx)
		return
	}
	s := c.now
	in := &c.now.op.in
	c.request++
	h := &messages.Header{Request: c.request, BudgetMs: clientBudget.Milliseconds()}
	path := pathOf(in.group, in.path)
	var cond *messages.Conditions
	if in.ifMatch {
		cond = &messages.Conditions{Versions: []uint64{in.version}}
		if s.file != nil {
			s.file.Conditions = cond
		}
	}
	switch {
	case s.items != nil:
		s.req = &messages.PutBatch{Header: h, Items: s.puts}
	case in.kind == opGet:
		s.req = &messages.Stat{Header: h, Tenant: clientTenant, Path: path, WithVolumes: true}
	case in.kind == opDelete:
		s.req = &messages.Delete{Header: h, Tenant: clientTenant, Path: path, Conditions: cond}
	case in.kind == opMove:
		s.req = &messages.Move{
			Header: h, Tenant: clientTenant, From: path, To: pathOf(in.group, in.to), Overwrite: true,
		}
	case s.parts == nil:
		s.req = &messages.Put{Header: h, File: s.file, Body: s.content, IdempotencyKey: s.keyed}
	case s.upload == 0:
		s.req = &messages.OpenUpload{Header: h, File: s.file}
	case s.sent < len(s.parts):
		s.req = &messages.UploadPart{Header: h, Upload: s.upload, Part: uint64(s.sent), Body: s.parts[s.sent]}
	default:
		s.req = &messages.FinishUpload{Header: h, Upload: s.upload, File: s.file}
	}
	entry := c.entry()
	if reply := c.statDirectly(entry); reply != nil {
		c.story.count("direct lookup")
		// The result takes the same path as a gateway's reply.
		ctx.Send(ctx.Self(), reply)
	} else {
		ctx.Request(ctx.Runtime().Peer(entry.name, gatewayPath), s.req)
	}
	ctx.After(clientTimeout, timeout{request: c.request})
}

// statDirectly tries every second lookup without the gateway, as internal/data/edge does: a sole voter may read its own
// catalog. It returns nil if the gateway must answer.
func (c *client) statDirectly(entry *host) *messages.StatReply {
	stat, ok := c.now.req.(*messages.Stat)
	if !ok || c.request%2 == 0 || !entry.node.Up() || !entry.ready || entry.data == nil {
		return nil
	}
	reply := entry.data.Lookups.Stat(stat)
	if reply != nil { // this client gets it as a message, and must recognize it
		reply.Header = messages.ReplyHeader(stat.Header)
	}
	return reply
}

// entry returns this client's host, or another host if that one is gone. It also notes in c.life which process of that
// host gets the request.
func (c *client) entry() *host {
	entry := c.story.hosts[c.at]
	if entry.gone {
		entry = c.story.anyHost()
	}
	c.life = fmt.Sprintf("%s.%d", entry.name, entry.node.Incarnation())
	return entry
}

// mine reports whether an answer is one that this client still waits for.
func (c *client) mine(h *messages.Header) bool {
	if c.now != nil && c.now.burst != nil {
		return c.now.burst.waitsFor(h.GetRequest())
	}
	return c.now != nil && h.GetRequest() == c.request
}

func (c *client) onPut(ctx *runtime.Context, m *messages.PutReply) {
	if !c.mine(m.Header) {
		return
	}
	if m.Error != nil {
		if m.Error.Code == string(model.CodeQuotaExceeded) {
			c.story.count("refused by a quota")
		}
		c.written(ctx, m.Header, refusal(m.Error))
		return
	}
	c.story.checkAcknowledged(m, time.Duration(c.now.op.call))
	c.written(ctx, m.Header, output{version: m.Result.Version, created: m.Result.Created})
}

func (c *client) onMutation(ctx *runtime.Context, m *messages.MutationReply) {
	if !c.mine(m.Header) {
		return
	}
	if m.Error != nil {
		c.written(ctx, m.Header, refusal(m.Error))
		return
	}
	c.written(ctx, m.Header, output{version: m.Result.GetVersion()})
}

// written records the outcome of a write.
func (c *client) written(ctx *runtime.Context, h *messages.Header, out output) {
	if b := c.now.burst; b != nil && !b.recordOutcome(h.GetRequest(), out, c.story.world.Elapsed()) {
		return // others are still in flight
	}
	c.finish(ctx, out)
}

func (c *client) onUpload(ctx *runtime.Context, h *messages.Header, refused *messages.Error, upload uint64) {
	if !c.mine(h) {
		return
	}
	// This handles the replies to both OpenUpload and UploadPart.
	if refused != nil {
		// A part that is refused or unknown commits nothing: only FinishUpload does.
		c.finish(ctx, output{code: string(model.CodeUnavailable)})
		return
	}
	// The first reply only opens the upload. Each later one acknowledges a part.
	if c.now.upload != 0 {
		c.now.sent++
	}
	c.now.upload = upload
	c.send(ctx)
}

func (c *client) onStat(ctx *runtime.Context, m *messages.StatReply) {
	if !c.mine(m.Header) {
		return
	}
	// A node without a master marks its reply as unchecked. Such a reply may be stale, so it is recorded as unknown,
	// which keeps it out of the linearizability check. Its content must still be intact. A checked not_found is no
	// refusal, but a successful read of an absent path: the zero output.
	c.checkShown(m)
	switch {
	case m.Error.GetCode() == string(model.CodeNotFound) && m.Unchecked:
		c.finish(ctx, output{unknown: true})
	case m.Error.GetCode() == string(model.CodeNotFound):
		c.finish(ctx, output{})
	case m.Error != nil:
		c.finish(ctx, refusal(m.Error))
	case m.Unchecked:
		c.story.checkContent(c.now.op.in, m)
		c.finish(ctx, output{unknown: true})
	default:
		value := c.story.checkContent(c.now.op.in, m)
		c.finish(ctx, output{present: true, value: value, version: m.Row.Version})
	}
}

// checkShown checks that the applied index in the replies of one gateway process never decreases, even in unchecked
// replies. A restart may lower it.
func (c *client) checkShown(m *messages.StatReply) {
	if m.Applied == 0 {
		return
	}
	if m.Unchecked {
		c.story.count("unchecked read")
	}
	if m.Applied < c.shown[c.life] {
		c.story.violate("the gateway %s showed index %d after %d", c.life, m.Applied, c.shown[c.life])
	}
	c.shown[c.life] = max(c.shown[c.life], m.Applied)
}

// refusal converts an error to an output. Every code but outcome_unknown promises that nothing happened.
func refusal(e *messages.Error) output {
	if e.Code == string(model.CodeOutcomeUnknown) {
		return output{unknown: true}
	}
	return output{code: e.Code}
}

// finish records the operation and pauses before the next. A put with an idempotency key is instead sent again while
// its outcome is unknown or its error is temporary. All attempts are one operation of the history, so the checker
// notices if the put takes effect twice.
func (c *client) finish(ctx *runtime.Context, out output) {
	s := c.now
	if s.keyed != "" && s.tries < keyedAttempts && (out.unknown || retriable(out.code)) {
		s.tries++
		s.unsure = s.unsure || out.unknown
		c.at = c.random.IntN(len(c.story.hosts)) // any gateway will do
		c.story.count("keyed retry")
		ctx.After(time.Duration(c.random.Int64N(int64(300*time.Millisecond))), againDue{})
		c.now = nil
		c.again = s
		return
	}
	if s.unsure && retriable(out.code) {
		out = output{unknown: true} // an earlier attempt may still have happened
	}
	switch {
	case s.items != nil:
		c.finishBatch(s, out)
	case s.burst != nil:
		c.finishBurst(s)
	default:
		s.op.out = out
		s.op.ret = int64(c.story.world.Elapsed())
		if out.version != 0 {
			c.seen[pathOf(s.op.in.group, s.op.in.path)] = out.version
		}
		c.story.record(s.op)
	}
	c.now = nil
	ctx.After(c.thinkTime(), nextDue{})
}

type againDue struct{}

// retriable reports whether an error code may change with another attempt. The empty code is a success.
func retriable(code string) bool {
	switch model.Code(code) {
	case "", model.CodePreconditionFailed, model.CodeNotFound, model.CodeConflict, model.CodeInvalidArgument:
		return false
	}
	return true
}
