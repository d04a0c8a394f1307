package membership

import (
	"slices"
	"strconv"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/health"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/cluster/roster"
	"tiercel/messages"
)

// onHeartbeat accepts or refuses a heartbeat, by the identity of the process that sends it.
func (ms *Membership) onHeartbeat(ctx *runtime.Context, m *messages.Heartbeat) {
	row := ms.row(m.Node)
	if row.GetState() == messages.WorkerState_LEFT {
		ms.refuseBeat(ctx, ctx.Sender(), m, model.NodeRemoved(model.CodeConflict, "heartbeat", model.NodeID(m.Node)))
		return
	}
	if id := ms.cluster.GetClusterId(); id != "" && m.ClusterId != id {
		ms.refuseBeat(ctx, ctx.Sender(), m, foreign(m.Node, m.ClusterId, id))
		return
	}
	claim := health.Claim{Address: m.Address, Incarnation: m.Incarnation, Boot: m.Boot}
	switch known := ms.knownAs(m.Node); health.CheckClaim(known, claim) {
	case health.Refuse:
		ms.refuseBeat(ctx, ctx.Sender(), m, model.Errorf(model.CodeConflict, "heartbeat",
			"another process uses the identity %s (incarnation %d): the data directory was copied, "+
				"or this is an old process; it ends", m.Node, known.Incarnation))
	case health.Probe, health.Confirm:
		ms.probeKnownAddress(ctx, m.Node, known.Address, &claimant{claim: claim, beat: m})
	default:
		ms.acceptHeartbeat(ctx, ctx.Sender(), m)
	}
}

// acceptHeartbeat stores a heartbeat and acknowledges it with the ranking of the candidates. It registers the worker if
// its row is missing or out of date.
func (ms *Membership) acceptHeartbeat(ctx *runtime.Context, to *actor.PID, m *messages.Heartbeat) {
	row, now := ms.row(m.Node), ctx.Now()
	ms.beats[m.Node], ms.lastSeen[m.Node] = m, now
	ms.tracker.RecordHeartbeat(m.Node, now)
	if row == nil || row.Incarnation != m.Incarnation || row.Address != m.Address ||
		row.DiskType != m.Worker.GetDiskType() || row.RaftId != m.Worker.GetRaftId() ||
		row.MetadataOnly != m.Worker.GetMetadataOnly() {
		ms.register(ctx, m.Node, m.Worker, "")
	}
	if micros := median(m.Latency); micros > 0 {
		ctx.Send(ctx.Runtime().Local(messages.PlacementPath),
			&messages.WorkerLatency{Node: m.Node, Micros: micros, Ways: m.Latency})
	}
	// A heartbeat does not say whether its list of disks is complete.
	ms.onDisks(ctx, m.Node,
		&messages.WorkerReport{DataDir: m.Capacity, Disks: m.Disks, Opening: true, Incarnation: m.Incarnation}, false)
	ack := ms.ackWithRole(ctx, m)
	ack.Disks = row.GetDisks()
	ctx.Send(to, ack)
}

func (ms *Membership) ack(ctx *runtime.Context, m *messages.Heartbeat) *messages.HeartbeatAck {
	return &messages.HeartbeatAck{
		Header: messages.ReplyHeader(m.Header), Node: string(ctx.Runtime().Node()),
		EpochGeneration: ms.cluster.GetGeneration(),
		EpochTerm:       ms.cfg.Term, Sequence: m.Sequence,
		IntervalMs: ms.cfg.HeartbeatInterval.Milliseconds(), Boot: m.Boot,
	}
}

func (ms *Membership) refuseBeat(ctx *runtime.Context, to *actor.PID, m *messages.Heartbeat, err error) {
	ack := ms.ack(ctx, m)
	ack.Error = messages.FromError(err)
	ctx.Send(to, ack)
}

// onGreet registers a node that wants to join, or refuses it. The answer follows when the log has its row.
func (ms *Membership) onGreet(ctx *runtime.Context, m *messages.Greet) {
	if ms.cluster == nil {
		return // the node greets again
	}
	id := ms.cluster.ClusterId
	if m.ClusterId != "" && m.ClusterId != id {
		ctx.Reply(ms.greetReply(ctx, m, foreign(m.Node, m.ClusterId, id)))
		return
	}
	if ms.row(m.Node).GetState() == messages.WorkerState_LEFT {
		ctx.Reply(ms.greetReply(ctx, m, model.NodeRemoved(model.CodeConflict, "join", model.NodeID(m.Node))))
		return
	}
	claim := health.Claim{Address: m.Address, Incarnation: m.Incarnation, Boot: m.Boot}
	switch known := ms.knownAs(m.Node); health.CheckClaim(known, claim) {
	case health.Refuse:
		err := inUse(m.Node, known.Address)
		if claim.Incarnation < known.Incarnation {
			err = err.With(health.StartedTimes, strconv.FormatUint(known.Incarnation, 10))
		}
		ctx.Reply(ms.greetReply(ctx, m, err))
	case health.Probe, health.Confirm:
		ms.probeKnownAddress(ctx, m.Node, known.Address, &claimant{claim: claim, greet: m})
	default:
		ms.registerOrReply(ctx, ctx.Sender(), m)
	}
}

