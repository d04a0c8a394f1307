package edge

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/cespare/xxhash/v2"

	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
	"tiercel/messages"
	"tiercel/store/checksum"
	"tiercel/store/codec"
)

// BatchAnswer is called once for each item of a batch, in their order, with the reply or with the reason why the item
// was not stored.
type BatchAnswer = func(index int, path string, reply *messages.PutReply, err error)

// PutBatch stores many files. It gathers items in groups and sends them to the gateway while it reads the next (see
// shouldFlush). Together, the groups in flight hold at most model.MaxBatchGroupItems items and one extent of content.
// Items larger than one extent are stored one by one, as by Put.
//
// An item that is refused does not fail the others. PutBatch returns what ended the batch early: a broken body, no
// credit, or no master. Items before that point have been answered, those after it were not read.
func (c *Client) PutBatch(ctx context.Context, req *model.BatchRequest, answer BatchAnswer) error {
	b := &batching{
		client: c, ctx: ctx, req: req, from: credit.For(c.weigh(req.Size)), answer: answer,
		holder: credit.OwnerOf(ctx, req.Tenant),
		denied: make(map[model.Tier]error), paths: make(map[string]struct{}),
	}
	defer b.abandon()
	// The items that were read before an error are still stored and answered, so all three steps run.
	readErr := b.read()
	flushErr := b.flush()
	awaitErr := b.awaitAll()
	return cmp.Or(readErr, flushErr, awaitErr)
}

// batching is a batch on its way from the client to the gateway.
type batching struct {
	client *Client
	ctx    context.Context
	req    *model.BatchRequest
	from   credit.Part
	holder string // the credit.Owner of its buffers
	answer BatchAnswer
	denied map[model.Tier]error // by tier: why it is not licensed, or nil

	group    group               // being read
	class    int                 // of the last group's buffer, up to pieceClass
	underWay []*sentGroup        // being stored, the oldest first
	items    int                 // in underWay
	bytes    int64               // in underWay
	paths    map[string]struct{} // in underWay
	answered int
}

// group is the items that go to the gateway in one message.
type group struct {
	buf   *buffer // nil: no content yet
	items []item
}

// sentGroup is a group that is being stored.
type sentGroup struct {
	group
	task
	outcome groupOutcome // set by the task
}

// item is one file of a group: where its content is in the buffer, or why it is not stored.
type item struct {
	path     string
	tier     model.Tier
	from, to int
	limit    int // its body may grow up to here
	err      error

	contentType, key string
	meta             map[string]string
	sha256           []byte
}

type groupOutcome struct {
	replies []*messages.PutReply
	held    bool // an actor may still read the buffer
	err     error
}

const (
	// A group is sent at firstItems or firstBytes if no other group is in flight.
	firstItems, firstBytes = 32, 128 << 10
	// While other groups are in flight, a group is sent at pieceItems or pieceBytes, because every group costs its own
	// messages and may cost its own syncs.
	pieceItems, pieceBytes = 256, 512 << 10
	pieceClass             = 2 // of buffers with pieceBytes
)

// shouldFlush reports whether a group that is being read goes to the gateway before an item with next bytes. If not, it
// keeps growing.
func (b *batching) shouldFlush(next int64) bool {
	items := len(b.group.items)
	size := b.client.weigh(b.group.size())
	if len(b.underWay) == 0 {
		return items >= firstItems || size >= firstBytes
	}
	// A group that does not fit keeps growing, because flush could only wait.
	return (items >= pieceItems || (size > 0 && size+b.client.weigh(next) > pieceBytes)) && b.fits()
}

// fits reports whether the group may be stored concurrently with the groups in flight.
func (b *batching) fits() bool {
	return b.items+len(b.group.items) <= model.MaxBatchGroupItems &&
		b.client.weigh(b.bytes+b.group.size()) <= model.MaxExtentBytes
}

func (b *batching) read() error {
	for {
		it, err := b.req.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil && b.ctx.Err() != nil {
			err = model.Errorf(model.CodeDeadlineExceeded, "read batch", "the request was given up: %w", b.ctx.Err())
		}
		if err == nil {
			err = b.take(it)
		}
		if err != nil {
			return err
		}
	}
}

