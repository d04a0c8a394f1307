package fetch

import (
	"context"
	"math"
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/reads"
	"tiercel/messages"
)

// MaxAheadBytes is how far one reader looks ahead at most. Prefetch decides how much of that it may hold.
const MaxAheadBytes = reads.MaxWindow

// bufferedBytes is how much a socket may accept at once, however slow its client is.
const bufferedBytes = 2 << 20

// Reader is one consumer of content, such as a download. It is not safe for concurrent use.
type Reader struct {
	fetcher *Fetcher
	id      uint64
	turn    int64 // of its newest large piece

	// Of a sequential reader:
	sequential bool
	file       record // the first one
	start      int64
	began      time.Time
	position   reads.Position
	ahead      []prefetched
	aheadBytes int64
	need       reads.Ahead
	roundTrip  time.Duration // the longest of the pieces that it has read since its last Advance
	parallel   bool          // it has caught up with a read-ahead of one piece at a time
}

// prefetched is a claim that lasts until the reader reaches an offset of the file.
type prefetched struct {
	piece *piece
	until uint64
}

// Reader returns a reader for single ranges. It need not be closed.
func (f *Fetcher) Reader() *Reader { return &Reader{fetcher: f} }

// Sequential returns a reader for the bytes [from, to) of the file that begins with the extent first. Close it.
func (f *Fetcher) Sequential(first *messages.Extent, from, to uint64) *Reader {
	r := &Reader{
		fetcher: f, sequential: true, file: (&Source{Extent: first}).record(), start: int64(from),
		began: f.cfg.Env.Now(), position: reads.Position{At: int64(from), End: int64(to)},
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.convoys[r.file] = append(f.convoys[r.file], r)
	f.sequential++
	return r
}

// Read appends the bytes [from, to) of an extent to dst. It waits for as long as a holder makes progress. It returns
// Failures if none delivers, and deadline_exceeded if ctx ends. A coded record fails like erasure.Read.Finish.
func (r *Reader) Read(ctx context.Context, src *Source, from, to uint64, dst []byte) ([]byte, error) {
	err := r.read(ctx, src, from, to, func(pieces []*piece) { dst = appendPieces(dst, pieces, from, to) })
	return dst, err
}

// Lend is Read, but copies nothing if the reader has prefetched all the bytes. It then returns them as lent, and dst
// unchanged. They must not be modified, and are valid until Advance passes them or the reader is closed. So they count
// as read-ahead for as long as a slow client needs them.
func (r *Reader) Lend(
	ctx context.Context, src *Source, from, to uint64, dst []byte,
) (out []byte, lent [][]byte, err error) {
	err = r.read(ctx, src, from, to, func(pieces []*piece) {
		if slices.ContainsFunc(pieces, func(p *piece) bool { return !r.hasPrefetched(p) }) {
			dst = appendPieces(dst, pieces, from, to)
			return
		}
		for _, p := range pieces {
			p.each(from, to, func(b []byte) { lent = append(lent, b) })
		}
	})
	return dst, lent, err
}

func (r *Reader) hasPrefetched(p *piece) bool {
	return slices.ContainsFunc(r.ahead, func(a prefetched) bool { return a.piece == p })
}

func appendPieces(dst []byte, pieces []*piece, from, to uint64) []byte {
	dst = slices.Grow(dst, int(to-from))
	for _, p := range pieces {
		p.each(from, to, func(b []byte) { dst = append(dst, b...) })
	}
	return dst
}

// read calls use with the pieces of a range once they are all complete. They are claimed during that call.
func (r *Reader) read(ctx context.Context, src *Source, from, to uint64, use func([]*piece)) (err error) {
	if from > to || to > src.Extent.BodyBytes {
		return model.Errorf(model.CodeInvalidArgument, "read", "an extent of %d bytes has no bytes %d to %d",
			src.Extent.BodyBytes, from, to)
	}
	f := r.fetcher
	pieces := make([]*piece, 0, 4)
	f.locked(func() {
		pieces = r.claim(ctx, src, from, to, pieces)
		r.expedite(pieces)
	})
	defer f.locked(func() {
		for _, p := range pieces {
			if err == nil {
				r.count(p, int64(min(to, p.to)-max(from, p.from)))
			}
			f.release(p)
		}
	})
	for _, p := range pieces {
		if err := f.cfg.Env.Wait(ctx, p.done); err != nil {
			return model.Errorf(model.CodeDeadlineExceeded, "read", "the request ended during the read: %w", err)
		}
		if p.err != nil {
			return p.err
		}
	}
	use(pieces)
	return nil
}

// expedite lets the pieces of a read start now. If the reader has caught up with its read-ahead, all of that starts.
func (r *Reader) expedite(pieces []*piece) {
	for _, p := range pieces {
		p.unchain()
		// The first bufferedBytes do not count: a socket takes them immediately, even from a slow client.
		if p.body == nil && !r.parallel && r.position.At-r.start >= bufferedBytes {
			r.parallel = true
			for _, a := range r.ahead {
				a.piece.unchain()
			}
		}
	}
}

func (r *Reader) count(p *piece, bytes int64) {
	p.served += bytes
	r.roundTrip = max(r.roundTrip, p.roundTrip)
	if p.owner == r.id {
		r.fetcher.stats.Misses += bytes
	} else {
		r.fetcher.stats.Hits += bytes
	}
}

// Prefetch starts to fetch the bytes [from, to) of an extent, and keeps them until the reader reaches the offset until
// of its file. It reports whether there was room. A reader gets what reads.Ahead allows, and at most a quarter of the
// free memory for read-ahead, so the readers' shares become equal.
func (r *Reader) Prefetch(ctx context.Context, src *Source, from, to, until uint64) bool {
	f := r.fetcher
	f.mu.Lock()
	defer f.unlock()
	if r.aheadBytes+reads.Cost(int64(to-from)) > min(r.need.Limit(f.sequential), (f.cfg.ReadAheadBytes-f.ahead)/4) {
		return false
	}
	for _, p := range r.claim(ctx, src, from, to, nil) {
		// Until the reader catches up, its own large pieces are fetched one after the other. Bursts from several
		// holders would overflow the switch (docs/decisions/0047).
		// With claims == 1, no other reader needs the piece, so delaying it holds up nobody else.
		if !r.parallel && len(r.ahead) > 0 && p.claims == 1 && p.body == nil && p.scheduler == &f.large {
			p.after = r.ahead[len(r.ahead)-1].piece
		}
		r.ahead = append(r.ahead, prefetched{p, until})
		r.aheadBytes += p.cost()
		f.ahead += p.cost()
	}
	return true
}

// Advance records that a sequential reader has reached an offset of its file. It pauses a reader that is about to
// leave other readers of the file too far behind for the cache.
func (r *Reader) Advance(ctx context.Context, offset uint64) {
	if pause := r.advance(offset); pause > 0 {
		over := make(chan struct{})
		e := r.fetcher.cfg.Env
		e.After(pause, func() { close(over) })
		_ = e.Wait(ctx, over) // the next read returns the error
	}
}

func (r *Reader) advance(offset uint64) (pause time.Duration) {
	f := r.fetcher
	f.mu.Lock()
	defer f.unlock()
	r.releaseUntil(offset)
	now := f.cfg.Env.Now()
	step := int64(offset) - r.position.At
	r.position.At = int64(offset)
	r.position = r.measure(now)
	r.need = r.need.Observe(now.Sub(r.began), step, r.roundTrip)
	r.roundTrip = 0
	// The files that are being read divide the cache equally.
	share := f.cache.limit / int64(len(f.convoys))
	for _, other := range f.convoys[r.file] {
		pause = max(pause, reads.Pause(r.position, other.measure(now), step, share))
	}
	// Pauses lower the average rate. The rate before the first one limits how much others can slow this reader.
	if pause > 0 && r.position.FreeRate == 0 {
		r.position.FreeRate = r.position.Rate
	}
	return pause
}

// measure returns the reader's position with its average rate.
func (r *Reader) measure(now time.Time) reads.Position {
	p := r.position
	p.Rate = float64(p.At-r.start) / max(now.Sub(r.began), time.Microsecond).Seconds()
	return p
}

func (r *Reader) releaseUntil(offset uint64) {
	r.ahead = slices.DeleteFunc(r.ahead, func(a prefetched) bool {
		if a.until > offset {
			return false
		}
		r.aheadBytes -= a.piece.cost()
		r.fetcher.ahead -= a.piece.cost()
		r.fetcher.release(a.piece)
		return true
	})
}

// Close cancels the read-ahead that no other reader needs.
func (r *Reader) Close() {
	f := r.fetcher
	f.mu.Lock()
	defer f.unlock()
	r.releaseUntil(math.MaxUint64)
	f.sequential--
	if rest := slices.DeleteFunc(f.convoys[r.file], func(other *Reader) bool { return other == r }); len(rest) > 0 {
		f.convoys[r.file] = rest
	} else {
		delete(f.convoys, r.file)
	}
}
