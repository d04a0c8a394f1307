package volume

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// Check reads a whole copy from the device in steps and verifies it against its seal. The copy can be read and settled
// meanwhile. A Check is not safe for concurrent use.
type Check struct {
	volumes *Store
	vol     *volume
	file    vfs.File
	window  *files.Window // keeps the read-ahead between steps
	meta    volumeMeta    // as it was at the beginning
	digest  *digester
	at, end uint64
	cause   string // what is wrong, empty if nothing
	readErr error

	resumed bool // it skipped the beginning, so it has no digest
}

// OpenCheck begins a check. A copy that was never sealed, because its volume is open
// or its seal has not come yet, has no digest; its records are verified
// as far as they are durable now.
//
// conflict: the copy is still being received; unavailable: it is not here; corrupt: its
// file is gone.
func (v *Store) OpenCheck(id model.VolumeID) (*Check, error) {
	const op = "check volume"
	vol, err := v.locked(op, id)
	if err != nil {
		return nil, err
	}
	defer vol.work.Unlock()
	state := vol.snapshot()
	if vol.broken || state.Partial {
		return nil, model.Errorf(model.CodeConflict, op, "the copy of volume %d cannot be checked: it is not whole", id)
	}
	c := &Check{volumes: v, vol: vol, meta: vol.meta, digest: newDigester(), at: 0, end: state.Watermark}
	if c.meta.sealed {
		c.end = c.meta.sealedEnd
	}
	c.file, err = v.fs.OpenDirect(volName(vol.tier, id))
	// The file was deleted under the running node. restore rewrites it from an open descriptor, or marks it as lost.
	if errors.Is(err, fs.ErrNotExist) {
		if err := v.restore(vol); err != nil {
			return nil, err
		}
		c.file, err = v.fs.OpenDirect(volName(vol.tier, id))
	}
	if err != nil {
		return nil, files.Unavailable(err, op, "volume %d cannot be opened", id)
	}
	c.file = rereader{c.file}
	c.window = files.NewWindow(c.file, int64(c.end))
	return c, nil
}

// rereader repeats a failed read once, so that a transient error does not count as damage.
type rereader struct{ vfs.File }

// ReadAt implements io.ReaderAt.
func (r rereader) ReadAt(p []byte, offset int64) (int, error) {
	n, err := r.File.ReadAt(p, offset)
	if vfs.IsDiskFailure(err) {
		return r.File.ReadAt(p, offset)
	}
	return n, err
}

// Resume must precede the first Step. It continues at the ReadBytes of an earlier check, or at the beginning if no
// record starts there. A check that skips bytes relies on the checksums of the records, and clears no damage.
func (c *Check) Resume(offset uint64) {
	if offset > DataStart && offset < c.end {
		if _, err := headerAt(c.window, c.vol.id, int64(offset)); err == nil {
			c.at = offset
			c.resumed = true
		}
	}
}

// TotalBytes returns the number of bytes to check.
func (c *Check) TotalBytes() uint64 { return c.end }

// ReadBytes returns the number of bytes checked so far.
func (c *Check) ReadBytes() uint64 { return c.at }

// ReadError returns the disk error that ended the check, or nil. Finish reports it as damage.
func (c *Check) ReadError() error { return c.readErr }

