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

// This file has the rules for the rows of workers: their registration and their health. It also records that a copy
// of a volume is verified, and that repair is paused. For workers, these invariants hold:
//
//   - A worker that has left keeps its row, and its node id is never admitted again.
//   - The incarnation of a worker, which counts the starts of its data directory, never decreases.
//   - No two workers have the same Raft id.
//   - The licence can refuse a new worker, but never one that is registered.
//   - A worker's row is never changed in place, because readers share it. A change stores a copy.

// MaxWorkerTransitions is how many changes of health the row of a worker keeps, the newest last.
const MaxWorkerTransitions = 16

// DetailKeptDC is a key in the details of a registration's result. Its value is the datacenter in which the worker
// stays, because the licence does not allow the one that it asked for.
const DetailKeptDC = "kept_dc"

// SetWorker replaces a worker's row. The old row stays unchanged for its readers.
func (c *State) SetWorker(node string, row *messages.WorkerRow) {
	c.IndexWorker(node, row)
	c.SetRow(workerKey(node), row)
}

// CheckWorker returns a refusal if a worker is unknown or has left, and nil otherwise.
func (c *State) CheckWorker(node string) *messages.CommandResult {
	row := c.WorkerByNode[node]
	switch {
	case row == nil:
		return refusal.New("no_worker", "node", node)
	case row.State == messages.WorkerState_LEFT:
		return refusal.New("worker_left", "node", node)
	}
	return nil
}

// IndexWorker updates what the state caches about a worker, without storing its row. The loading of a catalog calls it
// for each stored row.
func (c *State) IndexWorker(node string, row *messages.WorkerRow) {
	old, known := c.WorkerByNode[node]
	if !known {
		c.nodes = append(c.nodes, node)
		c.ordered = false // Workers sorts the nodes when it is next called
	}

	// Labels counts the workers of each datacenter that have not left. The licence check takes its keys for the
	// datacenters in use, so a count of 0 must be deleted.
	if known && old.State != messages.WorkerState_LEFT {
		c.Labels[old.Dc]--
		if c.Labels[old.Dc] == 0 {
			delete(c.Labels, old.Dc)
		}
	}
	if row.State != messages.WorkerState_LEFT {
		c.Labels[row.Dc]++
	}

	if known && old.RaftId != row.RaftId {
		delete(c.RaftIDs, old.RaftId)
	}
	if row.RaftId != 0 { // 0 means that the id is not known
		c.RaftIDs[row.RaftId] = node
	}

	// A view of the catalog may be reading the map on another goroutine, so the first change after it makes a copy.
	if c.WorkersShared {
		c.WorkerByNode = maps.Clone(c.WorkerByNode)
		c.WorkersShared = false
	}
	c.WorkerByNode[node] = row
}

// RegisterWorker registers a new worker, or records how a known one describes itself now, usually after a restart. The
// result says whether the worker is new, and has DetailKeptDC if it must stay in its old datacenter.
func (c *State) RegisterWorker(e core.Entry, register *messages.RegisterWorker) *messages.CommandResult {
	node := register.GetNode()
	reported := register.GetWorker()
	old := c.WorkerByNode[node] // nil for a new worker
	if refused := c.checkRegistration(node, old, reported); refused != nil {
		return refused
	}
	// No later step may refuse: admitWorker can change the row of a predecessor, and a refusal must change nothing.
	if old == nil {
		if refused := c.admitWorker(e, register); refused != nil {
			return refused
		}
	}

	next := c.registeredRow(e, node, old, reported)
	c.SetWorker(node, next)
	if old == nil {
		c.NotePeakWorkers()
		c.RecordEvent(e, messages.EventRow_WORKER_JOINED, &core.Event{Worker: node, Subject: next.Address})
	} else if next.Incarnation > old.Incarnation {
		c.RecordEvent(e, messages.EventRow_WORKER_RESTARTED, &core.Event{Worker: node, Subject: next.Version})
	}

	// Under a licence for one datacenter, the workers get a new label only when all of them have asked for it. This
	// registration may complete that: by asking for the label (DcAsked), or by giving up the old one.
	moved := old != nil && old.Dc != next.Dc
	if next.DcAsked != "" || moved {
		c.Relabel()
	}
	result := &messages.CommandResult{Created: old == nil}
	if final := c.WorkerByNode[node]; final.DcAsked != "" { // Relabel may have replaced next
		result.Details = map[string]string{DetailKeptDC: final.Dc}
	}
	return result
}

