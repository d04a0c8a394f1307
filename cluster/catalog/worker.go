package catalog

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// MaxWorkerTransitions is how many transitions are kept of each worker, the newest last.
const MaxWorkerTransitions = 16

// MaxSuperseded limits RaiseGeneration.superseded, the members of one log.
const MaxSuperseded = 256

// setWorker replaces a worker's row. The old row stays unchanged for its readers.
func (c *Catalog) setWorker(node string, row *messages.WorkerRow) {
	c.indexWorker(node, row)
	c.setRow(workerKey(node), row)
}

// checkWorker refuses a worker that is unknown or has left.
func (c *Catalog) checkWorker(node string) *messages.CommandResult {
	switch w := c.workers[node]; {
	case w == nil:
		return refuse("no_worker", "node", node)
	case w.State == messages.WorkerState_LEFT:
		return refuse("worker_left", "node", node)
	}
	return nil
}

// indexWorker updates the cached data about a worker.
func (c *Catalog) indexWorker(node string, row *messages.WorkerRow) {
	old, known := c.workers[node]
	if !known {
		c.nodes, c.ordered = append(c.nodes, node), false
	}
	if known && old.State != messages.WorkerState_LEFT {
		if c.labels[old.Dc]--; c.labels[old.Dc] == 0 {
			delete(c.labels, old.Dc)
		}
	}
	if row.State != messages.WorkerState_LEFT {
		c.labels[row.Dc]++
	}
	if known && old.RaftId != row.RaftId {
		delete(c.raftIDs, old.RaftId)
	}
	if row.RaftId != 0 {
		c.raftIDs[row.RaftId] = node
	}
	if c.workersShared {
		c.workers, c.workersShared = maps.Clone(c.workers), false
	}
	c.workers[node] = row
}

