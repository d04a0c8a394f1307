package member

import (
	"slices"
	"strconv"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/health"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
)

// This file has both sides of a greeting. The first half greets other nodes, and takes this node from its start to the
// phase serving. The second half, from onGreet on, answers the greetings of other nodes.
//
// A greeting has two purposes. The nodes exchange addresses and learn who the master is. And the greeted node checks
// the identity of the process, so that a copied or outdated data directory is found before its log and volumes are
// used.

// unknownRaftID is passed to recordPeer for a message without a Raft id. The known id then stays.
const unknownRaftID = 0

// onStarted sends the first round of greetings, unless node.yaml forbids this node to run.
func (m *Member) onStarted(ctx *runtime.Context) {
	identity := m.cfg.Identity()
	m.roundStartedAt = ctx.Now()
	m.probing.since = ctx.Now()
	m.savedPeers = identity.Peers

	ownAddress := ctx.Runtime().Address()
	for _, address := range slices.Concat(m.cfg.Join, identity.Peers) {
		if address != "" && address != ownAddress && !slices.Contains(m.contacts, address) {
			m.contacts = append(m.contacts, address)
		}
	}
	if err := m.checkMayStart(&identity, ownAddress); err != nil {
		ctx.Runtime().Halt(err)
		return
	}

	ctx.After(m.tickEvery(), tick{})
	m.greetAll(ctx)
	m.advancePhase(ctx) // a node without contacts need not wait for a tick
}

// checkMayStart returns why this node must not run, or nil. The first three reasons are refusals that an earlier
// process has recorded in node.yaml. Without that record, the node would serve whenever no peer answers in time.
func (m *Member) checkMayStart(identity *datadir.NodeFile, ownAddress string) error {
	switch {
	case identity.StaleAt != 0: // the directory is a copy or an old backup
		return staleError(identity)
	case identity.SupersededBy != 0: // the cluster has continued in a higher generation without this node's log
		return identity.SupersededError()
	case identity.RefusedAddress != "" && identity.RefusedAddress == ownAddress: // at another address it may start
		return createdByMistakeError("another cluster expected one of its nodes at this address, " + ownAddress)
	case identity.ClusterID == "" && len(m.contacts) == 0 && len(m.cfg.Join) == 0:
		// A --join that lists only this node yields no contacts either, but is valid: it waits for 'cluster init'.
		return model.Errorf(model.CodeInvalidArgument, "join",
			"this node must join a cluster and knows no node of it; name one with --join")
	}
	return nil
}

// newGreeting returns the message with which this process introduces itself.
func (m *Member) newGreeting(ctx *runtime.Context) *messages.Greet {
	identity := m.cfg.Identity()

	// The greeting carries the newest epoch that this node has ever obeyed. From it, a leader whose disk was restored
	// learns that its term is too old for this node (reportTerm).
	newestEpoch := m.epoch()
	if newestEpoch.Less(identity.HighestEpoch) {
		newestEpoch = identity.HighestEpoch
	}

	greet := &messages.Greet{
		Header:      &messages.Header{EpochGeneration: newestEpoch.Generation, EpochTerm: newestEpoch.Term},
		ClusterId:   string(identity.Cluster()), // with a new data directory, that of its disks, if any
		Generation:  identity.Generation,
		Node:        string(ctx.Runtime().Node()),
		Incarnation: ctx.Runtime().Incarnation(),
		Boot:        m.cfg.Boot,
		Address:     ctx.Runtime().Address(),
		RaftId:      identity.RaftID,
		Worker:      m.workerRow(ctx, &identity),
		Roster:      m.rosterSync.known, // the reply has only later changes of the roster
	}
	// A node that a takeover has left behind returns under a new id, and asks the master to retire the old one. It
	// must not ask if an operator has requested the new id: the directory may be a copy, whose original still runs.
	if identity.EndsPredecessor {
		greet.Predecessor = string(identity.Predecessor)
	}
	return greet
}