// take adds an item to the group, after sending the group if it is full.
func (b *batching) take(it *model.BatchItem) error {
	if err := b.reap(); err != nil {
		return err
	}
	if len(b.group.items) == model.MaxBatchGroupItems || b.shouldFlush(it.Size) {
		if err := b.flush(); err != nil {
			return err
		}
	}
	refusal := it.Err
	if refusal == nil {
		refusal = b.checkTier(it.Tier)
	}
	switch {
	case refusal != nil:
		b.refuse(it.Path, refusal)
		return nil
	case b.client.weigh(it.Size) > model.MaxExtentBytes:
		return b.putAlone(it, it.Body)
	case b.client.weigh(b.group.size()+it.Size) > model.MaxExtentBytes:
		if err := b.flush(); err != nil {
			return err
		}
	}
	return b.fill(it)
}

// refuse adds an item that is not stored, so that it is answered in its turn.
func (b *batching) refuse(path string, why error) {
	b.group.items = append(b.group.items, item{path: path, err: why})
}

// checkTier is Client.checkTier, called once for each tier.
func (b *batching) checkTier(t model.Tier) error {
	err, known := b.denied[t]
	if !known {
		err = b.client.checkTier(b.ctx, t)
		b.denied[t] = err
	}
	return err
}

func (g *group) size() int64 {
	if g.buf == nil {
		return 0
	}
	return int64(len(g.buf.data))
}

// fill reads an item's content into the group's buffer, which grows with what arrives. If no credit is free for a
// larger buffer, it sends the group and stores the item alone, in pieces that fit.
func (b *batching) fill(it *model.BatchItem) (err error) {
	if b.group.buf == nil && it.Size > 0 {
		// The client may send less than it declared, or slowly: begin with a small buffer, unless it has just filled a
		// larger one.
		// Class 1 is the small buffer, of 64 KiB. b.class is that of the previous group, and is taken only if it needs
		// no wait.
		if b.class > 1 {
			b.group.buf = b.client.credit.try(b.holder, credit.Shared, b.class)
		}
		if b.group.buf == nil {
			if b.group.buf, err = b.buffer(min(classFor(b.client.weigh(it.Size)), 1)); err != nil {
				return err
			}
		}
	}
	from := int(b.group.size())
	to := from + int(it.Size)
	for int(b.group.size()) < to {
		buf := b.group.buf
		if len(buf.data) >= b.client.credit.capacity(buf.class) {
			var grown bool
			if b.group.buf, grown = b.client.credit.grow(buf); !grown {
				// The bytes of this item are copied out, because the buffer is sent with the group's earlier items.
				begun := bytes.Clone(buf.data[from:])
				buf.data = buf.data[:from]
				return b.putAlone(it, io.MultiReader(bytes.NewReader(begun), it.Body))
			}
			continue
		}
		at := len(buf.data)
		n, err := it.Body.Read(buf.data[at:min(b.client.credit.capacity(buf.class), to)])
		buf.data = buf.data[:at+n]
		if err != nil && at+n < to {
			buf.data = buf.data[:from]
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return bodyError(err)
		}
	}
	// The tenant has encoding rules, so the item may be encrypted, which makes it longer. Leave a gap before the next
	// item.
	if to > from && b.client.rules.get(b.req.Tenant) != nil { // room to encrypt in place
		b.group.buf.data = b.group.buf.data[:from+codec.Bound(to-from)]
	}
	b.group.items = append(b.group.items, item{
		path: it.Path, tier: it.Tier, from: from, to: to, limit: int(b.group.size()),
		contentType: it.ContentType, key: it.IdempotencyKey, meta: it.Meta, sha256: it.SHA256,
	})
	return nil
}

// buffer is Client.buffer. Before it waits for credit it waits for the groups in flight, whose credit others may be
// waiting for.
func (b *batching) buffer(class int) (*buffer, error) {
	if buf := b.client.credit.try(b.holder, b.from, class); buf != nil {
		return buf, nil
	}
	if err := b.awaitAll(); err != nil {
		return nil, err
	}
	return b.client.buffer(b.ctx, b.holder, b.from, class)
}

// flush sends the group to the gateway. It first waits until the groups in flight leave room for it and share no path
// with it, so that items of the same path keep their order.
func (b *batching) flush() (err error) {
	if len(b.group.items) == 0 {
		if b.group.buf != nil {
			b.client.credit.release(b.group.buf)
			b.group.buf = nil
		}
		return nil
	}
	for len(b.underWay) > 0 && err == nil && (!b.fits() || b.again()) {
		err = b.await()
	}
	if err == nil {
		err = b.ctx.Err() // after a revocation, even the items that were read before it are not stored
	}
	g := &sentGroup{group: b.group}
	if b.group = (group{}); g.buf != nil {
		b.class = min(g.buf.class, pieceClass)
	}
	b.underWay = append(b.underWay, g)
	b.items += len(g.items)
	b.bytes += g.size()
	for _, it := range g.items { // also if nothing is sent, because await removes them
		b.paths[it.path] = struct{}{}
	}
	writes := g.writes(b.req.Tenant)
	if err != nil || len(writes) == 0 {
		g.outcome = groupOutcome{err: err} // there is nothing to store, or a group before failed
		return err
	}
	g.start(b.client.cfg.Env, func() {
		replies, err := b.client.putAll(b.ctx, writes)
		g.outcome = groupOutcome{replies, slices.ContainsFunc(writes, func(w write) bool { return w.borrowed }), err}
	})
	return nil
}

