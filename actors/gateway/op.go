package gateway

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// op is one write in progress:
//
//	admitted ─▶ needVolume ─▶ beginning ─▶ appending ─▶ inQueue ─▶ committing ─▶ answered
//	     └─────────────(no content: delete, move, finish)────▲
//	                 ▲────────── volume sealed ───────────────────────┘
//
// Content may be appended while an earlier write to the same path commits; the
// commits themselves go one after the other, in order of arrival.
type op struct {
	principal string // becomes Command.Principal

	id        uint64
	from      *actor.PID
	request   uint64
	deadline  time.Time
	state     state
	since     time.Time // when it entered the state
	queueKeys []string  // the keys of its commit queues: its paths, and its upload
	bulkQueue string    // of a bulk command; joinBulkQueue adds it to queueKeys
	access    bool      // it changes the access table

	file       *messages.FileAttributes
	body       []byte
	encoding   *messages.Encoding // of body
	checksums  []byte             // of the blocks of body, as in AppendItem; may be empty
	hasContent bool               // has a body to append, even an empty one
	small      bool               // a small put that came alone: it may wait for others
	began      time.Time          // when it last asked for a volume
	volume     uint64             // granted
	avoid      []uint64
	appends    int // times the body was handed to a volume
	extent     *messages.Extent
	replaces   *messages.Extent // the record of which body is another encoding, or nil
	staysCoded bool             // as in RewriteRecord.coded
	replicas   []string
	// wantedScheme is the scheme that it asked for, and scheme that of the granted volume.
	wantedScheme, scheme model.Scheme
	// durableOn lists the members that have fsynced the content; inSync lists all members that hold it.
	durableOn, inSync []string
	refusal           error // why the master last refused a volume; nil once the content is stored

	budget     time.Duration // time allowed without progress
	progressAt time.Time
	delayedAt  time.Time // of the master's first Progress since the last append
	transfer   *transfer // while appending

	large   bool   // it belongs to a large file or batch
	flow    *flow  // in which it counts as in flight, or nil
	primary string // the disk for which it counts in flow, or empty
	waitsIn *flow  // in which it waits for room, or nil

	upload      *upload
	opensUpload bool // opens the upload: reserves quota and has no content
	part        uint64
	deferral
	batch      uint64 // its PutBatch, whose items share a volume; 0 if none
	write      uint64 // one number for all tries of a put, and for all parts of an upload
	writeBytes uint64 // total size of the write if known, else the size so far
	reserved   bool   // the master holds a quota reservation for the write
	sequence   uint64
	command    *messages.Command
	author     *messages.AuditAuthor         // may be nil
	index      uint64                        // log index of its outcome
	build      func(o *op) *messages.Command // the command, once the content is durable
	reply      func(g *Gateway, ctx *runtime.Context, o *op, result *messages.CommandResult, err error)
}

type state uint8

const (
	needVolume state = iota // it waits for the next Begin, for room in its flow, or for a retry
	beginning               // its Begin is in flight
	appending               // its content is on the way to the granted volume
	inQueue                 // it waits for the earlier writes in its commit queues
	committing              // its command is in flight
)

// admit queues a write and starts it. If the queue is full, it replies with an error and returns false.
func (g *Gateway) admit(ctx *runtime.Context, h *messages.Header, o *op) bool {
	admitted := g.enqueue(ctx, h, o)
	if admitted && o.hasContent {
		g.queueBegin(ctx, o)
	} else if admitted {
		g.enterQueues(ctx, o)
	}
	return admitted
}

// enqueue is admit without the first step of the write.
func (g *Gateway) enqueue(ctx *runtime.Context, h *messages.Header, o *op) bool {
	o.from = ctx.Sender()
	o.request = h.GetRequest()
	if !g.hasRoom(o) {
		code := model.CodeOverloaded
		why := "too many writes are in flight"
		if !g.serving() {
			code = model.CodeNoMaster
			why = "there is no master and the queue for writes is full"
		}
		o.reply(g, ctx, o, nil, model.Errorf(code, "queue", "%s", why))
		return false
	}
	g.nextID++
	o.id = g.nextID
	// A put is a write by itself. The steps of an upload already have the number and the size of their upload.
	if o.write == 0 {
		o.write = o.id
		o.writeBytes = o.contentBytes()
	}
	o.budget = g.budget(h)
	o.deadline = g.now.Add(o.budget)
	g.ops[o.id] = o
	g.held += int64(len(o.body))
	if o.small {
		// grouping learns from the arrivals and ends of small puts whether waiting for further ones pays.
		g.grouping.Arrived()
	}
	for _, queueKey := range o.queueKeys {
		g.queues[queueKey] = append(g.queues[queueKey], o)
	}
	return true
}

