package storage

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// MaxWorkerTransitions is how many transitions are kept of each worker, the newest last.
const MaxWorkerTransitions = 16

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
	case old.GetRaftId() != 0 && row.RaftId != 0 && old.RaftId != row.RaftId && row.Incarnation == old.Incarnation &&
		!c.Since(model.Version02):
		// From cluster version 31 on, a running node takes a new Raft id when it was removed from the log. Only the
		// master knows the members of the log, so it checks that.
		return refusal.New("raft_id_changed", "node", node)
	}
	if other, taken := c.RaftIDs[row.RaftId]; taken && other != node {
		return refusal.New("raft_id_taken", "node", other)
	}
	if old == nil {
		if refused := c.admitWorker(e, register); refused != nil {
			return refused
		}
	}
	next := proto.CloneOf(row)
	next.DcAsked, next.Superseded = "", false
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

// admitWorker checks a new worker, and supersedes its predecessor.
func (c *State) admitWorker(e core.Entry, register *messages.RegisterWorker) *messages.CommandResult {
	predecessor := register.Predecessor
	if predecessor == "" || !c.Since(model.Version02) {
		return c.checkNewWorker(register.Worker, c.presentWorkers())
	}
	if !core.ValidName(predecessor) || predecessor == register.Node {
		return refusal.BadField("predecessor")
	}
	others := c.presentWorkers()
	if c.CheckWorker(predecessor) == nil {
		others-- // the successor takes its place in the licence
	}
	if refused := c.checkNewWorker(register.Worker, others); refused != nil {
		return refused
	}
	c.supersedePredecessor(e, predecessor, register.Node)
	return nil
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

// VerifyMember records that a member's copy of a sealed volume is whole. If an adopted copy makes lost content
// readable, the loss is withdrawn.
func (c *State) VerifyMember(e core.Entry, verify *messages.VerifyMember) *messages.CommandResult {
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
	lostBelowEnd := slices.ContainsFunc(row.Lost, func(l *messages.LostRange) bool { return l.From < row.SealedEnd })
	if c.Since(model.Version02) && lostBelowEnd && row.Tolerates((*messages.VolumeMember).Whole) >= 0 {
		c.withdrawLoss(e, row)
	}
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
