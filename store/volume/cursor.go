package volume

import (
	"encoding/binary"
	"hash/crc32"
	"time"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// cursorFile has the fields of a ScrubCursor, little-endian, and their CRC-32C.
const cursorFile = files.VolumesDir + "/scrub"

// ScrubCursor is the progress of the routine checks, which pass over the copies in the order of their ids.
type ScrubCursor struct {
	Volume  model.VolumeID // the next one to check
	Offset  uint64         // in that copy, for Check.Resume
	Last    model.VolumeID // the pass ends with this copy; 0: it has ended
	Skipped bool           // the pass could not check some copy

	PassAge, OldestAge time.Duration // as in pace.Scrub
	SavedUnixMs        int64
}

// LoadCursor returns the saved cursor, or the zero value if there is none or it cannot be read.
func (v *Store) LoadCursor() (c ScrubCursor) {
	size := binary.Size(c)
	p, err := vfs.ReadFile(v.fs, cursorFile, maxMetaFile)
	if err == nil && len(p) == size+4 && le.Uint32(p[size:]) == crc32.Checksum(p[:size], castagnoli) {
		_, _ = binary.Decode(p, le, &c) // the length is right
	}
	return c
}

// SaveCursor stores the cursor durably.
func (v *Store) SaveCursor(c ScrubCursor) error {
	p, _ := binary.Append(nil, le, c) // all fields have a fixed size
	return files.Replace(v.fs, cursorFile, le.AppendUint32(p, crc32.Checksum(p, castagnoli)))
}
