package fetch

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/reads"
	"tiercel/store/erasure"
)

// maxCodedBlocks limits the blocks of all fragments in one piece of a coded record.
const maxCodedBlocks = 32

// BlockBytes returns the size of the largest piece. For a coded record that is a number of whole stripes.
func (s *Source) BlockBytes() uint64 {
	k := s.Scheme.Data()
	return uint64(k * min(reads.BlockBytes, maxCodedBlocks/k*erasure.BlockBytes))
}

func (s *Source) alignBytes() uint64 {
	if s.Scheme.Coded() {
		return erasure.BlockBytes
	}
	return alignBytes
}

// newRead returns nil unless the record is coded.
func (s *Source) newRead(from, to uint64) *erasure.Read {
	if !s.Scheme.Coded() {
		return nil
	}
	holders := make([]erasure.Holder, len(s.Holders))
	for i, h := range s.Holders {
		holders[i] = erasure.Holder{Node: h.Disk, Fragment: int(h.Fragment)}
	}
	return erasure.NewRead(s.Scheme, s.Extent.BodyBytes, holders, from, to)
}

// dispatchCoded sends as many requests as a coded piece needs, each to the best holder that is left. It returns
// false if the piece must wait for room in a window.
func (l *scheduler) dispatchCoded(p *piece, now time.Time) bool {
	for i, h := range p.src.Holders {
		// A holder can be excluded by the timeout of another piece. Tell the read, so that it plans without it.
		if err := p.failed[h.Disk]; err != nil && !p.read.Asked(i) {
			p.read.Deliver(i, erasure.Piece{}, err)
		}
	}
	for !p.read.Done() {
		views := l.view(p, now)
		candidates := p.read.Candidates(func(i int) bool { return views[i].Standing == reads.Good })
		// No further request is needed now. The piece leaves the queue, and the next reply queues it again.
		if len(candidates) == 0 {
			return true
		}
		for i := range views {
			if !slices.Contains(candidates, i) {
				views[i].Standing = reads.Excluded
			}
		}
		i := reads.Choose(views, p.requestCost())
		if i < 0 {
			return false
		}
		// Once a fragment is requested, the others must not wait for the piece before this one.
		p.after = nil
		l.start(p, i, views[i], now)
	}
	// The read needs no more replies, so cancel the requests that are still in flight.
	for len(p.attempts) > 0 {
		l.end(p.attempts[0].lose(now))
	}
	l.fetcher.decoding = append(l.fetcher.decoding, p)
	return true
}

func (l *scheduler) onFragment(a *attempt, r Reply, err error) {
	// A fragment with requested bytes stays in its buffer for as long as the piece exists. Any other, such as parity,
	// is only input for the decoding.
	if p := a.piece; p.read.Wants(int(a.holder.Fragment)) {
		p.memory = append(p.memory, r.Memory)
	} else {
		p.scratch = append(p.scratch, r.Memory)
	}
	a.piece.read.Deliver(a.index,
		erasure.Piece{Data: r.GetBody(), Damaged: r.GetDamagedBlocks(), Checksums: r.GetBlockChecksums()}, err)
	l.end(a)
	l.enqueue(a.piece)
}

// decode completes a coded piece. It runs without the mutex.
func (f *Fetcher) decode(p *piece) {
	var body []byte
	var err error = ErrPanicked // unless FinishIn returns
	defer f.locked(func() {
		if p.err == nil { // it was not cancelled meanwhile
			f.finish(p, body, err)
		}
	})
	err = p.read.FinishIn(func(bytes int) []byte {
		p.memory = append(p.memory, runtime.PooledPayload(bytes))
		return p.memory[len(p.memory)-1]
	})
	p.scratch.release()
	if err == nil {
		// A body that is not nil marks the piece as complete.
		body = []byte{} // the blocks stay where they were received
	}
}