// workerRow returns the row that the catalog should have for this node.
func (m *Member) workerRow(ctx *runtime.Context, identity *datadir.NodeFile) *messages.WorkerRow {
	w := m.cfg.Worker
	return &messages.WorkerRow{
		Address: ctx.Runtime().Address(), DiskType: w.DiskType, Dc: w.Dc, Rack: w.Rack, Host: w.Host,
		Version: w.Version, Http: w.Http, Name: w.Name, Hostname: w.Hostname, MetadataOnly: m.cfg.MetadataOnly,
		Incarnation: ctx.Runtime().Incarnation(), RaftId: identity.RaftID, MaxClusterVersion: m.cfg.MaxClusterVersion,
	}
}

// greetAt greets whichever node is at an address. A DNS name in --join may stand for several nodes.
func (m *Member) greetAt(ctx *runtime.Context, address string) {
	addresses := []string{address}
	if slices.Contains(m.cfg.Join, address) {
		addresses = ctx.Runtime().Resolve(address)
	}
	for _, resolved := range addresses {
		ctx.Request(ctx.Runtime().PeerAt(resolved, messages.MemberPath), m.newGreeting(ctx))
	}
}

// greetAll greets all contacts. A joining node also greets the master's membership actor, which alone can admit it.
func (m *Member) greetAll(ctx *runtime.Context) {
	for _, address := range m.contacts {
		m.greetAt(ctx, address)
	}
	if m.phase == joining && m.master.GetAddress() != "" {
		ctx.Request(ctx.Runtime().PeerAt(m.master.Address, messages.MembershipPath), m.newGreeting(ctx))
	}
}

// advancePhase runs at every tick until the node serves. It ends the phase greeting when that is due, and repeats the
// greetings in the phase joining, which only onClusterSaved ends.
func (m *Member) advancePhase(ctx *runtime.Context) {
	now := ctx.Now()
	switch {
	case m.phase == joining:
		if now.Sub(m.roundStartedAt) >= greetAgain {
			m.roundStartedAt = now
			m.greetAll(ctx)
			m.greetClusterNodes(ctx) // the contacts, and the master that they have named, may be lost
		}
		m.warnWaiting(ctx, now)
	case m.adoptingGeneration != 0:
		// A peer has reported a higher cluster generation. If this node has a log, it is about to halt, and that log
		// must not start.
	case !m.firstRoundIsOver(now) || len(m.identityChecks) > 0:
		// This node still waits for the replies to its greetings, or has not yet answered the greeting of another node
		// (onGreet). Each of these waits has a timeout.
	case m.cfg.Identity().ClusterID == "":
		m.phase = joining
		m.roundStartedAt = time.Time{} // the next tick starts a round
	default:
		// A node that belongs to a cluster starts even if nobody has answered. The whole cluster may be starting, and
		// there can be no master until the voters run.
		m.startServing(ctx)
	}
}

// firstRoundIsOver reports whether the contacts have answered the first greeting, or have had enough time to refuse it.
func (m *Member) firstRoundIsOver(now time.Time) bool {
	// This only compares numbers, because a reply has the sender's own address, which may differ from the contact.
	allAnswered := len(m.answered) >= len(m.contacts)
	timedOut := now.Sub(m.roundStartedAt) >= greetTimeout
	// One reply shows that the network works, so the other contacts get only a short time more.
	othersAreLate := !m.firstReplyAt.IsZero() && now.Sub(m.firstReplyAt) >= greetLinger
	return allAnswered || timedOut || othersAreLate
}

// startServing enters the phase serving, and tells the node actor to start the log, the worker and the other actors.
func (m *Member) startServing(ctx *runtime.Context) {
	if m.phase == serving {
		return // the master has accepted several greetings, and each was saved
	}
	m.phase = serving
	m.masterSeenAt = ctx.Now() // the master's silence counts from now
	ctx.Send(ctx.Runtime().Local(messages.NodePath), &messages.Admitted{})
}

