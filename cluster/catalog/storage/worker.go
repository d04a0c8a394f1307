package storage

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// MaxWorkerTransitions is how many transitions are kept of each worker, the newest last.
const MaxWorkerTransitions = 16

// MaxSuperseded limits RaiseGeneration.superseded, the members of one log.
const MaxSuperseded = 256

// SetWorker replaces a worker's row. The old row stays unchanged for its readers.
func (c *State) SetWorker(node string, row *messages.WorkerRow) {
	c.IndexWorker(node, row)
	c.SetRow(workerKey(node), row)
}

// CheckWorker refuses a worker that is unknown or has left.
func (c *State) CheckWorker(node string) *messages.CommandResult {
	switch w := c.WorkerByNode[node]; {
	case w == nil:
		return refusal.New("no_worker", "node", node)
	case w.State == messages.WorkerState_LEFT:
		return refusal.New("worker_left", "node", node)
	}
	return nil
}

// IndexWorker updates the cached data about a worker.
func (c *State) IndexWorker(node string, row *messages.WorkerRow) {
	old, known := c.WorkerByNode[node]
	if !known {
		c.nodes, c.ordered = append(c.nodes, node), false
	}
	if known && old.State != messages.WorkerState_LEFT {
		if c.Labels[old.Dc]--; c.Labels[old.Dc] == 0 {
			delete(c.Labels, old.Dc)
		}
	}
	if row.State != messages.WorkerState_LEFT {
		c.Labels[row.Dc]++
	}
	if known && old.RaftId != row.RaftId {
		delete(c.RaftIDs, old.RaftId)
	}
	if row.RaftId != 0 {
		c.RaftIDs[row.RaftId] = node
	}
	if c.WorkersShared {
		c.WorkerByNode, c.WorkersShared = maps.Clone(c.WorkerByNode), false
	}
	c.WorkerByNode[node] = row
}

// RegisterWorker registers a worker, or a new start of it. Its health stays as it is, because the master decides when a
// worker counts as healthy again.
func (c *State) RegisterWorker(e core.Entry, register *messages.RegisterWorker) *messages.CommandResult {
	node, row := register.GetNode(), register.GetWorker()
	if !core.ValidName(node) {
		return refusal.BadField("node")
	}
	if row == nil || !validLabels(row) {
		return refusal.BadField("worker")
	}
	old := c.WorkerByNode[node]
	switch {
	case old.GetState() == messages.WorkerState_LEFT:
		return refusal.New("worker_left", "node", node)
	case old.GetIncarnation() > row.Incarnation:
		return refusal.New("stale_incarnation", "incarnation", refusal.Decimal(old.Incarnation))
	case row.MaxClusterVersion < uint64(c.ClusterRow.ClusterVersion):
		return refusal.New("version_too_old", "has", refusal.Decimal(row.MaxClusterVersion),
			"needs", refusal.Decimal(uint64(c.ClusterRow.ClusterVersion)))
	case old.GetRaftId() != 0 && row.RaftId != 0 && old.RaftId != row.RaftId && row.Incarnation == old.Incarnation:
		// Only a later start may have another Raft id: the node has lost its log, and must not vote again under its old
		// id.
		return refusal.New("raft_id_changed", "node", node)
	}
	if other, taken := c.RaftIDs[row.RaftId]; taken && other != node {
		return refusal.New("raft_id_taken", "node", other)
	}
	if old == nil {
		if refused := c.checkNewWorker(row); refused != nil {
			return refused
		}
	}
	next := proto.CloneOf(row)
	next.DcAsked = ""
	if old != nil && row.Dc != old.Dc && c.checkDC(node, row.Dc) != nil {
		// A registered worker is never refused: it stays in its old datacenter.
		next.Dc, next.DcAsked = old.Dc, row.Dc
	}
	next.State, next.Transitions, next.RegisteredAt, next.ChangedAt, next.Draining =
		messages.WorkerState_HEALTHY, nil, e.Index, e.Index, false
	if old != nil {
		next.State, next.Transitions, next.RegisteredAt, next.Draining =
			old.State, old.Transitions, old.RegisteredAt, old.Draining
		if next.State == messages.WorkerState_WORKER_STATE_UNSPECIFIED {
			next.State = messages.WorkerState_HEALTHY
		}
		if next.RaftId == 0 {
			next.RaftId = old.RaftId
		}
		if next.Address == old.Address && next.Incarnation == old.Incarnation && next.RaftId == old.RaftId {
			next.ChangedAt = old.ChangedAt
		}
	}
	c.keepDisks(e, node, old, next)
	c.SetWorker(node, next)
	if old == nil {
		c.NotePeakWorkers()
		c.RecordEvent(e, messages.EventRow_WORKER_JOINED, &core.Event{Worker: node, Subject: next.Address})
	} else if next.Incarnation > old.Incarnation {
		c.RecordEvent(e, messages.EventRow_WORKER_RESTARTED, &core.Event{Worker: node, Subject: next.Version})
	}
	if next.DcAsked != "" || old != nil && old.Dc != next.Dc {
		c.Relabel()
	}
	res := &messages.CommandResult{Created: old == nil}
	if now := c.WorkerByNode[node]; now.DcAsked != "" {
		res.Details = map[string]string{DetailKeptDC: now.Dc}
	}
	return res
}

