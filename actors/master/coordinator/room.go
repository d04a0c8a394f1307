package coordinator

import (
	"fmt"
	"math/bits"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/compaction"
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
			fit = append(fit, o)
			full = false
		// A failing disk reports no room, but that is no lack of space.
		case slices.ContainsFunc(c.usableByID[o.Volume].replicas, c.Failing):
			full = false
		}
	}
	return fit, full
}

// hasRoom reports whether every member of a volume has room for an item in the item's space class.
func (c *Coordinator) hasRoom(volume uint64, item *messages.BeginItem) bool {
	g := c.usableByID[volume]
	fullShare := c.Cluster.GetSettings().GetFullUsedShare()
	// After the failure of another disk, clients may write beyond disk.full_used_share. 0 turns that limit off.
	if g.headroom && !item.ForJob {
		fullShare = 0
	}
	for _, disk := range g.replicas {
		s := c.Space[disk]
		// A disk that has not reported to this master yet is assumed to have room.
		if s == nil {
			continue
		}
		room := placement.Room(s.Report, fullShare, model.Tier(item.Tier))
		if item.ForJob {
			room = placement.JobRoom(s.Report, fullShare)
		}
		// Reserved marks the writes of compaction and of the archive. They free space, so they may use a part of the
		// disk's reserve.
		if item.Reserved {
			room = int64(placement.CompactionRoom(s.Report))
			// Compaction must leave the last part to the archive, because no volume is dropped before that has its
			// moves.
			if !item.Archive {
				room = min(room, int64(s.Report.FreeBytes)-int64(placement.ArchiveRoom(s.Report.TotalBytes)))
			}
		}
		if int64(s.Granted+g.scheme.MemberBytes(item.Bytes)) > room {
			return false
		}
	}
	return true
}

// reportLag is how long it may take until the compactor has noticed that a disk is full, and has reported what it does.
const reportLag = 4 * time.Second

// noRoom returns the error for a write for which the disks have no room. If space may be about to be freed, or if the
// compactor has not seen the newest deletions yet, the error tells the gateway to try again until the write's deadline.
func (c *Coordinator) noRoom(text string, freeing bool) error {
	err := model.Errorf(model.CodeClusterFull, "begin", "%s", text)
	// c.space is the compactor's newest report, and freedAt the log index of the newest command that may have deleted
	// content.
	if freeing || c.space == nil || c.space.Applied < c.freedAt {
		return err.With(model.DetailReason, model.ReasonReclaiming)
	}
	return err
}

// noRoomForJob is noRoom for a write of a job, which shows the text while it waits.
func (c *Coordinator) noRoomForJob() error {
	return model.Errorf(model.CodeClusterFull, "", "%s",
		c.withPins("the remaining space is kept for clients; delete files or add space"))
}

// writeClass groups the writes of one tier and of similar size. Small writes may still fit where large ones do not.
type writeClass struct{ tier, sizeBits uint32 }

func classOf(item *messages.BeginItem) writeClass {
	return writeClass{item.Tier, uint32(bits.Len64(item.Bytes))}
}

// noteRoomFor notes that writes like this one have room again.
func (c *Coordinator) noteRoomFor(item *messages.BeginItem) {
	// A reserved write may use space that is closed to clients, so its grant does not show that they have room.
	if !item.Reserved && len(c.fullSince) > 0 {
		delete(c.fullSince, classOf(item))
	}
}

// spaceMayBeFreed reports whether space may be about to be freed for a write that has no room now.
func (c *Coordinator) spaceMayBeFreed(item *messages.BeginItem, now time.Time) bool {
	// A disk reports a dropped volume later than the catalog does, so the lag also follows the end of reclaiming.
	class := classOf(item)
	if c.fullSince[class].IsZero() || c.reclaiming() {
		c.fullSince[class] = now
	}
	return now.Sub(c.fullSince[class]) < reportLag
}

// reclaiming reports whether space is about to be freed, or would be but for pins that may end within seconds.
func (c *Coordinator) reclaiming() bool { return c.space.GetReclaiming() || c.space.GetUnpinning() }

// withPins adds to a text about full disks which pins hold space.
func (c *Coordinator) withPins(text string) string {
	if advice := compaction.Advice(c.space); advice != "" {
		return text + "; " + advice
	}
	return text
}

// whyFull says that the disks have no room for a tier, and what to do.
func (c *Coordinator) whyFull(tier model.Tier) string {
	text := "the disks are full " + c.FullUpTo() + "; delete files or add space"
	// If a tiny write of tier 1 still fits, the disks are full only for the less valuable tiers.
	if _, full := c.candidates(smallWrite(model.TierCritical)); !full && !c.AllFull() &&
		tier != model.TierCritical {
		text = fmt.Sprintf("the disks are too full for tier %d, and the rest is kept for more valuable data; "+
			"delete files, set a lifecycle rule, or add space", tier)
	}
	return c.withPins(text)
}

func smallWrite(tier model.Tier) *messages.BeginItem {
	return &messages.BeginItem{Tier: uint32(tier), Bytes: 1}
}

// fullTier returns the most valuable tier whose disks are nearly full with no space about to be freed, or TierUnset.
func (c *Coordinator) fullTier() model.Tier {
	fullShare := c.Cluster.GetSettings().GetFullUsedShare()
	for _, tier := range model.Tiers {
		nearlyFull := func(disk string) bool {
			s := c.Space[disk]
			return s != nil && s.Report.Failing == "" && placement.Room(s.Report, fullShare, tier) <
				int64(min(model.MaxExtentBytes, placement.RoomForVolume(s.Report.TotalBytes)))
		}
		hasRoom := func(o placement.Open) bool {
			// With headroom, clients may fill the volume's disks beyond the usual limit, because another disk has
			// failed.
			return c.usableByID[o.Volume].headroom || !slices.ContainsFunc(c.usableByID[o.Volume].replicas, nearlyFull)
		}
		if open := c.ordinary(tier); len(open) > 0 && !slices.ContainsFunc(open, hasRoom) && !c.space.GetReclaiming() {
			return tier
		}
	}
	return model.TierUnset
}

// chargeGrant counts a body as granted on a volume and on the disks of its members.
func (c *Coordinator) chargeGrant(tier model.Tier, volume, body uint64) {
	bytes := c.usableByID[volume].scheme.MemberBytes(body)
	open := c.usable[tier]
	for i := range open {
		if open[i].Volume == volume {
			open[i].Outstanding += int64(bytes)
			open[i].End += int64(bytes)
		}
	}
	for _, disk := range c.usableByID[volume].replicas {
		if s := c.Space[disk]; s != nil {
			s.Granted += bytes
		}
	}
}

// onSpace takes the compactor's report.
func (c *Coordinator) onSpace(m *messages.SpaceReport) {
	c.volumes.HighPressure = m.Squeezed
	c.space = proto.CloneOf(m)
	// c.space is announced to all nodes, which do not need the list of disks under pressure.
	if c.space.Squeezed = nil; c.reclaiming() {
		clear(c.fullSince)
	}
}