// onGreetReply handles the reply of another member actor or of the master, in any phase.
func (m *Member) onGreetReply(ctx *runtime.Context, reply *messages.GreetReply) {
	if reply.Header.GetRequest() == addressRequest {
		// This greeting only asked whether another cluster expects a node at this address (address.go).
		m.onCallerRoster(ctx, reply)
		return
	}
	if !m.isForThisProcess(reply.Boot) {
		return
	}
	if err := reply.Error.Err("join"); err != nil {
		m.onRefusal(ctx, reply, err)
		return
	}
	// Nothing in a reply from a higher cluster generation is used before that generation is recorded in node.yaml. A
	// node that has not joined yet is the exception: it records the generation together with the cluster (saveCluster).
	sameCluster := reply.ClusterId == string(m.cfg.Identity().ClusterID)
	if sameCluster && m.adoptIfNewer(ctx, reply.Generation, reply.Fork) {
		return
	}

	m.recordReply(ctx, reply)

	// Only the master sets Accepted, once the node's row is in the log.
	admitted := reply.Accepted && reply.ClusterId != ""
	switch {
	case admitted && m.phase != serving && m.cfg.Identity().ClusterID == "":
		m.saveCluster(ctx, reply)
	case m.phase == joining && reply.Master != "":
		// Other nodes cannot admit this one, but they say who can.
		ctx.Request(ctx.Runtime().Peer(model.NodeID(reply.Master), messages.MembershipPath), m.newGreeting(ctx))
	}
}

// recordReply stores what a reply says about its sender, the other nodes and the master.
func (m *Member) recordReply(ctx *runtime.Context, reply *messages.GreetReply) {
	sender := m.recordPeer(ctx, reply.Node, reply.Address, reply.Incarnation, unknownRaftID)
	if sender != nil && reply.Incarnation == sender.incarnation {
		sender.lastSeen = ctx.Now() // a late reply of an earlier process says nothing about the present one
	}
	m.recordPeers(ctx, reply.Peers)
	m.onRosterReply(ctx, reply)
	m.followMasterHint(ctx, reply) // after recordPeers, which may supply the master's address

	if m.firstReplyAt.IsZero() {
		m.firstReplyAt = ctx.Now()
	}
	m.answered[reply.Address] = true
	m.recordClusterNodes(reply)
}

// isForThisProcess reports whether a reply has the boot id of this process. An earlier start of this node, or another
// node, may have had the same address. A late refusal of that process must not halt this one.
func (m *Member) isForThisProcess(boot uint64) bool { return boot == m.cfg.Boot }

// fromOtherCluster reports whether this node and the sender of a reply belong to two different clusters.
func (m *Member) fromOtherCluster(reply *messages.GreetReply) bool {
	ownCluster := string(m.cfg.Identity().ClusterID)
	return ownCluster != "" && reply.ClusterId != "" && reply.ClusterId != ownCluster
}

// onRefusal handles a refused greeting. It halts the node if another attempt cannot succeed. The special cases come
// first, because they have the same error codes as the permanent refusals at the end.
func (m *Member) onRefusal(ctx *runtime.Context, reply *messages.GreetReply, refusal error) {
	// Another cluster has no say over this node. Addresses are given to other machines, and --join can be out of date.
	if m.fromOtherCluster(reply) {
		if !m.answered[reply.Address] {
			ctx.Log().Warn("a node of another cluster is at an address where one of this cluster was expected; "+
				"it is ignored. Correct --join if it names that address",
				"address", reply.Address, "its_cluster", reply.ClusterId, "cluster", m.cfg.Identity().ClusterID)
		}
		m.answered[reply.Address] = true // ends the wait for this contact, and the warning is not repeated
		return
	}

	// A node whose disk was restored from an older state starts again, with an incarnation that the cluster accepts.
	if m.restartIfRestored(ctx, refusal) {
		return
	}
	// A master that has just started may not have installed its licence yet. The next round of greetings tries again.
	if m.awaitsLicense(ctx, refusal) {
		return
	}
	// The cluster knows another process of this node, at another address and with at least this incarnation. So this
	// directory is a copy or an old backup. That is recorded before the halt. Otherwise repeated starts would raise the
	// incarnation until the copy looks newer.
	knownIncarnation, _ := strconv.ParseUint(reply.Error.GetDetails()[health.StartedTimes], 10, 64) // 0 if absent
	if knownIncarnation > 0 {
		m.noteStale(ctx, knownIncarnation, refusal)
		return
	}

	switch model.CodeOf(refusal) {
	case model.CodeConflict, model.CodeInvalidArgument, model.CodeStaleEpoch, model.CodeLicenseDenied:
		// For example, the node was removed, its id is in use, or the licence allows no further node. explainReturn
		// only rewords the advice for a node that has taken its id from its disks.
		ctx.Runtime().Halt(m.explainReturn(reply, refusal))
	default:
		ctx.Log().Warn("this node is not admitted yet", "by", reply.Node, "error", refusal)
	}
}

