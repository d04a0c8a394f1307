package capacity

import "math/bits"

// Disk has the reported sizes of one disk, in bytes.
type Disk struct {
	// FileSystem identifies the file system under the disk's directory. Disks that name the
	// same one share its space. Empty: not known, the disk counts by itself.
	FileSystem string
	// Total and Free are what the disk may use and what it can still write.
	Total, Free uint64
	// FileSystemTotal and FileSystemFree are the same for the whole file system, without the
	// limit that an operator gave this disk.
	FileSystemTotal, FileSystemFree uint64
}

// Part is what a disk adds to the cluster's capacity, in bytes.
type Part struct{ Total, Free uint64 }

// Parts returns the part of each disk, in the order given. The parts of the disks on one
// file system add up to no more than it has; each gets its share of that in proportion to
// what it reported.
func Parts(disks []Disk) []Part {
	shared := make(map[string]*fileSystem)
	for _, d := range disks {
		if d.FileSystem == "" {
			continue
		}
		f := shared[d.FileSystem]
		if f == nil {
			f = new(fileSystem)
			shared[d.FileSystem] = f
		}
		f.total.add(d.Total, d.FileSystemTotal)
		f.free.add(d.Free, d.FileSystemFree)
	}
	out := make([]Part, len(disks))
	for i, d := range disks {
		out[i] = Part{Total: d.Total, Free: d.Free}
		if f := shared[d.FileSystem]; f != nil {
			out[i] = Part{Total: f.total.take(d.Total), Free: f.free.take(d.Free)}
		}
	}
	return out
}

type fileSystem struct{ total, free pool }

// pool divides the space of a file system among disks whose reports may add up to more.
type pool struct {
	has       uint64 // of the whole file system
	requested uint64 // by all disks together
	taken     uint64 // part of requested that take has handled
}

func (p *pool) add(asked, has uint64) {
	p.requested += asked
	// Each disk reports the size of the same file system, so these are not added.
	p.has = max(p.has, has)
}

// take returns the share for the next disk. It is the difference of two running totals, so rounding loses nothing: all
// shares add up to has exactly, or to requested if that is less.
func (p *pool) take(asked uint64) uint64 {
	before := p.share(p.taken)
	p.taken += asked
	return p.share(p.taken) - before
}

// share returns has × taken ÷ requested, rounded down, or taken if all requests fit. The product needs 128 bits.
func (p *pool) share(taken uint64) uint64 {
	if p.requested <= p.has {
		return taken
	}
	high, low := bits.Mul64(p.has, taken)
	share, _ := bits.Div64(high, low, p.requested) // taken ≤ requested, so high < requested
	return share
}
