package coordinator

import (
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// withRoom returns the volumes whose members all have room for an item. full is true if there are none, and only
// because disks are full.
func (c *Coordinator) withRoom(open []placement.Open, item *messages.BeginItem) (fit []placement.Open, full bool) {
	if !slices.ContainsFunc(open, func(o placement.Open) bool { return !c.hasRoom(o.Volume, item) }) {
		return open, false
	}
	full = len(open) > 0
	for _, o := range open {
		switch {
		case c.hasRoom(o.Volume, item):
			fit, full = append(fit, o), false
		case slices.ContainsFunc(c.grants[o.Volume].replicas, c.Failing):
			full = false
		}
	}
	return fit, full
}

// hasRoom reports whether every member of a volume can take an item. Compaction, which frees space in the end, may use
// half of the reserve.
func (c *Coordinator) hasRoom(volume uint64, item *messages.BeginItem) bool {
	for _, node := range c.grants[volume].replicas {
		s := c.Space[node]
		if s == nil {
			continue
		}
		room := s.Report.WritableBytes
		if item.Reserved {
			room += (s.Report.FreeBytes - min(s.Report.FreeBytes, room)) / 2
		}
		if s.Granted+item.Bytes > room {
			return false
		}
	}
	return true
}

// take counts bytes as granted on a volume and on the disks of its members.
func (c *Coordinator) take(tier model.Tier, volume, bytes uint64) {
	open := c.usable[tier]
	for i := range open {
		if open[i].Volume == volume {
			open[i].Outstanding += int64(bytes)
			open[i].End += int64(bytes)
		}
	}
	for _, node := range c.grants[volume].replicas {
		if s := c.Space[node]; s != nil {
			s.Granted += bytes
		}
	}
}
