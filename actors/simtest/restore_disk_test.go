package simtest

import (
	"bytes"
	"errors"
	"slices"

	"tiercel/cluster/model"
	"tiercel/store/vfs"
)

// restoreDisk puts an earlier state back onto the disk of a host that is off.
func (h *host) restoreDisk(old diskState) {
	h.node.ReplaceDisk(old.disk.Copy(), old.incarnation)
	h.epoch = model.Epoch{} // the highest epoch goes back with the disk
	h.story.count("disk restored")
}

// cutLog cuts the newest segment of the log in half, on a host that is off.
func (h *host) cutLog() error {
	const leastBytes = 400 // of a segment with entries
	fs := h.node.FS()
	names, err := fs.List("log")
	if err != nil {
		return err
	}
	for _, name := range slices.Backward(names) {
		f, err := fs.Open("log/" + name)
		if err != nil {
			return err
		}
		size, err := f.Size()
		if err != nil {
			return err
		}
		if size < leastBytes {
			if err := errors.Join(f.Close(), fs.Remove("log/"+name), fs.SyncDir("log")); err != nil {
				return err
			}
			continue
		}
		content := make([]byte, size)
		if err := vfs.ReadFull(f, content, 0); err != nil {
			return err
		}
		size = int64(len(bytes.TrimRight(content, "."))) // up to half of a segment is padding
		h.story.count("log cut off")
		return errors.Join(f.Truncate(size/2), f.Sync(), f.Close())
	}
	return nil
}
