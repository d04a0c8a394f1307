package namespace

import (
	"slices"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// WriteManifest appends extents to a manifest that has `from` extents so far.
func (c *State) WriteManifest(id, from uint64, extents []*messages.Extent) {
	// Begin with the row of the last extent, even if it is full: the next row's Start is computed from it.
	n := uint32((max(from, 1) - 1) / core.ManifestChunkExtents)
	row := &messages.ManifestRow{}
	if from > 0 && len(extents) > 0 && !c.Get(ManifestKey(id, n), row) {
		c.Halt(model.CodeCorrupt, "row %q is missing", ManifestKey(id, n))
		return
	}
	for len(extents) > 0 {
		if len(row.Extents) == core.ManifestChunkExtents {
			n++
			row = &messages.ManifestRow{Start: row.Start + messages.ContentBytesOf(row.Extents)}
		}
		taken := min(core.ManifestChunkExtents-len(row.Extents), len(extents))
		row.Extents = append(row.Extents, extents[:taken]...)
		extents = extents[taken:]
		c.Set(ManifestKey(id, n), c.Encode(row))
	}
}

// ManifestRange returns the first extents, up to most, that hold the bytes [from, to) of a file with a manifest. start
// is where their content begins in the file. It returns none if the file ends before from.
func (c *State) ManifestRange(
	file *messages.FileRow, from, to uint64, most int,
) (extents []*messages.Extent, start uint64) {
	n, row := c.findChunk(file, from)
	start = row.GetStart()
	for end, chunk := start, row.GetExtents(); len(chunk) > 0; chunk = c.Chunk(file.Manifest, n) {
		for _, e := range chunk {
			end += e.ContentBytes()
			if end <= from {
				start = end
				continue
			}
			extents = append(extents, e)
			if end >= to || len(extents) == most {
				return extents, start
			}
		}
		n++
	}
	return extents, start
}

// interpolations is how often findChunk guesses before it bisects. The extents of most files have similar sizes, so the
// first guess is usually right.
const interpolations = 3

// findChunk returns the row of a file's manifest that holds the byte at an offset, and its number; nil if none does.
func (c *State) findChunk(file *messages.FileRow, offset uint64) (uint32, *messages.ManifestRow) {
	// The extents [low, high) hold the bytes [start, end).
	low := uint64(0)
	high := file.ManifestExtents
	start := uint64(0)
	end := file.SizeBytes
	for step := 0; low < high && offset < end; step++ {
		guess := (low + high) / 2
		if step < interpolations {
			// The divisor is the average size of an extent. Adding 1 keeps it above 0, and the guess below high.
			guess = low + (offset-start)/((end-start)/(high-low)+1)
		}
		n := guess / core.ManifestChunkExtents
		row := &messages.ManifestRow{}
		if !c.Get(ManifestKey(file.Manifest, uint32(n)), row) {
			break
		}
		switch rowEnd := row.Start + messages.ContentBytesOf(row.Extents); {
		case offset < row.Start:
			high = n * core.ManifestChunkExtents
			end = row.Start
		case offset >= rowEnd:
			low = (n + 1) * core.ManifestChunkExtents
			start = rowEnd
		default:
			return uint32(n), row
		}
	}
	return 0, nil
}

// Chunk returns the extents of one row of a manifest, or nil if there is no such row.
func (c *State) Chunk(id uint64, n uint32) []*messages.Extent {
	row := &messages.ManifestRow{}
	if !c.Get(ManifestKey(id, n), row) {
		return nil
	}
	return row.Extents
}

// LostSince returns a volume in which content was lost since a log index, out of inline extents and those of a
// manifest; 0 if there is none. Losses are rare, so the extents are read only if one was logged since.
func (c *State) LostSince(index uint64, extents []*messages.Extent, manifest uint64) (volume uint64) {
	// LostAt is the log index of the newest loss in any volume.
	if c.LostAt <= index {
		return 0
	}
	for n := uint32(0); ; n++ {
		for _, e := range extents {
			if v := c.VolumeByID[e.Volume]; v != nil && storage.ExtentState(v.Row, e) == storage.ExtentLost {
				return e.Volume
			}
		}
		if manifest == 0 {
			return 0
		}
		if extents = c.Chunk(manifest, n); extents == nil {
			return 0
		}
	}
}

// Manifest returns up to most extents of a manifest from position first on, and none at its end. It decodes whole rows
// of ManifestChunkExtents, so callers should read in large batches.
func (c *State) Manifest(id, first uint64, most int) []*messages.Extent {
	// No manifest is this long, and the conversion to uint32 below could wrap around.
	if first/core.ManifestChunkExtents > core.MaxUploadExtents/core.ManifestChunkExtents {
		return nil
	}
	n := uint32(first / core.ManifestChunkExtents)
	skip := int(first % core.ManifestChunkExtents)
	var out []*messages.Extent
	for len(out) < most {
		extents := c.Chunk(id, n)
		// The row is missing, or ends before the position. Either is the end of the manifest.
		if len(extents) <= skip {
			break
		}
		extents = extents[skip:]
		out = append(out, extents[:min(len(extents), most-len(out))]...)
		n++
		skip = 0
	}
	return out
}

// Extents returns all extents of a file, from its row or from its manifest.
func (c *State) Extents(row *messages.FileRow) []*messages.Extent {
	if row.Manifest != 0 {
		return c.Manifest(row.Manifest, 0, int(row.ManifestExtents))
	}
	return row.Extents
}

// HoldsAt reports whether a manifest has exactly these extents from position first on.
func (c *State) HoldsAt(id, first uint64, extents []*messages.Extent) bool {
	return slices.EqualFunc(c.Manifest(id, first, len(extents)), extents, table.SameRow)
}

// Unreadable reports whether content of a file is lost, or in a volume all of whose copies are damaged. It reads a
// manifest once for each log entry, because any number of files may share it.
func (c *State) Unreadable(row *messages.FileRow) bool {
	if row.Manifest == 0 {
		return slices.ContainsFunc(row.Extents, c.ExtentUnreadable)
	}
	if c.UnreadableManifests == nil {
		c.UnreadableManifests = map[uint64]bool{}
	}
	if _, known := c.UnreadableManifests[row.Manifest]; !known {
		c.UnreadableManifests[row.Manifest] = slices.ContainsFunc(c.Extents(row), c.ExtentUnreadable)
	}
	return c.UnreadableManifests[row.Manifest]
}

// ExtentUnreadable is Unreadable for one extent.
func (c *State) ExtentUnreadable(e *messages.Extent) bool {
	v := c.VolumeByID[e.Volume]
	return v != nil && (storage.ExtentState(v.Row, e) == storage.ExtentLost || compaction.Damaged(v.Row))
}