// Step verifies whole records until it has read at least most bytes. It returns the number read, and whether the check
// reached the end or found damage.
func (c *Check) Step(most int) (read uint64, done bool, err error) {
	size, err := c.file.Size()
	if err != nil {
		return 0, true, files.Unavailable(err, "check volume", "volume %d cannot be measured", c.vol.id)
	}
	w := c.window
	from := c.at
	// If the file was truncated, the missing bytes then show as a record that is cut off, which is damage.
	w.Size = min(size, int64(c.end))
	// The digest covers only the records, so the first step of a full check verifies the file's header.
	if from == 0 && c.meta.sealed && !c.meta.hasFileHeader(w) {
		c.cause = "the header of its file is damaged"
		return 0, true, nil
	}
	for c.at = max(c.at, DataStart); c.at < c.end && c.at-from < uint64(max(most, 1)); {
		n, err := c.meta.hashRecord(w, c.at, c.digest)
		var bad *recordError
		switch {
		case errors.As(err, &bad):
			c.cause = fmt.Sprintf("volume %d is damaged at byte %d: %s", c.vol.id, c.at, bad.what)
		case vfs.IsDiskFailure(err):
			c.cause = fmt.Sprintf("the disk cannot read it beyond byte %d", c.at)
			c.readErr = err
		case err != nil:
			return c.at - from, true, files.Unavailable(err, "check volume",
				"volume %d cannot be read at byte %d", c.vol.id, c.at)
		}
		c.at = min(c.at+n, c.end)
		if c.cause != "" {
			return c.at - from, true, nil
		}
	}
	return c.at - from, c.at >= c.end, nil
}

// Finish ends the check and returns a description of the damage. That is empty if the copy is intact, was replaced
// meanwhile, or the check was cancelled. The result of a complete check is stored with the copy, durably if the disk
// allows.
func (c *Check) Finish(cancelled bool) (cause string, err error) {
	// Every record can be intact and the copy still have other records than were sealed. Only a check that has read all
	// of them has a digest to compare.
	if c.meta.sealed && c.cause == "" && !cancelled && !c.resumed && !bytes.Equal(c.digest.sum(), c.meta.digest[:]) {
		c.cause = "its bytes are not those that were sealed"
	}
	if err := closed(c.file, nil); err != nil || cancelled {
		return "", err
	}
	c.vol.work.Lock()
	defer c.vol.work.Unlock()
	now := c.vol.meta
	// The check ran without the work lock. If the copy was removed, adopted, reopened or sealed at another length
	// meanwhile, the result describes an earlier state and is discarded.
	if c.vol.gone.Load() || now.replicaGen != c.meta.replicaGen || now.generation != c.meta.generation ||
		now.sealedEnd != c.meta.sealedEnd {
		return "", nil
	}
	return c.cause, c.remember()
}

// remember publishes the result of the check, and stores in the meta whether it found damage. The caller holds the work
// lock. c.meta is the meta from the beginning of the check, and c.vol.meta the current one.
func (c *Check) remember() error {
	state := c.vol.snapshot()
	meta := c.vol.meta
	// An intact result clears damage only if the meta had it both at the beginning and now, and no bytes were skipped.
	// Damage that is only in the state, such as a file that is too short, was not found by a check, and stays.
	if state.Damage == c.cause || (c.cause == "" && (!meta.damaged || !c.meta.damaged || c.resumed)) {
		return nil // no change; a check clears only damage that a check had found before it began
	}
	c.vol.publish(state.End, state.Watermark, c.cause)
	// The meta has only a flag. If just the description has changed, there is nothing to write.
	if meta.damaged == (c.cause != "") {
		return nil
	}
	meta.damaged = c.cause != ""
	return files.Unavailable(c.vol.saveMeta(c.volumes.fs, meta), "check volume",
		"the meta of volume %d cannot be written", c.vol.id)
}

// maxSuspects limits the suspects kept between two calls of TakeSuspects.
const maxSuspects = 1000

// suspect records that a read of a copy found corruption.
func (v *Store) suspect(id model.VolumeID) {
	v.suspectMu.Lock()
	defer v.suspectMu.Unlock()
	if len(v.suspects) < maxSuspects {
		if v.suspects == nil {
			v.suspects = make(map[model.VolumeID]bool)
		}
		v.suspects[id] = true
	}
}

// TakeSuspects returns the copies in which reads found corruption since the last call.
func (v *Store) TakeSuspects() []model.VolumeID {
	v.suspectMu.Lock()
	defer v.suspectMu.Unlock()
	ids := slices.Sorted(maps.Keys(v.suspects))
	v.suspects = nil
	return ids
}
