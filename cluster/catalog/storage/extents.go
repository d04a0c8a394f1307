package storage

import (
	"strconv"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Condition says whether an extent can be read, as far as the catalog knows.
type Condition uint8

// The states of an extent. Whether one is stranded depends on which workers can be reached, which the catalog does not
// know.
const (
	// ExtentOK means that the volume has the content.
	ExtentOK Condition = iota
	// ExtentLost means that no copy of the content exists any more. Reads return corrupt.
	ExtentLost
	// ExtentDropped means that the volume is gone, because its content was moved. Look up the file again.
	ExtentDropped
)

// ExtentState returns the state of an extent from the row of its volume, which is nil if there is none.
func ExtentState(vol *messages.VolumeRow, e *messages.Extent) Condition {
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

// CheckExtents checks all extents of a command before anything is changed. They must be in volumes of this tier; 0
// stands for the tier of the first one. held is the number of content bytes in them.
func (c *State) CheckExtents(extents []*messages.Extent, tier uint32) (held uint64, refused *messages.CommandResult) {
	for i, e := range extents {
		v := c.VolumeByID[e.GetVolume()]
		// For an unknown volume, the widest scheme applies. So bad_extent means sizes that no volume allows.
		scheme := model.SchemeOf(model.MaxDataFragments, 1)
		if v != nil {
			scheme = v.Row.Scheme()
		}
		if !ValidExtent(e, scheme) {
			return 0, refusal.New("bad_extent", "extent", strconv.Itoa(i))
		}
		if v == nil {
			return 0, refusal.New("volume_unknown", "volume", refusal.Decimal(e.Volume))
		}
		if tier == 0 {
			tier = v.Row.Tier
		}
		if refused := checkExtent(v.Row, e, tier); refused != nil {
			return 0, refused
		}
		held += e.ContentBytes()
	}
	return held, nil
}

// ValidExtent reports whether the sizes of an extent, which may be nil, are possible in a volume of a scheme.
func ValidExtent(e *messages.Extent, scheme model.Scheme) bool {
	// RecordBytes is the size on one member, which in a coded volume has only 1/k of the body.
	return e.GetRecordBytes() > 0 && e.RecordBytes <= core.MaxRecordBytes && e.Offset <= core.MaxVolumeBytes &&
		e.BodyBytes <= e.RecordBytes*uint64(scheme.Data()) &&
		(e.Encoding == nil || (e.BodyBytes > 0 && e.ContentBytes() > 0 && e.ContentBytes() <= model.MaxExtentBytes))
}

// checkExtent checks an extent against the row of its volume.
func checkExtent(row *messages.VolumeRow, e *messages.Extent, tier uint32) *messages.CommandResult {
	// A reopened volume appends at GenerationStart, so this generation has written nothing below that. A retiring
	// volume takes no commits.
	fits := false
	switch row.State {
	case messages.VolumeState_OPEN:
		fits = e.Offset >= row.GenerationStart
	case messages.VolumeState_SEALED:
		fits = e.Offset >= row.GenerationStart && e.Offset+e.RecordBytes <= row.SealedEnd
	}
	switch {
	// The volume was reopened after the record was written, and its offset may have been used again.
	case row.Generation != e.Generation:
		return refusal.New("volume_generation", "volume", refusal.Decimal(row.Id), "generation",
			refusal.Decimal(row.Generation))
	case !fits:
		return refusal.New("volume_closed", "volume", refusal.Decimal(row.Id), "state", StateName(row.State))
	case row.Tier != tier:
		return refusal.New("volume_tier", "volume", refusal.Decimal(row.Id), "tier", strconv.Itoa(int(row.Tier)))
	}
	return nil
}