// followMasterHint handles another node's statement of who the master is.
func (m *Member) followMasterHint(ctx *runtime.Context, reply *messages.GreetReply) {
	hintEpoch := model.Epoch{Generation: reply.EpochGeneration, Term: reply.EpochTerm}
	outdated := hintEpoch.Less(m.epoch())
	alreadyAnnounced := m.master.GetReady() && hintEpoch == m.epoch()
	if reply.Master == "" || outdated || alreadyAnnounced {
		return
	}

	if m.phase == serving {
		// The other actors need the master's own announcement, which has the cluster's state. A hint does not even show
		// that this master still runs.
		ctx.Request(ctx.Runtime().Peer(model.NodeID(reply.Master), messages.CoordinatorPath), m.masterQuery())
		return
	}

	// Until the node serves, the hint takes the place of an announcement. It says where to send greetings and the first
	// heartbeat. It is not marked Ready, so no gateway sends requests because of it.
	address := ""
	if master := m.peers[reply.Master]; master != nil {
		address = master.address
	}
	ctx.Runtime().SetMaster(model.NodeID(reply.Master))
	m.master = &messages.MasterReady{
		Node: reply.Master, Address: address, EpochGeneration: reply.EpochGeneration, EpochTerm: reply.EpochTerm,
	}
}

// clusterSaved is the result of recording in the data directory which cluster this node has joined or created.
type clusterSaved struct {
	cluster string
	err     error
}

// saveCluster records the cluster that has admitted this node in node.yaml. The node serves only afterwards: after a
// crash, it must not have data of a cluster and still be free to join another one.
func (m *Member) saveCluster(ctx *runtime.Context, reply *messages.GreetReply) {
	update := m.cfg.UpdateNode
	addresses := m.peerAddresses()
	ctx.Offload(func() any {
		err := update(func(n *datadir.NodeFile) {
			if n.ClusterID != "" {
				return // several accepted greetings can be saved concurrently, and the first one counts
			}
			n.ClusterID = model.ClusterID(reply.ClusterId)
			n.Peers = addresses
			n.Generation = max(n.Generation, reply.Generation)
			n.Fork = reply.Fork
		})
		return &clusterSaved{cluster: reply.ClusterId, err: err}
	})
}

func (m *Member) onClusterSaved(ctx *runtime.Context, saved *clusterSaved) {
	if saved.err != nil {
		ctx.Runtime().Halt(saved.err)
		return
	}
	ctx.Log().Info("joined the cluster", "cluster", saved.cluster)
	m.startServing(ctx)
}

// peerAddresses returns the addresses that the next start should greet. Their order is stable, so that node.yaml is
// rewritten only if one of them changes.
func (m *Member) peerAddresses() []string {
	var addresses []string
	for _, node := range m.someNodes(datadir.MaxPeerHints) {
		if p := m.peers[node]; p != nil && p.address != "" {
			addresses = append(addresses, p.address)
		}
	}
	return addresses
}

// identityCheck is a greeting whose reply waits until the known address of its node has said which process runs there.
type identityCheck struct {
	from  *actor.PID
	greet *messages.Greet
}

// identityCheckDue is the timer message that ends an identityCheck without an answer.
type identityCheckDue struct{ request uint64 }

