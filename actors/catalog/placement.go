package catalog

import (
	"slices"
	"sync/atomic"

	"tiercel/messages"
)

// placement tells a reader who holds some extents. Replies may share it, so its slices must not be changed.
type placement struct {
	volumes   []*messages.VolumeRow
	away      []string
	locations []*messages.NodeLocation
}

// placementCache holds the placements of single volumes in one view, in which they cannot change. Small files have one
// extent, and many of them share a volume. The zero value is empty, and is safe for concurrent use.
type placementCache [64]atomic.Pointer[placement]

// placementOf returns the placement of extents. known may be nil.
func (c files) placementOf(extents []*messages.Extent, known *placementCache) placement {
	if known == nil || len(extents) != 1 {
		return c.findPlacement(extents)
	}
	id := extents[0].Volume
	slot := &known[id%uint64(len(known))]
	if p := slot.Load(); p != nil && p.volumes[0].Id == id {
		return *p
	}
	p := c.findPlacement(extents)
	if len(p.volumes) == 1 { // otherwise the row is missing or damaged
		slot.Store(&p)
	}
	return p
}

func (c files) findPlacement(extents []*messages.Extent) placement {
	volumes := c.volumesOf(extents)
	return placement{slices.Clip(volumes), slices.Clip(c.away(volumes)), slices.Clip(c.locations(volumes))}
}