// registerWorker registers a worker, or a new start of it. Its health stays as it is, because the master decides when a
// worker counts as healthy again.
func (c *Catalog) registerWorker(e entry, register *messages.RegisterWorker) *messages.CommandResult {
	node, row := register.GetNode(), register.GetWorker()
	if !validName(node) {
		return badField("node")
	}
	if row == nil || !validLabels(row) {
		return badField("worker")
	}
	old := c.workers[node]
	switch {
	case old.GetState() == messages.WorkerState_LEFT:
		return refuse("worker_left", "node", node)
	case old.GetIncarnation() > row.Incarnation:
		return refuse("stale_incarnation", "incarnation", decimal(old.Incarnation))
	case row.MaxClusterVersion < uint64(c.cluster.ClusterVersion):
		return refuse("version_too_old", "has", decimal(row.MaxClusterVersion),
			"needs", decimal(uint64(c.cluster.ClusterVersion)))
	case old.GetRaftId() != 0 && row.RaftId != 0 && old.RaftId != row.RaftId && row.Incarnation == old.Incarnation:
		// Only a later start may have another Raft id: the node has lost its log, and must not vote again under its old
		// id.
		return refuse("raft_id_changed", "node", node)
	}
	if other, taken := c.raftIDs[row.RaftId]; taken && other != node {
		return refuse("raft_id_taken", "node", other)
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
		messages.WorkerState_HEALTHY, nil, e.index, e.index, false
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
	c.setWorker(node, next)
	if old == nil {
		c.record(e, messages.EventRow_WORKER_JOINED, &event{Worker: node, Subject: next.Address})
	} else if next.Incarnation > old.Incarnation {
		c.record(e, messages.EventRow_WORKER_RESTARTED, &event{Worker: node, Subject: next.Version})
	}
	if next.DcAsked != "" || old != nil && old.Dc != next.Dc {
		c.relabel()
	}
	res := &messages.CommandResult{Created: old == nil}
	if now := c.workers[node]; now.DcAsked != "" {
		res.Details = map[string]string{DetailKeptDC: now.Dc}
	}
	return res
}

// relabel moves workers to the datacenter that they asked for, once the licence and the other workers allow it.
func (c *Catalog) relabel() {
	nodes, rows := c.Workers()
	for _, i := range c.grant().Relabel(rows) {
		next := proto.CloneOf(rows[i])
		next.Dc, next.DcAsked = next.DcAsked, ""
		c.setWorker(nodes[i], next)
	}
}

// DetailKeptDC is the detail of a registration's result that names the datacenter in which the worker stays, because
// the licence does not allow the one that it asked for.
const DetailKeptDC = "kept_dc"

func validLabels(row *messages.WorkerRow) bool {
	for _, label := range [...]string{
		row.Address, row.DiskType, row.Dc, row.Rack, row.Host, row.Hostname, row.Version, row.Http,
	} {
		if !validText(label, MaxNameBytes) {
			return false
		}
	}
	return true
}

// changeWorkerState records one transition of a worker's health.
func (c *Catalog) changeWorkerState(e entry, change *messages.ChangeWorkerState) *messages.CommandResult {
	if refused := c.checkWorker(change.GetNode()); refused != nil {
		return refused
	}
	switch old := c.workers[change.Node]; {
	case change.To < messages.WorkerState_HEALTHY || change.To > messages.WorkerState_DECOMMISSIONED:
		return badField("to")
	case !validText(change.Cause, MaxDecisionBytes):
		return badField("cause")
	case old.State != change.From || change.From == change.To:
		return refuse("worker_state", "node", change.Node, "state", old.State.String())
	}
	c.transit(e, change.Node, change.To, change.Missed, change.Cause)
	return &messages.CommandResult{Version: e.index}
}

func (c *Catalog) transit(e entry, node string, to messages.WorkerState, missed uint32, cause string) {
	next := proto.CloneOf(c.workers[node])
	next.Transitions = append(next.Transitions, &messages.WorkerTransition{
		From: next.State, To: to, Missed: missed, Cause: cause, AtUnixMs: e.cmd.ProposedUnixMs, Index: e.index,
	})
	if n := len(next.Transitions); n > MaxWorkerTransitions {
		next.Transitions = slices.Clone(next.Transitions[n-MaxWorkerTransitions:])
	}
	next.State = to
	c.setWorker(node, next)
	c.record(e, messages.EventRow_WORKER_CHANGED, &event{Worker: node, WorkerState: to, Cause: cause})
	// Drop the uploads of its gateway, which hold space and reservations. Its sessions stay: if the node only stood
	// still, they still answer its repeated commands.
	if to == messages.WorkerState_DECOMMISSIONED || to == messages.WorkerState_LEFT {
		for _, id := range c.sessionsOf(node) {
			for _, u := range c.uploadsOf(id) {
				c.dropUpload(u)
			}
		}
	}
}

// removeWorker permanently removes a worker. If the worker has the only verified copy of content in use, the command
// must be forced, and that content is recorded as lost.
func (c *Catalog) removeWorker(e entry, remove *messages.RemoveWorker) *messages.CommandResult {
	node := remove.GetNode()
	old := c.workers[node]
	switch {
	case old == nil:
		return refuse("no_worker", "node", node)
	case old.State == messages.WorkerState_LEFT:
		return &messages.CommandResult{Version: e.index}
	case !validText(remove.Cause, MaxDecisionBytes):
		return badField("cause")
	}
	alone, live, ahead := 0, int64(0), 0
	for _, id := range c.order {
		row := c.volumes[id].row
		if row.OnlyOn(node) {
			alone++
			live += row.LiveBytes
		}
		if row.State == messages.VolumeState_OPEN && row.Tier != uint32(model.TierCritical) && row.LiveBytes > 0 &&
			len(row.Members) > 1 && row.Members[0].Node == node {
			ahead++
		}
	}
	if alone > 0 && !remove.Forced {
		return refuse("sole_holder", "node", node, "volumes", decimal(uint64(alone)),
			"live_bytes", decimal(uint64(live)))
	}
	if ahead > 0 && !remove.Forced {
		return refuse("followers_behind", "node", node, "volumes", decimal(uint64(ahead)))
	}
	c.leave(e, node, remove.Cause)
	return &messages.CommandResult{Version: e.index}
}

// leave records that a worker has left, and removes it from its volumes.
func (c *Catalog) leave(e entry, node, cause string) {
	c.transit(e, node, messages.WorkerState_LEFT, 0, cause)
	for _, id := range c.order {
		if c.volumes[id].row.MemberOn(node) != nil {
			c.dropLeft(e, c.volumes[id])
		}
	}
	c.relabel() // this worker may have been the reason why others kept their datacenter
}

// dropLeft removes members that have left from a volume. An open volume keeps them until it is sealed, because only the
// fences show what the remaining members have. Exactly the content that no remaining member can have is recorded as
// lost.
func (c *Catalog) dropLeft(e entry, v *volume) {
	row := v.row
	var stay []*messages.VolumeMember
	verified, known, end := false, true, uint64(0)
	for _, m := range row.Members {
		if c.workers[m.Node].GetState() == messages.WorkerState_LEFT {
			continue
		}
		stay = append(stay, m)
		verified, known, end = verified || m.Verified, known && m.Fenced, max(end, m.FencedEnd)
	}
	switch {
	case len(stay) == len(row.Members) || row.State == messages.VolumeState_OPEN && len(stay) > 0:
		return
	case len(stay) == 0:
		if row.State == messages.VolumeState_OPEN {
			row.State, row.SealedEnd = messages.VolumeState_SEALED, row.CommittedEnd
		}
		if row.LiveBytes > 0 {
			c.lose(e, row, 0)
		}
	case !verified && known && end < row.CommittedEnd:
		// The volume now ends where the longest remaining copy ends.
		c.lose(e, row, end)
		row.SealedEnd, row.Digest = end, nil
	}
	row.Members = stay
	c.changed(v)
}

// lose records that no copy exists of what was committed from an offset on.
func (c *Catalog) lose(e entry, row *messages.VolumeRow, from uint64) {
	row.Lost = append(row.Lost, &messages.LostRange{From: from, To: row.CommittedEnd, LoggedAt: e.index})
	c.lostAt = e.index
	c.record(e, messages.EventRow_CONTENT_LOST, &event{Number: row.Id, Subject: decimal(uint64(row.Tier))})
}

// verifyMember records that a member's copy of a sealed volume is whole.
func (c *Catalog) verifyMember(verify *messages.VerifyMember) *messages.CommandResult {
	v, refused := c.volumeAt(verify.GetVolume(), verify.GetGeneration())
	if refused != nil {
		return refused
	}
	row := v.row
	m := row.MemberOn(verify.Node)
	switch {
	case row.State == messages.VolumeState_OPEN:
		return refuseState(row)
	case m == nil || m.ReplicaGen != verify.ReplicaGen:
		return refuse("no_member", "volume", decimal(row.Id), "node", verify.Node)
	case len(verify.Digest) == 0 || len(verify.Digest) > MaxNameBytes:
		return badField("digest")
	case len(row.Digest) > 0 && string(row.Digest) != string(verify.Digest),
		row.Recovered && verify.End < row.SealedEnd: // a longer copy has extended the volume meanwhile
		return refuse("digest_mismatch", "volume", decimal(row.Id), "node", verify.Node)
	}
	row.Digest = slices.Clone(verify.Digest)
	m.Verified, m.Damaged = true, false
	c.changed(v)
	return volumeResult(row)
}

// setStormBrake engages or releases the storm brake.
func (c *Catalog) setStormBrake(e entry, set *messages.SetStormBrake) *messages.CommandResult {
	if set.GetBrake() == nil || !validText(set.Brake.Reason, MaxDecisionBytes) {
		return badField("brake")
	}
	row := c.nextCluster()
	row.Brake = proto.CloneOf(set.Brake)
	row.Brake.SinceUnixMs = e.cmd.ProposedUnixMs
	if was := c.cluster.Brake.GetEngaged(); row.Brake.Engaged && !was {
		c.record(e, messages.EventRow_BRAKE_ENGAGED, &event{Cause: row.Brake.Reason})
	} else if was && !row.Brake.Engaged {
		c.record(e, messages.EventRow_BRAKE_RELEASED, &event{Cause: row.Brake.Reason})
	}
	c.setCluster(row)
	return &messages.CommandResult{Version: e.index}
}

// raiseGeneration starts a new generation. It is the first entry after a take-over.
func (c *Catalog) raiseGeneration(e entry, raise *messages.RaiseGeneration) *messages.CommandResult {
	switch {
	case !validName(raise.GetFork()):
		return badField("fork")
	case raise.Generation == c.cluster.Generation && raise.Fork == c.cluster.Fork:
		return &messages.CommandResult{Version: e.index}
	case raise.Generation <= c.cluster.Generation:
		return refuse("stale_generation_of_cluster", "generation", decimal(c.cluster.Generation))
	case len(raise.Superseded) > MaxSuperseded:
		return badField("superseded")
	}
	row := c.nextCluster()
	row.Generation, row.Fork = raise.Generation, raise.Fork
	c.setCluster(row)
	c.record(e, messages.EventRow_TAKEN_OVER, &event{Number: raise.Generation})
	nodes, rows := c.Workers()
	for i, node := range nodes {
		w := rows[i]
		if node == raise.Node || w.RaftId == 0 || w.State == messages.WorkerState_LEFT ||
			!slices.Contains(raise.Superseded, w.RaftId) {
			continue
		}
		c.leave(e, node, "left behind by the take-over of generation "+decimal(raise.Generation))
	}
	return &messages.CommandResult{Version: e.index}
}