// identityCheckTimeout limits the wait for the known address.
const identityCheckTimeout = 200 * time.Millisecond

// onGreet answers the greeting of another node. If the process may be a copy or have a restored disk, it first asks the
// node's known address which process runs there. onIAmHere or onIdentityCheckDue then continues.
func (m *Member) onGreet(ctx *runtime.Context, greet *messages.Greet) {
	if err := m.checkGreeting(ctx, greet); err != nil {
		ctx.Reply(m.greetReply(ctx, greet, err))
		return
	}
	verdict := m.checkClaim(greet)
	if verdict != health.Probe && verdict != health.Confirm {
		m.acceptPeer(ctx, ctx.Sender(), greet)
		return
	}

	request := ctx.Rand() | 1 // random, so that onIAmHere does not take the answer to a probe for this one
	m.identityChecks[request] = &identityCheck{from: ctx.Sender(), greet: greet}
	knownAddress := m.peers[greet.Node].address
	ctx.Request(ctx.Runtime().PeerAt(knownAddress, messages.MemberPath),
		&messages.AreYouThere{Header: &messages.Header{Request: request}})
	ctx.After(identityCheckTimeout, identityCheckDue{request})
}

// checkClaim compares the process that greets with the one that is known under its node id. The process is "outdated"
// if it has a lower incarnation, or the same one with another boot id. The verdicts are:
//
//   - Accept: the node is unknown, or the process is the known one, or its successor at the same address.
//   - Probe: a process that is not outdated has another address. The node has moved, or its directory was copied.
//   - Confirm: an outdated process has the known address. Its disk was restored, or the greeting was delayed.
//   - Refuse: an outdated process has another address.
func (m *Member) checkClaim(greet *messages.Greet) health.Verdict {
	known := m.peers[greet.Node]
	if known == nil {
		return health.Accept
	}
	return health.CheckClaim(known.claim(), claimOf(greet))
}

// checkGreeting returns the refusal of a greeting that needs no identity check to be refused, or nil.
func (m *Member) checkGreeting(ctx *runtime.Context, greet *messages.Greet) error {
	const op = "join"
	ownCluster := string(m.cfg.Identity().ClusterID)
	switch {
	case greet.Node == "" || greet.Address == "":
		return model.Errorf(model.CodeInvalidArgument, op, "a node must send its id and its address")
	case greet.Node == string(ctx.Runtime().Node()) && greet.Boot != m.cfg.Boot:
		// With the same boot id, this process has only reached itself under another address.
		return idInUseError(greet.Node, ctx.Runtime().Address())
	case greet.ClusterId != "" && ownCluster != "" && greet.ClusterId != ownCluster:
		return model.Errorf(model.CodeConflict, op, "%s belongs to cluster %s, and %s to cluster %s; "+
			"a node cannot change clusters, start it with an empty data directory",
			greet.Node, greet.ClusterId, ctx.Runtime().Node(), ownCluster)
	case m.checkClaim(greet) == health.Refuse:
		knownIncarnation := m.peers[greet.Node].incarnation
		refusal := model.Errorf(model.CodeConflict, op,
			"%s was started %d times already, this directory only %d times: it is a copy or an old backup. "+
				"If no other copy of it is in use, 'tiercel recover --worker --discard-log --data-dir DIR --yes' "+
				"lets it come back with its volumes; otherwise start with an empty directory",
			greet.Node, knownIncarnation, greet.Incarnation)
		return refusal.With(health.StartedTimes, strconv.FormatUint(knownIncarnation, 10)) // see onRefusal
	}
	return nil
}

// idInUseError returns the refusal of a process whose node id belongs to another running process, at address.
func idInUseError(node, address string) error {
	return model.Errorf(model.CodeConflict, "join",
		"the node id %s is in use at %s: the data directory was copied; start with an empty one", node, address)
}