// Relabel moves workers to the datacenter that they asked for, once the licence and the other workers allow it.
func (c *State) Relabel() {
	nodes, rows := c.Workers()
	for _, i := range c.Grant().Relabel(rows) {
		next := proto.CloneOf(rows[i])
		next.Dc, next.DcAsked = next.DcAsked, ""
		c.SetWorker(nodes[i], next)
	}
}

// DetailKeptDC is the detail of a registration's result that names the datacenter in which the worker stays, because
// the licence does not allow the one that it asked for.
const DetailKeptDC = "kept_dc"

func validLabels(row *messages.WorkerRow) bool {
	for _, label := range [...]string{
		row.Address, row.DiskType, row.Dc, row.Rack, row.Host, row.Hostname, row.Version, row.Http,
	} {
		if !core.ValidText(label, core.MaxNameBytes) {
			return false
		}
	}
	return true
}

// ChangeWorkerState records one transition of a worker's health.
func (c *State) ChangeWorkerState(e core.Entry, change *messages.ChangeWorkerState) *messages.CommandResult {
	if refused := c.CheckWorker(change.GetNode()); refused != nil {
		return refused
	}
	switch old := c.WorkerByNode[change.Node]; {
	case change.To < messages.WorkerState_HEALTHY || change.To > messages.WorkerState_DECOMMISSIONED:
		return refusal.BadField("to")
	case !core.ValidText(change.Cause, core.MaxDecisionBytes):
		return refusal.BadField("cause")
	case old.State != change.From || change.From == change.To:
		return refusal.New("worker_state", "node", change.Node, "state", old.State.String())
	}
	c.transit(e, change.Node, change.To, change.Missed, change.Cause)
	return &messages.CommandResult{Version: e.Index}
}

func (c *State) transit(e core.Entry, node string, to messages.WorkerState, missed uint32, cause string) {
	next := proto.CloneOf(c.WorkerByNode[node])
	next.Transitions = append(next.Transitions, &messages.WorkerTransition{
		From: next.State, To: to, Missed: missed, Cause: cause, AtUnixMs: e.Cmd.ProposedUnixMs, Index: e.Index,
	})
	if n := len(next.Transitions); n > MaxWorkerTransitions {
		next.Transitions = slices.Clone(next.Transitions[n-MaxWorkerTransitions:])
	}
	next.State = to
	c.SetWorker(node, next)
	c.RecordEvent(e, messages.EventRow_WORKER_CHANGED, &core.Event{Worker: node, WorkerState: to, Cause: cause})
	if to == messages.WorkerState_DECOMMISSIONED || to == messages.WorkerState_LEFT {
		c.OnWorkerGone(node)
	}
}

// RemoveWorker permanently removes a worker, or one of its disks. If that has the only verified copy of content in use,
// the command must be forced, and that content is recorded as lost.
func (c *State) RemoveWorker(e core.Entry, remove *messages.RemoveWorker) *messages.CommandResult {
	node := remove.GetNode()
	old := c.WorkerByNode[node]
	switch {
	case old == nil:
		return refusal.New("no_worker", "node", node)
	case old.State == messages.WorkerState_LEFT:
		return &messages.CommandResult{Version: e.Index}
	case !core.ValidText(remove.Cause, core.MaxDecisionBytes):
		return refusal.BadField("cause")
	case remove.Disk != "":
		return c.removeDisk(e, remove)
	}
	if refused := c.checkNoLoss("worker", node, onNode(node), remove.Down); refused != nil && !remove.Forced {
		return refused
	}
	c.leave(e, node, remove.Cause)
	return &messages.CommandResult{Version: e.Index}
}

func onNode(node string) func(*messages.VolumeMember) bool {
	return func(m *messages.VolumeMember) bool { return messages.NodeOf(m.Disk) == node }
}