// foreign returns the error for a node of another cluster. A node that lost its directory and was started without
// --join bootstraps a separate cluster, at an address that is known here.
func foreign(node, theirs, ours string) error {
	return model.Errorf(model.CodeConflict, "join",
		"%s belongs to cluster %s and this is cluster %s; start it with an empty data directory", node, theirs, ours)
}

// registerOrReply registers a node, or replies immediately if its row is up to date.
func (ms *Membership) registerOrReply(ctx *runtime.Context, to *actor.PID, m *messages.Greet) {
	row := ms.row(m.Node)
	if row != nil && row.State != messages.WorkerState_LEFT && row.Incarnation == m.Incarnation &&
		row.Address == m.Address && row.RaftId == m.RaftId {
		ctx.Send(to, ms.greetReply(ctx, m, nil))
		return
	}
	if ms.greets[m.Node] == nil && len(ms.greets) >= maxGreets {
		return // the node greets again
	}
	ms.greets[m.Node] = &request[*messages.Greet]{to: to, m: m}
	ms.register(ctx, m.Node, m.Worker, ms.replacedBy(m))
}

// replacedBy returns the node that a greeting one supersedes, or "".
func (ms *Membership) replacedBy(m *messages.Greet) string {
	former := ms.row(m.Predecessor)
	_, heard := ms.lastSeen[m.Predecessor]
	if !health.MayBeSuperseded(former, heard, logconf.Voter(ms.conf, former.GetRaftId())) {
		return ""
	}
	return m.Predecessor
}

func (ms *Membership) greetReply(ctx *runtime.Context, m *messages.Greet, err error) *messages.GreetReply {
	r := &messages.GreetReply{
		Header: messages.ReplyHeader(m.Header), Error: messages.FromError(err), ClusterId: ms.cluster.GetClusterId(),
		Generation: ms.cluster.GetGeneration(), Fork: ms.cluster.GetFork(), Node: string(ctx.Runtime().Node()),
		Address:     ctx.Runtime().Address(),
		Incarnation: ctx.Runtime().Incarnation(), Master: string(ctx.Runtime().Node()),
		EpochGeneration: ms.cluster.GetGeneration(), EpochTerm: ms.cfg.Term,
		Accepted: err == nil, Boot: m.Boot,
	}
	// These are enough to begin with: voters, learners, and a few others from a random place in the list. The node
	// learns of the rest from the master's announcements and from other members.
	r.Peers = slices.Clone(ms.logMembers)
	from := int(ctx.Rand() >> 1)
	for i := range min(maxHints, len(ms.nodes)) {
		at := (from%len(ms.nodes) + i) % len(ms.nodes)
		if row := ms.rows[at]; row.State != messages.WorkerState_LEFT {
			r.Peers = append(r.Peers, roster.PeerOf(ms.nodes[at], row))
		}
	}
	return r
}

// register logs a worker's row. predecessor is as in RegisterWorker.
func (ms *Membership) register(ctx *runtime.Context, node string, row *messages.WorkerRow, predecessor string) {
	// A process changes its Raft id only when it is no member of the log. So this is a message from before the change.
	if old := ms.row(node); old != nil && old.Incarnation == row.GetIncarnation() && old.RaftId != row.GetRaftId() &&
		logconf.Contains(ms.conf, old.RaftId) {
		return
	}
	key := "register " + node
	if row == nil || ms.underDecision(key, ctx.Now()) {
		return
	}
	ms.deciding[key] = ctx.Now()
	ms.Propose(ctx, &messages.Command{Kind: &messages.Command_RegisterWorker{
		RegisterWorker: &messages.RegisterWorker{Node: node, Worker: row, Predecessor: predecessor},
	}}, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		delete(ms.deciding, key)
		if o.Dropped {
			return // the node greets again, or sends its next heartbeat
		}
		err := o.Result.Err("join")
		if err != nil {
			ctx.Log().Warn("a node was not registered", "worker", node, "error", err)
		}
		if dc, stays := o.Result.GetDetails()[storage.DetailKeptDC]; stays && err == nil {
			ctx.Log().Warn("a worker came back with the label of another datacenter, which the licence does not "+
				"allow; it stays where it was until all workers come with that label",
				"worker", node, "dc", dc, "asked", row.Dc)
		}
		if g := ms.greets[node]; g != nil {
			delete(ms.greets, node)
			ctx.Send(g.to, ms.greetReply(ctx, g.m, err))
		}
		if err == nil && row.MetadataOnly && ms.answered == ms.lookup {
			ms.readCatalog(ctx) // the worker takes no writes until its disks are logged
		}
		// The coordinator reads the row in its next round, and announces it to all nodes.
	})
}

// median returns the median of the latencies from a worker to its peers, in microseconds; 0: it has measured none.
func median(ways []*messages.PeerLatency) int64 {
	if len(ways) == 0 {
		return 0
	}
	micros := make([]int64, 0, len(ways))
	for _, w := range ways {
		micros = append(micros, w.Micros)
	}
	slices.Sort(micros)
	return micros[len(micros)/2]
}