// checkRegistration returns a refusal if a registration is malformed, outdated or in conflict with another worker, and
// nil otherwise. old is the worker's present row, or nil.
func (c *State) checkRegistration(node string, old, reported *messages.WorkerRow) *messages.CommandResult {
	switch {
	case !core.ValidName(node):
		return refusal.BadField("node")
	case reported == nil || !validLabels(reported):
		return refusal.BadField("worker")
	case old.GetState() == messages.WorkerState_LEFT:
		return refusal.New("worker_left", "node", node)
	case old.GetIncarnation() > reported.Incarnation: // it comes from an earlier start, or from an old copy of the node
		return refusal.New("stale_incarnation", "incarnation", refusal.Decimal(old.Incarnation))
	case reported.MaxClusterVersion < uint64(c.ClusterRow.ClusterVersion): // its program cannot follow this cluster
		return refusal.New("version_too_old", "has", refusal.Decimal(reported.MaxClusterVersion),
			"needs", refusal.Decimal(uint64(c.ClusterRow.ClusterVersion)))
	}

	// Before cluster version 31, a node changes its Raft id only across a restart, which raises its incarnation. From
	// then on, a running node takes a new one when it was removed from the log. The catalog does not know the members
	// of the log, so the master checks that case before it proposes the registration.
	raftIDChanged := old.GetRaftId() != 0 && reported.RaftId != 0 && old.RaftId != reported.RaftId
	if raftIDChanged && reported.Incarnation == old.Incarnation && !c.Since(model.Version02) {
		return refusal.New("raft_id_changed", "node", node)
	}
	if other, taken := c.RaftIDs[reported.RaftId]; taken && other != node {
		return refusal.New("raft_id_taken", "node", other)
	}
	return nil
}

// validLabels reports whether the labels with which a worker describes itself are valid texts of limited length.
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

// admitWorker returns a refusal if the licence does not allow a new worker, and nil otherwise.
//
// A new worker can have a predecessor: a node whose volumes and disks it has kept under a new id. On success, that
// node loses its membership. Clusters before version 31 ignore the predecessor.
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
		others-- // the predecessor still counts, but its successor takes its place in the licence
	}
	if refused := c.checkNewWorker(register.Worker, others); refused != nil {
		return refused
	}
	c.supersedePredecessor(e, predecessor, register.Node)
	return nil
}

// registeredRow returns the row of a worker after an accepted registration. old is its present row, or nil. The node
// reports its address, labels and versions. The fields that the catalog owns are never taken from that report.
func (c *State) registeredRow(e core.Entry, node string, old, reported *messages.WorkerRow) *messages.WorkerRow {
	next := proto.CloneOf(reported)
	next.DcAsked = ""
	next.Superseded = false
	next.ChangedAt = e.Index

	if old == nil {
		next.State = messages.WorkerState_HEALTHY
		next.Transitions = nil
		next.RegisteredAt = e.Index
		next.Draining = false
	} else {
		// A refusal would take the worker's copies out of service because of a label. So if the licence does not allow
		// the new datacenter, the worker stays in the old one, and its row remembers the request for Relabel.
		if reported.Dc != old.Dc && c.checkDC(node, reported.Dc) != nil {
			next.Dc = old.Dc
			next.DcAsked = reported.Dc
		}
		inheritFromOldRow(next, old)
	}
	c.keepDisks(e, node, old, next) // the list of disks does not come from the report either
	return next
}

// inheritFromOldRow copies to the new row of a known worker what a registration does not change.
func inheritFromOldRow(next, old *messages.WorkerRow) {
	// A restart does not make a worker healthy. The master decides that, with ChangeWorkerState.
	next.State = old.State
	if next.State == messages.WorkerState_WORKER_STATE_UNSPECIFIED { // no present command writes such a row
		next.State = messages.WorkerState_HEALTHY
	}
	next.Transitions = old.Transitions
	next.RegisteredAt = old.RegisteredAt
	next.Draining = old.Draining
	if next.RaftId == 0 { // the report does not know it
		next.RaftId = old.RaftId
	}
	// ChangedAt is the log index by which the master tells that it must announce a worker to all nodes again. They need
	// only these three fields, so a change of labels alone does not advance it.
	if next.Address == old.Address && next.Incarnation == old.Incarnation && next.RaftId == old.RaftId {
		next.ChangedAt = old.ChangedAt
	}
}

// Relabel moves workers to the datacenter that they have asked for, if the licence allows that now. A licence for one
// datacenter does so when all labelled workers agree on the label: a datacenter can be renamed, but not split.
func (c *State) Relabel() {
	nodes, rows := c.Workers()
	for _, i := range c.Grant().Relabel(rows) {
		next := proto.CloneOf(rows[i])
		next.Dc = next.DcAsked
		next.DcAsked = ""
		c.SetWorker(nodes[i], next)
	}
}

// ChangeWorkerState records one change of a worker's health. It is a compare-and-set on the state, so a command that is
// repeated or outdated is refused. It cannot make a worker leave; other commands do that.
func (c *State) ChangeWorkerState(e core.Entry, change *messages.ChangeWorkerState) *messages.CommandResult {
	if refused := c.CheckWorker(change.GetNode()); refused != nil {
		return refused
	}
	old := c.WorkerByNode[change.Node]
	switch {
	case change.To < messages.WorkerState_HEALTHY || change.To > messages.WorkerState_DECOMMISSIONED: // excludes LEFT
		return refusal.BadField("to")
	case !core.ValidText(change.Cause, core.MaxDecisionBytes):
		return refusal.BadField("cause")
	case old.State != change.From || change.From == change.To:
		return refusal.New("worker_state", "node", change.Node, "state", old.State.String())
	}
	c.transit(e, change.Node, change.To, change.Missed, change.Cause)
	return &messages.CommandResult{Version: e.Index}
}

