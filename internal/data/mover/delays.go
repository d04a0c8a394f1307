package mover

import "time"

const (
	// maxDelayFactor limits a delay, as a multiple of the time that the failed attempt took.
	maxDelayFactor = 100
	maxDelayed     = 1024
)

// delays postpones the next attempt for files that have failed. A large file that fails near its end would otherwise be
// copied again in each pass, and fill the disks with dead parts. The zero value is ready for use.
type delays struct{ current, previous map[fileID]delay } // of this pass and of the one before

// fileID identifies a move. After a change of the file's size or of its target tier, earlier failures do not count.
type fileID struct {
	tenant, path string
	sizeBytes    uint64
	tier         uint32
}

type delay struct {
	since  time.Time
	length time.Duration
	err    error
}

// try calls move, or returns its last error while the file is delayed. The delay doubles with each failure.
func (d *delays) try(file fileID, now func() time.Time, move func() error) error {
	last := d.previous[file]
	began := now()
	if last.err == nil || began.Sub(last.since) >= last.length {
		err := move()
		took := now().Sub(began)
		last = delay{now(), min(2*max(last.length, took), maxDelayFactor*took), err}
	}
	if last.err != nil && !changed(last.err) && len(d.current) < maxDelayed {
		if d.current == nil {
			d.current = make(map[fileID]delay)
		}
		d.current[file] = last
	}
	return last.err
}

// endPass forgets the files that are no longer due.
func (d *delays) endPass() {
	d.previous = d.current
	d.current = nil
}
