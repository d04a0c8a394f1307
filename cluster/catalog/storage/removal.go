package storage

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// A membership ends by an operator's removal, or by a takeover. Only a forced removal gives up content. After a
// takeover, a volume that needs the copies of superseded workers keeps them as members, and is stranded until their
// disks are adopted (adopt.go).

// MaxSuperseded limits RaiseGeneration.superseded, the members of one log.
const MaxSuperseded = 256

// RemoveWorker permanently removes a worker, or one of its disks. If that has the only verified copy of content in use,
// the command must be forced, and that content is recorded as lost. This also applies to a superseded worker.
func (c *State) RemoveWorker(e core.Entry, remove *messages.RemoveWorker) *messages.CommandResult {
	node := remove.GetNode()
	old := c.WorkerByNode[node]
	switch {
	case old == nil:
		return refusal.New("no_worker", "node", node)
	case old.State == messages.WorkerState_LEFT && !old.Superseded:
		return &messages.CommandResult{Version: e.Index}
	case !core.ValidText(remove.Cause, core.MaxDecisionBytes):
		return refusal.BadField("cause")
	case remove.Disk != "":
		return c.removeDisk(e, remove)
	}
	if refused := c.checkNoLoss("worker", node, onNode(node), remove.Down); refused != nil && !remove.Forced {
		return refused
	}
	// The worker has left already. This gives up the members that its volumes have kept.
	if old.Superseded {
		c.setSuperseded(node, false)
		c.dropMembers(e, onNode(node))
	} else {
		c.leave(e, node, remove.Cause)
	}
	return &messages.CommandResult{Version: e.Index}
}

func (c *State) setSuperseded(node string, superseded bool) {
	next := proto.CloneOf(c.WorkerByNode[node])
	next.Superseded = superseded
	c.SetWorker(node, next)
}

func onNode(node string) func(*messages.VolumeMember) bool {
	return func(m *messages.VolumeMember) bool { return messages.NodeOf(m.Disk) == node }
}

// checkNoLoss refuses the removal of a worker or disk whose members may have the only copy of content in use. As in a
// what-if, only copies on working disks are a substitute. down is as in RemoveWorker.
func (c *State) checkNoLoss(
	kind, name string, leaves func(*messages.VolumeMember) bool, down []string,
) *messages.CommandResult {
	// down has the nodes and disks whose faults the master knows, but that are not in the log yet.
	reports := durability.Listed(nil, durability.Down{Nodes: down, Disks: down})
	remains := func(row *messages.VolumeRow, m *messages.VolumeMember) bool {
		_, up := reports(m.Disk)
		return up && !leaves(m) && durability.Holds(row, m)
	}
	alone := 0
	live := int64(0)
	ahead := 0
	for _, id := range c.VolumeIDs {
		row := c.VolumeByID[id].Row
		if row.LiveBytes != 0 && slices.ContainsFunc(row.Members, leaves) &&
			durability.OfMembers(row, c.Locate, remains) == durability.Unavailable {
			alone++
			if c.Since(model.Version02) {
				live += row.LiveBytes * int64(row.Scheme().Data()) // the row counts the bytes of one fragment
			} else {
				live += row.LiveBytes
			}
		}
		// Outside of tier 1, a write to replicas is acknowledged before the followers have it. So the primary, which is
		// the first member, may have the only copy of the newest records.
		if row.State == messages.VolumeState_OPEN && row.Tier != uint32(model.TierCritical) && row.LiveBytes > 0 &&
			len(row.Members) > 1 && leaves(row.Members[0]) && !row.Scheme().Coded() {
			ahead++
		}
	}
	if alone > 0 {
		return refusal.New("sole_holder", "kind", kind, "node", name, "volumes", refusal.Decimal(uint64(alone)),
			"live_bytes", refusal.Decimal(uint64(live)))
	}
	if ahead > 0 {
		return refusal.New("followers_behind", "kind", kind, "node", name, "volumes", refusal.Decimal(uint64(ahead)))
	}
	return nil
}

// leave records that a worker has left, and removes it from its volumes.
func (c *State) leave(e core.Entry, node, cause string) {
	c.transit(e, node, messages.WorkerState_LEFT, 0, cause)
	c.dropMembers(e, onNode(node))
	c.Relabel() // this worker may have been the reason why others kept their datacenter
}

// dropMembers applies dropLeft to the volumes with a member that has just left.
func (c *State) dropMembers(e core.Entry, left func(*messages.VolumeMember) bool) {
	for _, id := range c.VolumeIDs {
		if v := c.VolumeByID[id]; slices.ContainsFunc(v.Row.Members, left) {
			c.dropLeft(e, v)
		}
	}
}

