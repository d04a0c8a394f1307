package capacity

import "math/bits"

// Worker is what one worker reports of its disk, in bytes.
type Worker struct {
	// FileSystem identifies the file system under the worker's data. Workers that name the
	// same one share its space. Empty: not known, the worker counts by itself.
	FileSystem string
	// Total and Free are what the worker may use and what it can still write.
	Total, Free uint64
	// FileSystemTotal and FileSystemFree are the same for the whole file system, without the
	// limit that an operator gave this worker.
	FileSystemTotal, FileSystemFree uint64
}

// Part is what a worker adds to the cluster's capacity, in bytes.
type Part struct{ Total, Free uint64 }

// Parts returns the part of each worker, in the order given. The parts of the workers on one
// file system add up to no more than it has; each gets its share of that in proportion to
// what it reported.
func Parts(workers []Worker) []Part {
	shared := make(map[string]*fileSystem)
	for _, w := range workers {
		if w.FileSystem == "" {
			continue
		}
		f := shared[w.FileSystem]
		if f == nil {
			f = new(fileSystem)
			shared[w.FileSystem] = f
		}
		f.total.add(w.Total, w.FileSystemTotal)
		f.free.add(w.Free, w.FileSystemFree)
	}
	out := make([]Part, len(workers))
	for i, w := range workers {
		out[i] = Part{Total: w.Total, Free: w.Free}
		if f := shared[w.FileSystem]; f != nil {
			out[i] = Part{Total: f.total.take(w.Total), Free: f.free.take(w.Free)}
		}
	}
	return out
}

type fileSystem struct{ total, free pool }

// pool divides the space of a file system among workers whose reports may add up to more.
type pool struct {
	has       uint64 // of the whole file system
	requested uint64 // by all workers together
	taken     uint64 // part of asked that take has handled
}

func (p *pool) add(asked, has uint64) {
	p.requested += asked
	p.has = max(p.has, has)
}

// take returns the share for the next worker. All shares add up to has exactly, or to asked if that is less.
func (p *pool) take(asked uint64) uint64 {
	before := p.share(p.taken)
	p.taken += asked
	return p.share(p.taken) - before
}

// share returns has × taken ÷ asked, rounded down.
func (p *pool) share(taken uint64) uint64 {
	if p.requested <= p.has {
		return taken
	}
	high, low := bits.Mul64(p.has, taken)
	share, _ := bits.Div64(high, low, p.requested) // taken ≤ asked, so high < asked
	return share
}