// transit sets the state of a known worker, and records the change in its row and as an event. missedHeartbeats and
// cause only explain the change to operators.
func (c *State) transit(e core.Entry, node string, to messages.WorkerState, missedHeartbeats uint32, cause string) {
	next := proto.CloneOf(c.WorkerByNode[node])
	next.Transitions = append(next.Transitions, &messages.WorkerTransition{
		From: next.State, To: to, Missed: missedHeartbeats, Cause: cause,
		AtUnixMs: e.Cmd.ProposedUnixMs, Index: e.Index,
	})
	if n := len(next.Transitions); n > MaxWorkerTransitions {
		next.Transitions = slices.Clone(next.Transitions[n-MaxWorkerTransitions:])
	}
	next.State = to
	c.SetWorker(node, next)
	c.RecordEvent(e, messages.EventRow_WORKER_CHANGED, &core.Event{Worker: node, WorkerState: to, Cause: cause})

	if to == messages.WorkerState_DECOMMISSIONED || to == messages.WorkerState_LEFT {
		c.OnWorkerGone(node) // a higher layer drops the unfinished uploads of that node
	}
}

// VerifyMember records that a member's copy of a sealed volume is complete and intact. A member is the entry for one
// copy in the row of a volume. The first verified copy sets the digest of the volume, and all later ones must match it.
func (c *State) VerifyMember(e core.Entry, verify *messages.VerifyMember) *messages.CommandResult {
	// The report must be about the present volume generation, and about the present copy on that disk: each new copy
	// gets another replica generation.
	volume, refused := c.volumeAt(verify.GetVolume(), verify.GetGeneration())
	if refused != nil {
		return refused
	}
	row := volume.Row
	member := row.MemberOn(verify.Disk)
	switch {
	case row.State == messages.VolumeState_OPEN:
		return refuseState(row)
	case member == nil || member.ReplicaGen != verify.ReplicaGen:
		return refusal.New("no_member", "volume", refusal.Decimal(row.Id), "node", verify.Disk)
	case len(verify.Digest) == 0 || len(verify.Digest) > core.MaxNameBytes:
		return refusal.BadField("digest")
	case !c.matchesVolume(verify, row):
		return refusal.New("digest_mismatch", "volume", refusal.Decimal(row.Id), "node", verify.Disk)
	}

	row.Digest = slices.Clone(verify.Digest) // unlike the row of a worker, that of a volume is changed in place
	member.Verified = true
	member.Damaged = false

	// Content that was recorded as lost can return, on a copy that the cluster has adopted. The loss is withdrawn once
	// enough members are whole to read the volume (Tolerates is not negative). They are verified only up to SealedEnd,
	// so a loss beyond that stays.
	lostBelowEnd := slices.ContainsFunc(row.Lost, func(l *messages.LostRange) bool { return l.From < row.SealedEnd })
	if c.Since(model.Version02) && lostBelowEnd && row.Tolerates((*messages.VolumeMember).Whole) >= 0 {
		c.withdrawLoss(e, row)
	}
	c.VolumeChanged(volume)
	return volumeResult(row)
}

// matchesVolume reports whether a verified copy has the content that the row of its volume describes now. The end of a
// sealed volume can move while a copy is being read: a longer copy that is found extends it, and a loss shortens it.
// verify.End is how far the digest reaches. If the row took the digest of another length, no copy could ever match it.
func (c *State) matchesVolume(verify *messages.VerifyMember, row *messages.VolumeRow) bool {
	if len(row.Digest) > 0 && string(row.Digest) != string(verify.Digest) {
		return false
	}
	shortened := len(row.Lost) > 0 && c.Since(model.Version02)
	if row.Scheme().Coded() || shortened {
		return verify.End == row.SealedEnd
	}
	return verify.End >= row.SealedEnd // the copy of an empty volume still has a header
}

// SetStormBrake engages or releases the storm brake. The brake pauses repair when many workers become unreachable
// together, because a network failure is then more likely than a loss of data.
func (c *State) SetStormBrake(e core.Entry, set *messages.SetStormBrake) *messages.CommandResult {
	if set.GetBrake() == nil || !core.ValidText(set.Brake.Reason, core.MaxDecisionBytes) {
		return refusal.BadField("brake")
	}
	wasEngaged := c.ClusterRow.Brake.GetEngaged()
	row := c.NextCluster()
	row.Brake = proto.CloneOf(set.Brake)
	row.Brake.SinceUnixMs = e.Cmd.ProposedUnixMs
	switch {
	case row.Brake.Engaged && !wasEngaged:
		c.RecordEvent(e, messages.EventRow_BRAKE_ENGAGED, &core.Event{Cause: row.Brake.Reason})
	case !row.Brake.Engaged && wasEngaged:
		c.RecordEvent(e, messages.EventRow_BRAKE_RELEASED, &core.Event{Cause: row.Brake.Reason})
	}
	c.SetCluster(row)
	return &messages.CommandResult{Version: e.Index}
}