// again reports whether an item of the group has the same path as an item in flight.
func (b *batching) again() bool {
	return slices.ContainsFunc(b.group.items, func(it item) bool {
		_, there := b.paths[it.path]
		return there
	})
}

// writes returns the writes that store the items.
func (g *group) writes(tenant string) []write {
	out := make([]write, 0, len(g.items))
	// An empty request chooses no encryption, so the rule of each path decides.
	byRule := &model.PutRequest{}
	puts := make([]messages.Put, len(g.items))
	files := make([]messages.FileAttributes, len(g.items))
	for i, it := range g.items {
		if it.err != nil {
			continue
		}
		var body []byte
		if it.to > it.from {
			body = g.buf.data[it.from:it.to:it.limit]
		}
		put := &puts[i]
		file := &files[i]
		file.Tenant = tenant
		file.Path = it.path
		file.TierAsked = uint32(it.tier)
		file.SizeBytes = uint64(len(body))
		file.Crc32C = checksum.Of(body)
		file.ContentType = it.contentType
		file.Meta = it.meta
		put.IdempotencyKey = it.key
		file.Digests = messages.DigestsOf(model.Digests{SHA256: it.sha256})
		// The fingerprint lets the catalog tell a repeat from a key that was reused for other content.
		if it.key != "" {
			file.Fingerprint = xxhash.Sum64(body)
		}
		put.Body = body
		put.File = file
		out = append(out, write{put: put, req: byRule})
	}
	return out
}

// awaitAll waits for all groups in flight.
func (b *batching) awaitAll() (err error) {
	for len(b.underWay) > 0 {
		awaitErr := b.await()
		err = cmp.Or(err, awaitErr)
	}
	return err
}

// reap answers the items of groups that have their outcome already.
func (b *batching) reap() error {
	for len(b.underWay) > 0 && b.underWay[0].finished() {
		if err := b.await(); err != nil {
			return err
		}
	}
	return nil
}

// await waits for the oldest group in flight and answers its items. It returns an error if none of them was stored
// because there is no master or no answer: the next group would fail, too.
func (b *batching) await() error {
	g := b.underWay[0]
	g.wait()
	out := g.outcome
	b.underWay = b.underWay[1:]
	b.items -= len(g.items)
	b.bytes -= g.size()
	if len(b.underWay) == 0 {
		clear(b.paths)
	}
	replies := out.replies
	stored := false
	fatal := out.err
	// The buffer is reused only if every write has succeeded and no actor holds it. After a failure, an actor may still
	// be reading it.
	finished := out.err == nil && !out.held
	unused := false // unless all items were answered
	if g.buf != nil {
		defer func() { b.client.credit.finish(g.buf, unused) }()
	}
	for _, it := range g.items {
		if len(b.underWay) > 0 {
			delete(b.paths, it.path)
		}
		switch {
		case it.err != nil:
			b.answerNext(it.path, nil, it.err)
		case out.err != nil:
			b.answerNext(it.path, nil, out.err)
		default:
			err := replies[0].Error.Err("put")
			finished = finished && err == nil
			if stored = stored || err == nil; model.CodeOf(err) == model.CodeNoMaster {
				fatal = err
			}
			b.answerNext(it.path, b.client.correctRepeatedReply(b.ctx, b.req.Tenant, it.path, replies[0]), err)
			replies = replies[1:]
		}
	}
	unused = finished
	if stored {
		return nil
	}
	return fatal
}

// abandon returns the credit of the groups that are left after a panic. Their memory is not reused.
func (b *batching) abandon() {
	for _, g := range append(b.underWay, &sentGroup{group: b.group}) {
		if g.buf != nil {
			b.client.credit.abandon(g.buf)
		}
	}
}

func (b *batching) answerNext(path string, reply *messages.PutReply, err error) {
	b.answer(b.answered, path, reply, err)
	b.answered++
}
