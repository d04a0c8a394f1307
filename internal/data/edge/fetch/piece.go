package fetch

import (
	"container/list"
	"context"
	"slices"
	"sort"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/reads"
	"tiercel/internal/data/download"
	"tiercel/store/erasure"
)

const (
	// alignBytes is the granularity of pieces. It limits their number in a block.
	alignBytes = 1 << 10
	// urgentBytes is the largest read that fetches its own bytes if it would have to wait for a large piece.
	urgentBytes = 16 << 10
)

// block names Source.BlockBytes of a record.
type block struct {
	record
	index uint64
}

// piece is a range of a block: the unit that is requested, shared and cached.
type piece struct {
	block    block
	from, to uint64 // in the record's content
	owner    uint64 // the reader for which it was fetched
	claims   int
	listed   bool // in Fetcher.blocks

	done chan struct{} // closed when body or err is set; they do not change afterwards
	body []byte
	err  error
	read *erasure.Read // of a coded record; it has the bytes, and body is empty

	roundTrip time.Duration // of the farthest node that has delivered for it

	// memory has the bytes. It is reused once the piece is complete, unclaimed and unlisted. That of a failed piece is
	// left to the garbage collector, because it may still be decoded.
	memory  buffers
	scratch buffers // fragments that only the decoding needs

	// While it is being fetched:
	ctx       context.Context // carries the owner's trace, and never ends
	src       *Source
	scheduler *scheduler
	turn      int64      // its place in the scheduler's queue
	attempts  []*attempt // in flight, oldest first
	after     *piece     // is fetched first, unless a read waits for this one
	failed    Failures
	queued    bool
	batched   bool // it is small, and belongs to a download.Flow

	// For the cache:
	served int64 // bytes that were read from it
	hot    bool
	entry  *list.Element
}

type buffers []runtime.Payload

func (b *buffers) release() {
	for _, memory := range *b {
		memory.Release()
	}
	*b = nil
}

func (p *piece) bytes() int64 { return int64(p.to - p.from) }
func (p *piece) cost() int64  { return reads.Cost(p.bytes()) }

// requested returns the range that a holder is asked for: of the body, or of its fragment.
func (p *piece) requested() (from, to uint64) {
	if p.read != nil {
		return p.read.Range()
	}
	return p.from, p.to
}

func (p *piece) requestBytes() int64 {
	from, to := p.requested()
	return int64(to - from)
}

func (p *piece) requestCost() int64 { return reads.Cost(p.requestBytes()) }

// each passes the piece's part of the bytes [from, to) of the body to use, in the piece's own memory.
func (p *piece) each(from, to uint64, use func([]byte)) {
	from = max(from, p.from)
	to = min(to, p.to)
	if p.read != nil {
		p.read.Each(from, to, use)
	} else {
		use(p.body[from-p.from : to-p.from])
	}
}

// chained reports whether the piece must wait for another one. It does not while all its holders are unmeasured:
// otherwise hedges would measure the idle ones.
func (p *piece) chained() bool {
	return p.after != nil && p.after.body == nil && p.after.err == nil &&
		slices.ContainsFunc(p.src.Holders, func(h Holder) bool { return p.scheduler.peer(h.Disk).estimate.Measured() })
}

func (p *piece) unchain() {
	if p.after != nil {
		p.after = nil
		p.scheduler.changed = true
	}
}

// claim appends the pieces that cover a range to pieces, and queues the missing ones.
func (r *Reader) claim(ctx context.Context, src *Source, from, to uint64, pieces []*piece) []*piece {
	f := r.fetcher
	urgent := to-from <= urgentBytes && !r.sequential
	if r.id == 0 {
		f.readers++
		r.id = f.readers
	}
	for size, align := src.BlockBytes(), src.alignBytes(); from < to; {
		b := block{src.record(), from / size}
		start := from / align * align
		end := min((to+align-1)/align*align, (b.index+1)*size, src.Extent.BodyBytes)
		known := f.blocks[b]
		i := sort.Search(len(known), func(i int) bool { return known[i].to > from })
		found := i < len(known) && known[i].from <= from
		var p *piece
		switch {
		// These reads get a private piece, which is neither shared nor cached: a direct read, the retry of a coded
		// piece that is still being fetched, and a small read that would otherwise wait for a large piece.
		case src.Direct, found && src.Retry && known[i].body == nil && known[i].read != nil,
			found && urgent && known[i].body == nil && known[i].scheduler == &f.large:
			p = r.newPiece(ctx, src, b, from, min(to, end))
		case found:
			p = known[i]
			f.cache.remove(p)
			// A retry has newer holders and a longer timeout. The shared piece takes both, and tries all holders again.
			if p.body == nil && src.Retry && !p.src.Retry {
				p.src = src
				p.failed = nil
				p.scheduler.changed = true
			}
		default:
			// The new piece fills only the gap before the next known one.
			if i < len(known) {
				end = min(end, known[i].from)
			}
			p = r.newPiece(ctx, src, b, start, end)
			p.listed = true
			f.blocks[b] = slices.Insert(known, i, p)
		}
		p.claims++
		pieces = append(pieces, p)
		from = p.to
	}
	return pieces
}

// newPiece queues a piece. Its turn follows self-clocked fair queueing (Golestani, 1994): readers get equal shares,
// however far each of them reads ahead.
func (r *Reader) newPiece(ctx context.Context, src *Source, b block, from, to uint64) *piece {
	p := &piece{
		block: b, from: from, to: to, owner: r.id, done: make(chan struct{}), ctx: context.WithoutCancel(ctx), src: src,
		read: src.newRead(from, to),
	}
	// Outside a flow, a small piece is queued as if it had a separate reader. Only large ones add up in r.turn, behind
	// the reader's earlier pieces.
	small := new(int64)
	large := &r.turn
	flow := download.FlowOf(ctx)
	if flow != nil {
		small = &flow.Small
		large = &flow.Large
	}
	newest := large
	p.scheduler = &r.fetcher.large
	if p.bytes() <= reads.SmallBytes {
		newest = small
		p.scheduler = &r.fetcher.small
		p.batched = flow != nil
	}
	*newest = max(*newest, p.scheduler.turn) + p.cost()
	p.turn = *newest
	p.scheduler.enqueue(p)
	return p
}

// release ends one claim.
func (f *Fetcher) release(p *piece) {
	p.claims--
	switch {
	case p.claims > 0 || p.err != nil:
	// The last reader has left before the piece has arrived.
	case p.body == nil:
		f.finish(p, nil, context.Canceled)
	case p.listed:
		f.cache.add(p)
	// A private piece is not cached.
	default:
		p.memory.release()
	}
}

func (f *Fetcher) evict(p *piece) {
	f.unlist(p)
	p.memory.release()
}

// finish wakes the readers of a piece and cancels its requests. Failures are not kept for later readers.
func (f *Fetcher) finish(p *piece, body []byte, err error) {
	for len(p.attempts) > 0 {
		p.scheduler.end(p.attempts[0])
	}
	p.body = body
	p.err = err
	p.scheduler.changed = true
	p.ctx = nil
	p.src = nil
	p.attempts = nil
	p.after = nil
	p.failed = nil
	if err != nil {
		f.unlist(p)
	}
	close(p.done)
}

func (f *Fetcher) unlist(p *piece) {
	p.listed = false
	if rest := slices.DeleteFunc(f.blocks[p.block], func(q *piece) bool { return q == p }); len(rest) > 0 {
		f.blocks[p.block] = rest
	} else {
		delete(f.blocks, p.block)
	}
}