// acceptPeer records the process that has greeted, and replies to it. That does not admit a new node to the cluster.
func (m *Member) acceptPeer(ctx *runtime.Context, replyTo *actor.PID, greet *messages.Greet) {
	// The checks are repeated, because a newer process of that node may have greeted during the identity check.
	if err := m.checkGreeting(ctx, greet); err != nil {
		ctx.Send(replyTo, m.greetReply(ctx, greet, err))
		return
	}
	if m.checkClaim(greet) == health.Confirm {
		// An outdated process is never accepted. But it has not answered at its address, so there is no proof of a
		// restored disk either. If it still runs, it greets again.
		return
	}

	// If the greeting node has obeyed a later term than the one in which this node leads, it would ignore this master.
	m.reportTerm(ctx, model.Epoch{Generation: greet.Header.GetEpochGeneration(), Term: greet.Header.GetEpochTerm()})
	if p := m.recordPeer(ctx, greet.Node, greet.Address, greet.Incarnation, greet.RaftId); p != nil {
		p.boot = greet.Boot
		p.lastSeen = ctx.Now()
	}
	ctx.Send(replyTo, m.greetReply(ctx, greet, nil))
}

// greetReply returns the reply to a greeting. refusal is nil if the greeting is accepted. A refusal has the roster,
// too: from it, a node of another cluster learns whether this cluster expects a node at its address.
func (m *Member) greetReply(ctx *runtime.Context, greet *messages.Greet, refusal error) *messages.GreetReply {
	identity := m.cfg.Identity()
	reply := &messages.GreetReply{
		Header: messages.ReplyHeader(greet.Header), Error: messages.FromError(refusal), Boot: greet.Boot,
		ClusterId: string(identity.ClusterID), Generation: identity.Generation, Fork: identity.Fork,
		Node: string(ctx.Runtime().Node()), Address: ctx.Runtime().Address(), Incarnation: ctx.Runtime().Incarnation(),
		Master: m.master.GetNode(), EpochGeneration: m.master.GetEpochGeneration(), EpochTerm: m.master.GetEpochTerm(),
	}
	reply.Peers, reply.Roster = m.rosterPage(ctx, greet)
	return reply
}

// onAreYouThere says which process runs at this address, for an identity check or a probe of the network.
func (m *Member) onAreYouThere(ctx *runtime.Context, question *messages.AreYouThere) {
	ctx.Reply(&messages.IAmHere{
		Header: messages.ReplyHeader(question.Header), Node: string(ctx.Runtime().Node()),
		Incarnation: ctx.Runtime().Incarnation(), Boot: m.cfg.Boot,
	})
}

// onIAmHere ends an identity check. An answer that belongs to none is taken for that of a probe (probe.go).
func (m *Member) onIAmHere(ctx *runtime.Context, answer *messages.IAmHere) {
	request := answer.Header.GetRequest()
	check := m.identityChecks[request]
	if check == nil {
		m.onProbeReply(ctx, answer)
		return
	}
	delete(m.identityChecks, request)

	greet := check.greet
	sameNode := answer.Node == greet.Node
	switch {
	case sameNode && answer.Boot != greet.Boot:
		// Two processes have the same node id. The one at the known address keeps it.
		ctx.Send(check.from, m.greetReply(ctx, greet, idInUseError(greet.Node, m.peers[greet.Node].address)))
	case sameNode && m.checkClaim(greet) == health.Confirm:
		// The outdated process itself runs at the known address, so it is no copy: its disk was restored.
		refusal := health.RestoredDisk(greet.Node, m.peers[greet.Node].claim(), claimOf(greet))
		ctx.Send(check.from, m.greetReply(ctx, greet, refusal))
	default:
		// Another node has the known address now, or the process that greets can be reached at both addresses.
		m.acceptPeer(ctx, check.from, greet)
	}
}

// onIdentityCheckDue ends an identity check that got no answer. The known process then counts as gone.
func (m *Member) onIdentityCheckDue(ctx *runtime.Context, due identityCheckDue) {
	if check := m.identityChecks[due.request]; check != nil {
		delete(m.identityChecks, due.request)
		m.acceptPeer(ctx, check.from, check.greet)
	}
}