// accessOps is the room beyond maxOps for changes of access, so that a flood of writes cannot prevent a revocation.
const accessOps = 1 << 12

func (g *Gateway) hasRoom(o *op) bool {
	if o.access {
		return len(g.ops) < maxOps+accessOps
	}
	return len(g.ops) < maxOps && g.held+int64(len(o.body)) <= g.cfg.QueueBytes
}

// budget returns the time that a request may spend without progress: its own, up to ten times the default.
func (g *Gateway) budget(h *messages.Header) time.Duration {
	if ms := h.GetBudgetMs(); ms > 0 {
		return min(time.Duration(ms)*time.Millisecond, 10*g.cfg.DefaultBudget)
	}
	return g.cfg.DefaultBudget
}

// enterQueues commits o if it is first in all its queues. Otherwise o waits for the earlier writes to its paths.
func (g *Gateway) enterQueues(ctx *runtime.Context, o *op) {
	g.setState(ctx, o, inQueue)
	g.joinBulkQueue(o)
	if g.mayCommit(o) {
		g.commit(ctx, []*op{o})
	}
}

// inProgress reports whether o has not been answered yet. Queues may still point to an op that has.
func (g *Gateway) inProgress(o *op) bool { return g.ops[o.id] == o }

// mayCommit reports whether it is o's turn in all its commit queues.
func (g *Gateway) mayCommit(o *op) bool {
	// The parts of an upload may arrive out of order, so one that is first in its queue can still await an earlier one.
	// A bulk queue is paused after each command for as long as the master says.
	return g.firstInQueues(o) && !o.awaitsPart() && !g.awaitsGroup(o) && !g.paused[o.bulkQueue]
}

func (g *Gateway) firstInQueues(o *op) bool {
	for _, queueKey := range o.queueKeys {
		if g.queues[queueKey][0] != o {
			return false
		}
	}
	return true
}

func (g *Gateway) setState(ctx *runtime.Context, o *op, s state) {
	meterStep(ctx, o, s)
	g.endTransfer(ctx, o)
	o.state = s
	o.since = g.now
}

// finish replies to the requester, at most once, and commits the writes that are next in o's queues.
func (g *Gateway) finish(ctx *runtime.Context, o *op, result *messages.CommandResult, err error) {
	if g.ops[o.id] != o {
		return
	}
	delete(g.ops, o.id)
	g.endTransfer(ctx, o)
	g.held -= int64(len(o.body))
	o.leaveFlow()
	o.body = nil // queues may still point to o; free the body now
	g.unreserve(ctx, o, result)
	if o.small {
		g.grouping.Ended(g.now.Sub(o.began))
	}
	if o.sequence != 0 {
		g.sequences.done(o.sequence)
	}
	var next []*op
	for _, queueKey := range o.queueKeys {
		rest := g.queues[queueKey]
		i := slices.Index(rest, o)
		rest = slices.Delete(rest, i, i+1)
		if len(rest) == 0 {
			delete(g.queues, queueKey)
			continue
		}
		g.queues[queueKey] = rest
		if rest[0].state == inQueue && !slices.Contains(next, rest[0]) {
			next = append(next, rest[0])
		}
	}
	for _, n := range next {
		g.joinBulkQueue(n)
	}
	o.reply(g, ctx, o, result, err)
	// The turns are checked only after the reply, which may change them. That of a part advances or fails its upload.
	next = slices.DeleteFunc(next, func(n *op) bool { return g.ops[n.id] != n || !g.mayCommit(n) })
	g.commit(ctx, next)
}

func (g *Gateway) fail(ctx *runtime.Context, o *op, err error) { g.finish(ctx, o, nil, err) }

// opsByID returns the ops sorted by id, so that the order of messages does not depend on map order.
func (g *Gateway) opsByID() []*op {
	return slices.SortedFunc(maps.Values(g.ops), func(a, b *op) int { return cmp.Compare(a.id, b.id) })
}

// sweepPause returns the time until the next sweep.
func (g *Gateway) sweepPause() time.Duration {
	if !g.serving() || len(g.ops)+len(g.uploads) > 0 {
		g.busyAt = g.now
	}
	if g.now.Sub(g.busyAt) < idleAfter {
		return sweepEvery
	}
	return idleSweepEvery
}

