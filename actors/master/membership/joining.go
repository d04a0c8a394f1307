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

// This file decides which processes belong to the cluster. A new node sends a greeting, and a member sends heartbeats.
// Both claim a node id for a process, and both can lead to a RegisterWorker command that creates or updates the node's
// row in the catalog.
//
// health.CheckClaim compares a claim with the process that is known under that id. A claim is outdated if it has a
// lower incarnation, or the same one with another boot id. The verdicts are:
//
//   - Accept: the node is new, or this is the known process, or its successor at the same address.
//   - Probe: the claim is not outdated, but from another address. The node has moved, or its directory was copied.
//   - Confirm: an outdated claim from the known address. The node's disk may have been restored from an older state.
//   - Refuse: an outdated claim from another address.
//
// For Probe and Confirm, claims.go first asks the known address which process runs there. It then refuses the claim,
// or continues with acceptHeartbeat or acceptGreeting.
//
// Nodes repeat their greetings and heartbeats. So a message that cannot be handled now is dropped without a reply. A
// refusal with the code conflict, in contrast, usually makes its receiver exit.

// onHeartbeat accepts or refuses a heartbeat, by the identity of the process that has sent it.
func (ms *Membership) onHeartbeat(ctx *runtime.Context, heartbeat *messages.Heartbeat) {
	node := heartbeat.Node
	if ms.row(node).GetState() == messages.WorkerState_LEFT {
		removed := model.NodeRemoved(model.CodeConflict, "heartbeat", model.NodeID(node))
		ms.refuseHeartbeat(ctx, ctx.Sender(), heartbeat, removed)
		return
	}
	// The cluster's id is unknown until the catalog has been read, and no heartbeat is refused for that.
	clusterID := ms.cluster.GetClusterId()
	if clusterID != "" && heartbeat.ClusterId != clusterID {
		ms.refuseHeartbeat(ctx, ctx.Sender(), heartbeat, otherClusterError(node, heartbeat.ClusterId, clusterID))
		return
	}

	claim := health.Claim{Address: heartbeat.Address, Incarnation: heartbeat.Incarnation, Boot: heartbeat.Boot}
	known := ms.knownProcess(node)
	switch health.CheckClaim(known, claim) {
	case health.Refuse:
		ms.refuseHeartbeat(ctx, ctx.Sender(), heartbeat, model.Errorf(model.CodeConflict, "heartbeat",
			"another process uses the identity %s (incarnation %d): the data directory was copied, "+
				"or this is an old process; it ends", node, known.Incarnation))
	case health.Probe, health.Confirm:
		ms.probeKnownAddress(ctx, node, known.Address, &claimant{claim: claim, beat: heartbeat})
	default:
		ms.acceptHeartbeat(ctx, ctx.Sender(), heartbeat)
	}
}

// acceptHeartbeat counts a heartbeat as a sign of life, passes on what it reports, and acknowledges it. It does not
// wait for the commands that it proposes.
func (ms *Membership) acceptHeartbeat(ctx *runtime.Context, replyTo *actor.PID, heartbeat *messages.Heartbeat) {
	node := heartbeat.Node
	now := ctx.Now()
	ms.heartbeats[node] = heartbeat
	ms.heartbeatAt[node] = now // the tracker ignores a node without a row, so followWorkers repeats this later
	ms.tracker.RecordHeartbeat(node, now)

	// A member that starts again does not greet this actor, so its heartbeat updates the row.
	row := ms.row(node)
	if !rowMatchesHeartbeat(row, heartbeat) {
		ms.register(ctx, node, heartbeat.Worker, "")
	}

	// The median enters the scores of the worker's disks. Ways has the latency to each peer.
	if micros := medianLatency(heartbeat.Latency); micros > 0 {
		ctx.Send(ctx.Runtime().Local(messages.PlacementPath),
			&messages.WorkerLatency{Node: node, Micros: micros, Ways: heartbeat.Latency})
	}

	// Unlike the worker's own reports, a heartbeat does not say whether the worker has opened all its disks. Opening
	// keeps a disk that is not listed from being logged as missing.
	const fromWorker = false
	ms.onDisks(ctx, node, &messages.WorkerReport{
		DataDir: heartbeat.Capacity, Disks: heartbeat.Disks, Opening: true, Incarnation: heartbeat.Incarnation,
	}, fromWorker)

	// Voters and learners get the ranking of the candidates. Other nodes may be told that they are not in the log.
	ack := ms.ackWithRole(ctx, heartbeat)
	ack.Disks = row.GetDisks()
	ctx.Send(replyTo, ack)
}

// rowMatchesHeartbeat reports whether a row, which may be nil, is up to date. Each start raises the incarnation, so
// that also covers the labels, such as the rack, which change only with a start. The Raft id can change while a process
// runs.
func rowMatchesHeartbeat(row *messages.WorkerRow, heartbeat *messages.Heartbeat) bool {
	reported := heartbeat.Worker
	return row != nil && row.Incarnation == heartbeat.Incarnation && row.Address == heartbeat.Address &&
		row.DiskType == reported.GetDiskType() && row.RaftId == reported.GetRaftId() &&
		row.MetadataOnly == reported.GetMetadataOnly()
}