// dropLeft removes members that have left from a volume. An open volume keeps them until it is sealed, because only the
// fences show what the remaining members have. Exactly the content that no remaining member can have is recorded as
// lost.
func (c *State) dropLeft(e core.Entry, v *Volume) {
	row := v.Row
	var stay []*messages.VolumeMember
	verified := false
	known := true
	end := uint64(0)
	keepSuperseded := c.needsLeftMembers(row)
	for _, m := range row.Members {
		if c.hasLeft(m) && (!keepSuperseded || !c.isSuperseded(m)) {
			continue
		}
		stay = append(stay, m)
		verified = verified || m.Verified
		known = known && m.Fenced
		end = max(end, m.FencedEnd)
	}
	switch {
	case len(stay) < len(row.Members) && row.Scheme().Coded():
		c.keepFragments(e, v, stay)
		return
	case len(stay) == len(row.Members) || (row.State == messages.VolumeState_OPEN && len(stay) > 0):
		return
	case !slices.ContainsFunc(stay, replication.Filled):
		stay = nil // unfinished copies have no source any more
		if row.State == messages.VolumeState_OPEN {
			row.State = messages.VolumeState_SEALED
			row.SealedEnd = row.CommittedEnd
		}
		if row.LiveBytes > 0 {
			c.lose(e, row, 0, "")
		}
	// Every remaining copy has a known length, and none reaches the last commit. If a length is unknown, that copy may
	// still prove complete, so no loss is recorded yet.
	case !verified && known && end < row.CommittedEnd:
		// The volume now ends where the longest remaining copy ends.
		c.lose(e, row, end, "")
		row.SealedEnd = end
		row.Digest = nil
	}
	row.Members = stay
	c.VolumeChanged(v)
}

func (c *State) hasLeft(m *messages.VolumeMember) bool {
	return c.ReadState(m.Disk) == messages.WorkerState_LEFT
}

// isSuperseded reports whether a member has left only because of a takeover.
func (c *State) isSuperseded(m *messages.VolumeMember) bool {
	d, w := c.disk(m.Disk)
	return w.GetSuperseded() && d.GetState() != messages.DiskState_DISK_REMOVED
}

// DropSuperseded removes the superseded members of a sealed volume without live content. They will never report, and
// would keep the volume waiting for the scan. If their disks return, the copies are adopted and scanned all the same.
func (c *State) DropSuperseded(v *Volume) {
	row := v.Row
	unused := row.LiveBytes == 0 && row.State != messages.VolumeState_OPEN
	if unused && slices.ContainsFunc(row.Members, c.isSuperseded) {
		row.Members = slices.DeleteFunc(slices.Clone(row.Members), c.isSuperseded)
		c.VolumeChanged(v)
	}
}

// needsLeftMembers reports whether a volume may have content that its remaining members lack. For an open volume, only
// the fences of its seal can rule that out.
func (c *State) needsLeftMembers(row *messages.VolumeRow) bool {
	if row.State == messages.VolumeState_OPEN {
		return true
	}
	complete := func(m *messages.VolumeMember) bool {
		reachesCommit := m.Fenced && m.FencedEnd >= row.CommittedEnd && !m.Damaged
		return !c.hasLeft(m) && (m.Whole() || reachesCommit)
	}
	return row.LiveBytes > 0 && row.Tolerates(complete) < 0
}

// RaiseGeneration starts a new generation. It is the first entry after a take-over.
func (c *State) RaiseGeneration(e core.Entry, raise *messages.RaiseGeneration) *messages.CommandResult {
	switch {
	case !core.ValidName(raise.GetFork()):
		return refusal.BadField("fork")
	case raise.Generation == c.ClusterRow.Generation && raise.Fork == c.ClusterRow.Fork:
		return &messages.CommandResult{Version: e.Index}
	case raise.Generation <= c.ClusterRow.Generation:
		return refusal.New("stale_generation_of_cluster", "generation", refusal.Decimal(c.ClusterRow.Generation))
	case len(raise.Superseded) > MaxSuperseded:
		return refusal.BadField("superseded")
	}
	row := c.NextCluster()
	row.Generation = raise.Generation
	row.Fork = raise.Fork
	c.SetCluster(row)
	c.RecordEvent(e, messages.EventRow_TAKEN_OVER, &core.Event{Number: raise.Generation})
	var superseded []string
	nodes, rows := c.Workers()
	for i, w := range rows {
		// Superseded has the Raft ids of the old log's members. The id 0 is that of a worker whose own is unknown.
		if nodes[i] != raise.Node && w.RaftId != 0 && w.State != messages.WorkerState_LEFT &&
			slices.Contains(raise.Superseded, w.RaftId) {
			superseded = append(superseded, nodes[i])
		}
	}
	c.supersede(e, superseded, "left behind by the take-over of generation "+refusal.Decimal(raise.Generation))
	return &messages.CommandResult{Version: e.Index}
}

// supersede ends the membership of the workers that a takeover leaves behind.
func (c *State) supersede(e core.Entry, nodes []string, cause string) {
	if !c.Since(model.Version02) {
		for _, node := range nodes {
			c.leave(e, node, cause)
		}
		return
	}
	// All of them leave before any member is dropped. Otherwise the copies of one would seem to replace another's.
	for _, node := range nodes {
		c.setSuperseded(node, true)
		c.transit(e, node, messages.WorkerState_LEFT, 0, cause)
	}
	for _, node := range nodes {
		c.dropMembers(e, onNode(node))
		c.Relabel()
	}
}

// supersedePredecessor ends the membership of a node that has returned under a new id, so that its disks can be
// adopted. Every node that held a log does that after a takeover, but the takeover supersedes only those that the
// survivor's log lists. A node may have got its vote later, or even have joined later.
func (c *State) supersedePredecessor(e core.Entry, node, successor string) {
	switch old := c.WorkerByNode[node]; {
	case old == nil:
		// This log has never known the old id. A row in the state LEFT makes it reject that id from now on.
		c.SetWorker(node, &messages.WorkerRow{
			State: messages.WorkerState_LEFT, RegisteredAt: e.Index, ChangedAt: e.Index,
		})
	case old.State != messages.WorkerState_LEFT:
		c.supersede(e, []string{node}, "it has returned as "+successor)
	}
}
