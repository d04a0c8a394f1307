package volume

import (
	"errors"
	"io"
	"io/fs"
)

// ProbeRead reads one block from the device, and returns the error of the disk. It starts with the file first. After a
// failure it moves on to the .meta of the next copy, so that one bad block fails only one probe.
func (v *Store) ProbeRead(first string) error {
	name := first
	states := v.Summary().States
	if i := v.probed.Load() % uint64(len(states)+1); i > 0 {
		name = metaName(states[i-1].Tier, states[i-1].ID)
	}
	f, err := v.fs.OpenDirect(name)
	if err == nil {
		_, err = f.ReadAt(make([]byte, 1), 0)
		_ = f.Close() // it was only read
	}
	if err != nil {
		v.probed.Add(1)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