// newAck returns the fields that every reply to a heartbeat has.
func (ms *Membership) newAck(ctx *runtime.Context, heartbeat *messages.Heartbeat) *messages.HeartbeatAck {
	return &messages.HeartbeatAck{
		Header:          messages.ReplyHeader(heartbeat.Header),
		Sequence:        heartbeat.Sequence,
		Boot:            heartbeat.Boot, // so that a later process at the same address ignores the reply
		Node:            string(ctx.Runtime().Node()),
		EpochGeneration: ms.cluster.GetGeneration(),
		EpochTerm:       ms.cfg.Term,
		IntervalMs:      ms.cfg.HeartbeatInterval.Milliseconds(),
	}
}

func (ms *Membership) refuseHeartbeat(
	ctx *runtime.Context, replyTo *actor.PID, heartbeat *messages.Heartbeat, refusal error,
) {
	ack := ms.newAck(ctx, heartbeat)
	ack.Error = messages.FromError(refusal)
	ctx.Send(replyTo, ack)
}

// onGreet accepts or refuses a node that wants to join, by the identity of its process.
func (ms *Membership) onGreet(ctx *runtime.Context, greet *messages.Greet) {
	if ms.cluster == nil {
		return // the catalog has not been read yet, and the reply needs the cluster's id
	}
	node := greet.Node
	clusterID := ms.cluster.ClusterId
	if greet.ClusterId != "" && greet.ClusterId != clusterID { // a new node names no cluster
		ctx.Reply(ms.greetReply(ctx, greet, otherClusterError(node, greet.ClusterId, clusterID)))
		return
	}
	if ms.row(node).GetState() == messages.WorkerState_LEFT {
		ctx.Reply(ms.greetReply(ctx, greet, model.NodeRemoved(model.CodeConflict, "join", model.NodeID(node))))
		return
	}

	claim := health.Claim{Address: greet.Address, Incarnation: greet.Incarnation, Boot: greet.Boot}
	known := ms.knownProcess(node)
	switch health.CheckClaim(known, claim) {
	case health.Refuse:
		refusal := idInUseError(node, known.Address)
		if claim.Incarnation < known.Incarnation {
			// The directory is an old copy. This detail makes the node record that and refuse to start again, because
			// repeated starts would otherwise raise its incarnation until it looks newer than the original. With an
			// equal incarnation the process only exits, and its next start is probed like a node that has moved.
			refusal = refusal.With(health.StartedTimes, strconv.FormatUint(known.Incarnation, 10))
		}
		ctx.Reply(ms.greetReply(ctx, greet, refusal))
	case health.Probe, health.Confirm:
		ms.probeKnownAddress(ctx, node, known.Address, &claimant{claim: claim, greet: greet})
	default:
		ms.acceptGreeting(ctx, ctx.Sender(), greet)
	}
}

// otherClusterError returns the refusal of a node of another cluster. For example, a node that has lost its directory
// and is started without --join bootstraps a separate cluster, at an address that this cluster knows.
func otherClusterError(node, theirs, ours string) error {
	return model.Errorf(model.CodeConflict, "join",
		"%s belongs to cluster %s and this is cluster %s; start it with an empty data directory", node, theirs, ours)
}

// acceptGreeting admits a node, but only when the catalog has its row. If the row is missing or is not that of this
// process, the greeting waits, and onRegistered replies.
func (ms *Membership) acceptGreeting(ctx *runtime.Context, replyTo *actor.PID, greet *messages.Greet) {
	// The node may have been removed while claims.go probed its address. The catalog then refuses the registration.
	row := ms.row(greet.Node)
	isMember := row != nil && row.State != messages.WorkerState_LEFT
	if isMember && row.Incarnation == greet.Incarnation && row.Address == greet.Address && row.RaftId == greet.RaftId {
		ctx.Send(replyTo, ms.greetReply(ctx, greet, nil))
		return
	}

	// A repeated greeting replaces the waiting one, so the limit applies only to further nodes.
	if ms.greets[greet.Node] == nil && len(ms.greets) >= maxGreets {
		return
	}
	ms.greets[greet.Node] = &request[*messages.Greet]{to: replyTo, m: greet}
	ms.register(ctx, greet.Node, greet.Worker, ms.predecessorToSupersede(greet))
}

// predecessorToSupersede returns the node whose membership ends when the greeting node is registered, or "".
//
// A node that a manual takeover has left behind returns with its disks under a new id, and names its old one. The old
// id must end before the disks can be adopted. But the new node may run on a copy of the directory, so it never
// displaces a voter, or a healthy worker that this master has heard.
func (ms *Membership) predecessorToSupersede(greet *messages.Greet) string {
	row := ms.row(greet.Predecessor)
	_, heard := ms.heartbeatAt[greet.Predecessor]
	votes := logconf.Voter(ms.conf, row.GetRaftId())
	if !health.MayBeSuperseded(row, heard, votes) {
		return ""
	}
	return greet.Predecessor
}

