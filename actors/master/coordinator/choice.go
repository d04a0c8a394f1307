package coordinator

import (
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// batchVolumes has the volume that was chosen for each batch of one request.
type batchVolumes map[batchKey]uint64

type batchKey struct {
	session, batch uint64
	tier, erasure  uint32
}

func batchOf(session uint64, item *messages.BeginItem) batchKey {
	return batchKey{session, item.Batch, item.Tier, item.Erasure}
}

// gathering is the volume that takes the small writes of a tier at the moment, so that they share group commits.
type gathering struct {
	volume uint64
	since  time.Time
}

// distantPeers is the median round trip from a node to its peers at which the hop to a primary on another node costs
// more than a sync that is shared with the writes of other nodes can save.
const distantPeers = 5 * time.Millisecond

// choose returns the index in open of the volume for one write: that of its batch, else one at its distant entry node,
// else the one that takes small writes, else the best one that is not busy.
func (c *Coordinator) choose(
	now time.Time, open []placement.Open, item *messages.BeginItem, batch uint64,
) (index int, ok bool) {
	if i, ok := placement.Together(open, batch, item.Avoid); ok {
		return i, true
	}
	if i, ok := c.chooseAtEntry(open, item); ok {
		return i, true
	}
	t := model.Tier(item.Tier)
	// LargeFrom, the node through which the content enters, is set only for large writes and for conversions to a coded
	// scheme. Erasure is 0 for replicas.
	small := item.LargeFrom == "" && item.Erasure == 0
	if g := c.gathers[t]; small && now.Sub(g.since) < placement.GatherFor {
		limit := c.volumes.Traffic.GatherLimit()
		if i, ok := placement.Gather(open, g.volume, int64(item.Bytes), limit, item.Avoid); ok {
			return i, true
		}
	}
	c.weigh(open, item)
	i, ok := placement.Choose(open, c.avoid(open, item.Avoid))
	if !ok {
		// All primaries are on the suspected nodes, so avoid only the volumes that have failed.
		i, ok = placement.Choose(open, item.Avoid)
	}
	if !ok {
		// There are only volumes to avoid. One of them may have been reopened since.
		i, ok = placement.Choose(open, nil)
	}
	if ok && small {
		c.gathers[t] = gathering{open[i].Volume, now}
	}
	return i, ok
}

// chooseAtEntry returns the index in open of a volume whose primary is on the entry node of a small write, if that node
// is distant. This saves the write a round trip. The volume must be on the best disks, and must not have a backlog.
func (c *Coordinator) chooseAtEntry(open []placement.Open, item *messages.BeginItem) (index int, ok bool) {
	// After a failure, the entry node itself may be the cause.
	if !c.distant[item.SmallFrom] || len(item.Avoid) > 0 {
		return 0, false
	}
	limit := c.volumes.Traffic.GatherLimit()
	local := slices.DeleteFunc(slices.Clone(open), func(o placement.Open) bool {
		return c.usableByID[o.Volume].primaryNode() != item.SmallFrom || o.Reserve || o.Deficit > 0 ||
			(o.Outstanding > 0 && o.Outstanding+int64(item.Bytes) > limit)
	})
	c.weigh(local, item)
	best, ok := placement.Choose(local, nil)
	if !ok {
		return 0, false
	}
	return slices.IndexFunc(open, func(o placement.Open) bool { return o.Volume == local[best].Volume }), true
}

// weigh updates how busy the disks and links of volumes would be with a write.
func (c *Coordinator) weigh(open []placement.Open, item *messages.BeginItem) {
	for i := range open {
		g := c.usableByID[open[i].Volume]
		open[i].Excess = c.volumes.Traffic.Excess(item.LargeFrom, g.replicas, int64(g.scheme.MemberBytes(item.Bytes)))
	}
}

// avoid returns the volumes that a write should not go to after it has failed on some. If one of those is still open
// here, its primary does not answer, so the other volumes with a primary on that node are avoided, too.
func (c *Coordinator) avoid(open []placement.Open, troubled []uint64) []uint64 {
	if len(troubled) == 0 {
		return nil
	}
	out := slices.Clone(troubled)
	for _, bad := range open {
		if !slices.Contains(troubled, bad.Volume) {
			continue
		}
		for _, o := range open {
			if c.usableByID[o.Volume].primaryNode() == c.usableByID[bad.Volume].primaryNode() {
				out = append(out, o.Volume)
			}
		}
	}
	return out
}

const (
	// copiesTimeout is how long a critical write waits for a volume with more copies that is being created.
	copiesTimeout = time.Second
	// copiesRest is how long no write waits after that, because the new workers may not be usable. It ends early
	// when the volumes have gained a copy.
	copiesRest = time.Minute
)

// awaitCopies reports whether a critical write should wait, because a volume with more copies will soon replace this
// one.
func (c *Coordinator) awaitCopies(now time.Time, volume uint64) bool {
	copies := len(c.usableByID[volume].replicas)
	// A worker has just joined that no round has seen, so a replacement may follow that is not planned yet.
	mayGrow := len(c.joined) > 0 &&
		copies < tier.Wanted(c.Cluster.GetTiers(), model.TierCritical, int(c.Cluster.GetReplicationFactor()))
	if !mayGrow && !c.usableByID[volume].replacementPending {
		return false
	}
	// All writes share one wait. A new one begins only if the previous one has gained a copy, or after copiesRest.
	if copies > c.copiesAtWait || now.Sub(c.copiesAwaitedAt) >= copiesRest {
		c.copiesAwaitedAt = now
		c.copiesAtWait = copies
	}
	return now.Sub(c.copiesAwaitedAt) < copiesTimeout
}
