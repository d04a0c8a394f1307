package catalog

import (
	"slices"
	"strconv"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// State says whether an extent can be read, as far as the catalog knows.
type State uint8

// The states of an extent. Whether one is stranded depends on which workers can be reached, which the catalog does not
// know.
const (
	// ExtentOK means that the volume has the content.
	ExtentOK State = iota
	// ExtentLost means that no copy of the content exists any more. Reads return corrupt.
	ExtentLost
	// ExtentDropped means that the volume is gone, because its content was moved. Look up the file again.
	ExtentDropped
)

// ExtentState returns the state of an extent from the row of its volume, which is nil if there is none.
func ExtentState(vol *messages.VolumeRow, e *messages.Extent) State {
	if vol == nil || vol.Id != e.GetVolume() {
		return ExtentDropped
	}
	for _, lost := range vol.Lost {
		if e.Offset < lost.To && e.Offset+e.RecordBytes > lost.From {
			return ExtentLost
		}
	}
	return ExtentOK
}

// checkExtents checks all extents of a command before anything is changed. They must be in volumes of this tier; 0
// stands for the tier of the first one. held is the number of content bytes in them.
func (c *Catalog) checkExtents(extents []*messages.Extent, tier uint32) (held uint64, refused *messages.CommandResult) {
	for i, e := range extents {
		if e.GetRecordBytes() == 0 || e.RecordBytes > MaxRecordBytes || e.BodyBytes > e.RecordBytes ||
			e.Offset > MaxVolumeBytes {
			return 0, refuse("bad_extent", "extent", strconv.Itoa(i))
		}
		v := c.volumes[e.Volume]
		if v == nil {
			return 0, refuse("volume_unknown", "volume", decimal(e.Volume))
		}
		if tier == 0 {
			tier = v.row.Tier
		}
		if refused := checkExtent(v.row, e, tier); refused != nil {
			return 0, refused
		}
		held += e.BodyBytes
	}
	return held, nil
}

// checkExtent checks an extent against the row of its volume.
func checkExtent(row *messages.VolumeRow, e *messages.Extent, tier uint32) *messages.CommandResult {
	fits := false
	switch row.State {
	case messages.VolumeState_OPEN:
		fits = e.Offset >= row.GenerationStart
	case messages.VolumeState_SEALED:
		fits = e.Offset >= row.GenerationStart && e.Offset+e.RecordBytes <= row.SealedEnd
	}
	switch {
	case row.Generation != e.Generation:
		return refuse("volume_generation", "volume", decimal(row.Id), "generation", decimal(row.Generation))
	case !fits:
		return refuse("volume_closed", "volume", decimal(row.Id), "state", stateName(row.State))
	case row.Tier != tier:
		return refuse("volume_tier", "volume", decimal(row.Id), "tier", strconv.Itoa(int(row.Tier)))
	}
	return nil
}

// writeManifest appends extents to a manifest that has `from` extents so far.
func (c *Catalog) writeManifest(id, from uint64, extents []*messages.Extent) {
	for len(extents) > 0 {
		key := manifestKey(id, uint32(from/ManifestChunkExtents))
		room := ManifestChunkExtents - int(from%ManifestChunkExtents)
		n := min(room, len(extents))
		value := c.encode(&messages.ManifestRow{Extents: extents[:n]})
		if room < ManifestChunkExtents {
			// In protobuf, encodings of a repeated field can be concatenated.
			begun, ok := c.ix.Get(key)
			if !ok {
				c.halt(model.CodeCorrupt, "row %q is missing", key)
				return
			}
			value = begun + value
		}
		c.set(key, value)
		from += uint64(n)
		extents = extents[n:]
	}
}

// chunk returns the extents of one row of a manifest, or nil if there is no such row.
func (c *reader) chunk(id uint64, n uint32) []*messages.Extent {
	row := &messages.ManifestRow{}
	if !c.get(manifestKey(id, n), row) {
		return nil
	}
	return row.Extents
}

// lostSince returns a volume in which content was lost since a log index, out of inline extents and those of a
// manifest; 0 if there is none. Losses are rare, so the extents are read only if one was logged since.
func (c *Catalog) lostSince(index uint64, extents []*messages.Extent, manifest uint64) (volume uint64) {
	if c.lostAt <= index {
		return 0
	}
	for n := uint32(0); ; n++ {
		for _, e := range extents {
			if v := c.volumes[e.Volume]; v != nil && ExtentState(v.row, e) == ExtentLost {
				return e.Volume
			}
		}
		if manifest == 0 {
			return 0
		}
		if extents = c.chunk(manifest, n); extents == nil {
			return 0
		}
	}
}

// Manifest returns up to most extents of a manifest from position first on, and none at its end. It decodes whole rows
// of ManifestChunkExtents, so callers should read in large batches.
func (c *reader) Manifest(id, first uint64, most int) []*messages.Extent {
	if first/ManifestChunkExtents > MaxUploadExtents/ManifestChunkExtents {
		return nil
	}
	n, skip := uint32(first/ManifestChunkExtents), int(first%ManifestChunkExtents)
	var out []*messages.Extent
	for len(out) < most {
		extents := c.chunk(id, n)
		if len(extents) <= skip {
			break
		}
		extents = extents[skip:]
		out = append(out, extents[:min(len(extents), most-len(out))]...)
		n, skip = n+1, 0
	}
	return out
}

// Extents returns all extents of a file, from its row or from its manifest.
func (c *reader) Extents(row *messages.FileRow) []*messages.Extent {
	if row.Manifest != 0 {
		return c.Manifest(row.Manifest, 0, int(row.ManifestExtents))
	}
	return row.Extents
}

// holdsAt reports whether a manifest has exactly these extents from position first on.
func (c *Catalog) holdsAt(id, first uint64, extents []*messages.Extent) bool {
	return slices.EqualFunc(c.Manifest(id, first, len(extents)), extents, sameRow)
}