// onSweep fails expired requests and retries steps that got no reply.
func (g *Gateway) onSweep(ctx *runtime.Context) {
	ctx.After(g.sweepPause(), sweepDue{})
	// Only this sweep acts on the requests that were abandoned since the last one. It skips a write that was already
	// proposed, which continues to its outcome.
	defer clear(g.abandoned)
	g.meter(ctx)
	now := ctx.Now()
	if g.master != nil && g.master.Ready && g.session == 0 {
		g.openSession(ctx)
	}
	g.grouping.Age()
	g.sweepReads(ctx, now)
	g.sweepForwards(ctx, now)
	g.sweepUploads(ctx, now)
	g.flushOpens(ctx)
	g.reportUse(ctx)
	g.beginQueue = slices.DeleteFunc(g.beginQueue, func(o *op) bool { return g.ops[o.id] != o })
	if len(g.ops) == 0 {
		return
	}
	var again []*op
	for _, o := range g.opsByID() {
		if g.ops[o.id] != o {
			continue // it ended with an earlier one
		}
		switch g.extend(ctx, o); {
		case now.After(o.deadline), g.isAbandoned(o):
			g.fail(ctx, o, g.late(o))
		case g.missedTurn(o):
			g.fail(ctx, o, tooManyBulkCommands())
		// Its step has not timed out yet.
		case g.idle(o) < timeoutOf(ctx, o.state):
		case o.state == committing:
			again = append(again, o)
		case o.state == beginning || o.state == appending:
			if o.state == appending { // its volume does not answer
				o.avoid = appendUnique(o.avoid, o.volume)
			}
			g.queueBegin(ctx, o)
		}
	}
	g.commit(ctx, again)
	// Only one Begin is in flight at a time, so a lost reply would block all writes. Stop waiting for it.
	if now.Sub(g.beginAt) >= 2*blockingStepTimeout.Get(ctx) {
		g.beginRequest = 0
	}
	g.flushBegin(ctx)
}

func timeoutOf(ctx *runtime.Context, s state) time.Duration {
	if s == appending {
		return appendTimeout.Get(ctx)
	}
	return stepTimeout.Get(ctx)
}

// late returns the error for a write whose deadline has passed: outcome_unknown if it may have been committed.
func (g *Gateway) late(o *op) error {
	switch refusal := g.refusalOf(o); {
	// It was proposed at least once.
	case o.sequence != 0:
		return model.Errorf(model.CodeOutcomeUnknown, "commit",
			"the time ran out before the outcome was known; read to see what happened, or repeat with the same "+
				"Idempotency-Key")
	// The master's reason for refusing a volume, such as full disks, says more than a timeout.
	case refusal != nil:
		return refusal
	case !g.serving():
		return model.Errorf(model.CodeNoMaster, "queue",
			"there was no master within the time allowed; nothing was stored")
	}
	return model.Errorf(model.CodeDeadlineExceeded, "queue",
		"the time ran out before the write could be committed; nothing was stored")
}

// resendAll resends every pending step to a new master.
func (g *Gateway) resendAll(ctx *runtime.Context) {
	g.beginRequest = 0
	if !g.serving() {
		return
	}
	var again []*op
	for _, o := range g.opsByID() {
		switch {
		// An append does not go through the master, so it starts over only if it has stalled for a while.
		case o.state == beginning, o.state == appending && g.idle(o) >= appendTimeout.Get(ctx)/2:
			g.queueBegin(ctx, o)
		case o.state == committing, o.state == inQueue && g.mayCommit(o):
			again = append(again, o)
		case o.bulkQueue != "":
			o.since = g.now // the time without a master does not count for maxBulkWait
		}
	}
	g.commit(ctx, again)
}

func appendUnique(list []uint64, v uint64) []uint64 {
	if v == 0 || slices.Contains(list, v) {
		return list
	}
	return append(list, v)
}

// contentBytes returns how many bytes of its file the body holds.
func (o *op) contentBytes() uint64 {
	if o.encoding != nil {
		return uint64(o.encoding.ContentBytes)
	}
	return uint64(len(o.body))
}

// tooLarge reports whether the body or its content exceeds one record.
func (o *op) tooLarge() bool {
	return o.contentBytes() > model.MaxExtentBytes || len(o.body) > model.MaxBodyBytes
}