// checkNoLoss refuses the removal of a worker or disk whose members may have the only copy of content in use. As in a
// what-if, only copies on working disks are a substitute. down is as in RemoveWorker.
func (c *State) checkNoLoss(
	kind, name string, leaves func(*messages.VolumeMember) bool, down []string,
) *messages.CommandResult {
	reports := durability.Listed(nil, down)
	remains := func(row *messages.VolumeRow, m *messages.VolumeMember) bool {
		_, up := reports(m.Disk)
		return up && !leaves(m) && durability.Holds(row, m)
	}
	alone, live, ahead := 0, int64(0), 0
	for _, id := range c.VolumeIDs {
		row := c.VolumeByID[id].Row
		if row.LiveBytes != 0 && slices.ContainsFunc(row.Members, leaves) &&
			durability.OfMembers(row, c.Locate, remains) == durability.Unavailable {
			alone++
			live += row.LiveBytes
		}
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
	verified, known, end := false, true, uint64(0)
	for _, m := range row.Members {
		if c.ReadState(m.Disk) == messages.WorkerState_LEFT {
			continue
		}
		stay = append(stay, m)
		verified, known, end = verified || m.Verified, known && m.Fenced, max(end, m.FencedEnd)
	}
	switch {
	case len(stay) < len(row.Members) && row.Scheme().Coded():
		c.keepFragments(e, v, stay)
		return
	case len(stay) == len(row.Members) || row.State == messages.VolumeState_OPEN && len(stay) > 0:
		return
	case !slices.ContainsFunc(stay, replication.Filled):
		stay = nil // unfinished copies have no source any more
		if row.State == messages.VolumeState_OPEN {
			row.State, row.SealedEnd = messages.VolumeState_SEALED, row.CommittedEnd
		}
		if row.LiveBytes > 0 {
			c.lose(e, row, 0, "")
		}
	case !verified && known && end < row.CommittedEnd:
		// The volume now ends where the longest remaining copy ends.
		c.lose(e, row, end, "")
		row.SealedEnd, row.Digest = end, nil
	}
	row.Members = stay
	c.VolumeChanged(v)
}

// VerifyMember records that a member's copy of a sealed volume is whole.
func (c *State) VerifyMember(verify *messages.VerifyMember) *messages.CommandResult {
	v, refused := c.volumeAt(verify.GetVolume(), verify.GetGeneration())
	if refused != nil {
		return refused
	}
	row := v.Row
	m := row.MemberOn(verify.Disk)
	switch {
	case row.State == messages.VolumeState_OPEN:
		return refuseState(row)
	case m == nil || m.ReplicaGen != verify.ReplicaGen:
		return refusal.New("no_member", "volume", refusal.Decimal(row.Id), "node", verify.Disk)
	case len(verify.Digest) == 0 || len(verify.Digest) > core.MaxNameBytes:
		return refusal.BadField("digest")
	case len(row.Digest) > 0 && string(row.Digest) != string(verify.Digest),
		row.Scheme().Coded() && verify.End != row.SealedEnd, // its end has moved meanwhile
		verify.End < row.SealedEnd:                          // a longer copy has extended the volume meanwhile
		return refusal.New("digest_mismatch", "volume", refusal.Decimal(row.Id), "node", verify.Disk)
	}
	row.Digest = slices.Clone(verify.Digest)
	m.Verified, m.Damaged = true, false
	c.VolumeChanged(v)
	return volumeResult(row)
}

// SetStormBrake engages or releases the storm brake.
func (c *State) SetStormBrake(e core.Entry, set *messages.SetStormBrake) *messages.CommandResult {
	if set.GetBrake() == nil || !core.ValidText(set.Brake.Reason, core.MaxDecisionBytes) {
		return refusal.BadField("brake")
	}
	row := c.NextCluster()
	row.Brake = proto.CloneOf(set.Brake)
	row.Brake.SinceUnixMs = e.Cmd.ProposedUnixMs
	if was := c.ClusterRow.Brake.GetEngaged(); row.Brake.Engaged && !was {
		c.RecordEvent(e, messages.EventRow_BRAKE_ENGAGED, &core.Event{Cause: row.Brake.Reason})
	} else if was && !row.Brake.Engaged {
		c.RecordEvent(e, messages.EventRow_BRAKE_RELEASED, &core.Event{Cause: row.Brake.Reason})
	}
	c.SetCluster(row)
	return &messages.CommandResult{Version: e.Index}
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
	row.Generation, row.Fork = raise.Generation, raise.Fork
	c.SetCluster(row)
	c.RecordEvent(e, messages.EventRow_TAKEN_OVER, &core.Event{Number: raise.Generation})
	nodes, rows := c.Workers()
	for i, node := range nodes {
		w := rows[i]
		if node == raise.Node || w.RaftId == 0 || w.State == messages.WorkerState_LEFT ||
			!slices.Contains(raise.Superseded, w.RaftId) {
			continue
		}
		c.leave(e, node, "left behind by the take-over of generation "+refusal.Decimal(raise.Generation))
	}
	return &messages.CommandResult{Version: e.Index}
}