// greetReply returns the reply to a greeting. It admits the node if refusal is nil. A refusal has the same fields, so
// that the node can tell whether it comes from its own cluster.
func (ms *Membership) greetReply(ctx *runtime.Context, greet *messages.Greet, refusal error) *messages.GreetReply {
	self := string(ctx.Runtime().Node())
	return &messages.GreetReply{
		Header: messages.ReplyHeader(greet.Header), Boot: greet.Boot,
		Accepted: refusal == nil, Error: messages.FromError(refusal),
		ClusterId: ms.cluster.GetClusterId(), Generation: ms.cluster.GetGeneration(), Fork: ms.cluster.GetFork(),
		Node: self, Address: ctx.Runtime().Address(), Incarnation: ctx.Runtime().Incarnation(),
		Master: self, EpochGeneration: ms.cluster.GetGeneration(), EpochTerm: ms.cfg.Term,
		Peers: ms.initialPeers(ctx),
	}
}

// initialPeers returns the addresses with which a new node begins: all voters and learners, and up to maxHints workers
// from a random place in the list. The node learns the rest from announcements and from these peers, so the master's
// work for one greeting does not grow with the cluster.
func (ms *Membership) initialPeers(ctx *runtime.Context) []*messages.Peer {
	peers := slices.Clone(ms.logMembers)
	start := int(ctx.Rand() >> 1) // not negative
	for offset := range min(maxHints, len(ms.nodes)) {
		i := (start%len(ms.nodes) + offset) % len(ms.nodes)
		if row := ms.rows[i]; row.State != messages.WorkerState_LEFT {
			peers = append(peers, roster.PeerOf(ms.nodes[i], row))
		}
	}
	return peers
}

// register proposes the row that a node has sent, unless an earlier proposal for the node still awaits its outcome.
// predecessor is the node that it supersedes, or "".
func (ms *Membership) register(ctx *runtime.Context, node string, row *messages.WorkerRow, predecessor string) {
	key := "register " + node
	if row == nil || ms.hasOutdatedRaftID(node, row) || ms.awaitsOutcome(key, ctx.Now()) {
		return
	}
	ms.proposedAt[key] = ctx.Now()
	command := &messages.Command{Kind: &messages.Command_RegisterWorker{
		RegisterWorker: &messages.RegisterWorker{Node: node, Worker: row, Predecessor: predecessor},
	}}
	ms.Propose(ctx, command, func(ctx *runtime.Context, outcome *messages.CommitOutcome) {
		delete(ms.proposedAt, key)
		ms.onRegistered(ctx, node, row, outcome)
	})
}

// hasOutdatedRaftID reports whether a row is from a delayed message, which its process sent before it took a new Raft
// id. A running process changes its id only after that id was removed from the log. So if the registered id of the same
// process is a voter or a learner, any other id is an earlier one. Registering it would leave that member without a
// node. The catalog leaves this check to the master.
func (ms *Membership) hasOutdatedRaftID(node string, sent *messages.WorkerRow) bool {
	registered := ms.row(node)
	sameProcess := registered != nil && registered.Incarnation == sent.Incarnation
	return sameProcess && registered.RaftId != sent.RaftId && logconf.Contains(ms.conf, registered.RaftId)
}

// onRegistered handles the outcome of a registration, and answers the greeting that waits for it, if there is one. The
// other nodes learn of the new row from the coordinator's announcements.
func (ms *Membership) onRegistered(
	ctx *runtime.Context, node string, row *messages.WorkerRow, outcome *messages.CommitOutcome,
) {
	if outcome.Dropped {
		return // the command has not entered the log; the next greeting or heartbeat proposes it again
	}

	refusal := outcome.Result.Err("join")
	if refusal != nil {
		ctx.Log().Warn("a node was not registered", "worker", node, "error", refusal)
	} else if keptDC, kept := outcome.Result.GetDetails()[storage.DetailKeptDC]; kept {
		ctx.Log().Warn("a worker came back with the label of another datacenter, which the licence does not "+
			"allow; it stays where it was until all workers come with that label",
			"worker", node, "dc", keptDC, "asked", row.Dc)
	}

	// The greeting may be from a later process than row. It is admitted, too, and its first heartbeat updates the row.
	if waiting := ms.greets[node]; waiting != nil {
		delete(ms.greets, node)
		ctx.Send(waiting.to, ms.greetReply(ctx, waiting.m, refusal))
	}

	// A worker whose data directory holds only metadata takes no writes until its other disks are logged, which needs
	// its row. So the catalog is read early. A lookup in flight is not replaced, because its reply would be discarded.
	lookupInFlight := ms.answeredLookup != ms.lastLookup
	if refusal == nil && row.MetadataOnly && !lookupInFlight {
		ms.readCatalog(ctx)
	}
}

// medianLatency returns the median of the latencies from a worker to its peers in microseconds, or 0 if there are none.
func medianLatency(latencies []*messages.PeerLatency) int64 {
	if len(latencies) == 0 {
		return 0
	}
	micros := make([]int64, 0, len(latencies))
	for _, latency := range latencies {
		micros = append(micros, latency.Micros)
	}
	slices.Sort(micros)
	return micros[len(micros)/2]
}
