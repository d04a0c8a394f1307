package member

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
)

// This file is the phase serving: it follows the master's announcements, searches for a master when they stop, and
// sends the worker's heartbeats.

const (
	// maxSilentIntervals is the number of missed announcements after which the node searches for another master.
	maxSilentIntervals = 3
	// greetsPerTick limits how many peers, and how many addresses of --join, one step of such a search greets.
	greetsPerTick = 3
	// maxReportedLatencies limits the peers whose latency one heartbeat reports.
	maxReportedLatencies = 64
)

// The range of heartbeat intervals that this node accepts from a master.
const (
	minHeartbeatInterval = 10 * time.Millisecond
	maxHeartbeatInterval = 10 * time.Minute
)

// serve runs at every tick after the node was admitted.
func (m *Member) serve(ctx *runtime.Context) {
	now := ctx.Now()
	if now.Sub(m.masterSeenAt) >= m.silenceLimit() {
		m.tellGatewayOfSilence(ctx)
		m.findMaster(ctx)
	}
	m.checkAddress(ctx) // finds out whether another cluster expects one of its nodes here (address.go)

	// Probes measure the latency to peers (probe.go). A round starts at the tick that is nearest to its due time, so it
	// may be up to half a tick early.
	probeIsDue := m.probing.due.Sub(now) < m.tickEvery()/2
	if probeIsDue && len(m.peers) > 0 {
		m.probe(ctx)
	}
	if !now.Before(m.heartbeatDue) {
		m.sendHeartbeat(ctx)
	}
	m.savePeers(ctx)
}

// silenceLimit returns the time after which a master or a peer that has not been heard counts as silent.
func (m *Member) silenceLimit() time.Duration { return maxSilentIntervals * m.cfg.MasterInterval }

// tellGatewayOfSilence withdraws the announcement of a master that was ready, and tells the gateway why. The member
// itself keeps the announcement: its epoch rejects older masters, and heartbeats continue to go to that master.
func (m *Member) tellGatewayOfSilence(ctx *runtime.Context) {
	if !m.master.GetReady() {
		return
	}
	// The local log may know more, for example which voters are missing.
	reason := cmp.Or(m.noMasterReason, "the master is silent")
	ctx.Send(ctx.Runtime().Local(messages.GatewayPath),
		&messages.MasterReady{EpochTerm: m.master.EpochTerm, Reason: reason})
}

// peersSaved is the result of writing the addresses of peers to node.yaml.
type peersSaved struct {
	addresses []string
	err       error
}

// savePeers writes the addresses of some peers to node.yaml if they have changed, so that the next start finds the
// cluster even if --join is out of date. Only one write is in flight, because offloaded work may run in any order.
func (m *Member) savePeers(ctx *runtime.Context) {
	addresses := m.peerAddresses()
	if len(addresses) == 0 {
		return // no peer is known yet, and the addresses from before the start must not be erased
	}
	if m.savingPeers || slices.Equal(addresses, m.savedPeers) {
		return
	}
	m.savingPeers = true
	update := m.cfg.UpdateNode
	ctx.Offload(func() any {
		return &peersSaved{addresses: addresses, err: update(func(n *datadir.NodeFile) { n.Peers = addresses })}
	})
}

func (m *Member) onPeersSaved(ctx *runtime.Context, saved *peersSaved) {
	m.savingPeers = false
	if saved.err != nil {
		ctx.Log().Warn("cannot write the addresses of peers to node.yaml; will try again", "error", saved.err)
		return
	}
	m.savedPeers = saved.addresses
}

// findMaster is one step of the search for a master. It asks this node and a few peers, which change with each call.
// A coordinator exists only on the master's node, and answers with its announcement.
func (m *Member) findMaster(ctx *runtime.Context) {
	// The silence may be this node's own doing: its log may lead in an earlier term, whose announcements it ignores.
	m.reportTerm(ctx, m.epoch())
	ctx.Request(ctx.Runtime().Local(messages.CoordinatorPath), m.masterQuery())

	nodes := slices.Sorted(maps.Keys(m.peers))
	for range min(greetsPerTick, len(nodes)) {
		node := nodes[m.nextPeer%len(nodes)]
		m.nextPeer++
		// The reply to the greeting has a hint at the master. The greeting goes to the address and not to the node id:
		// if the nodes have moved, another one may be there now, and its reply says which.
		ctx.Request(ctx.Runtime().PeerAt(m.peers[node].address, messages.MemberPath), m.newGreeting(ctx))
		ctx.Request(ctx.Runtime().Peer(model.NodeID(node), messages.CoordinatorPath), m.masterQuery())
	}
	m.greetSilent(ctx)
}

// reportTerm tells the local log that a master of this epoch has existed.
//
// If the disks of all voters were restored from an older state, they can elect a leader in a term that is lower than
// one which other nodes have obeyed. Those nodes would ignore that master forever. A leader that learns of the higher
// term therefore starts another election.
func (m *Member) reportTerm(ctx *runtime.Context, epoch model.Epoch) {
	if epoch.Generation == m.cfg.Identity().Generation { // terms of different cluster generations are not comparable
		ctx.Send(ctx.Runtime().Local(messages.LogPath), &messages.MasterTerm{Term: epoch.Term})
	}
}

// greetSilent greets some of the addresses at which no peer was heard recently: a few of --join, and one of all
// contacts, which include the addresses from node.yaml. Successive calls go through both lists. An earlier greeting or
// its reply may have been lost, a node may have started there since, and a name may resolve to another address now.
func (m *Member) greetSilent(ctx *runtime.Context) {
	recentlyHeard := make(map[string]bool) // by address
	for _, p := range m.peers {
		if !p.lastSeen.IsZero() && ctx.Now().Sub(p.lastSeen) < m.silenceLimit() {
			recentlyHeard[p.address] = true
		}
	}
	ownAddress := ctx.Runtime().Address()
	silentOf := func(addresses []string) []string {
		return slices.DeleteFunc(slices.Clone(addresses), func(address string) bool {
			return address == ownAddress || recentlyHeard[address]
		})
	}
	silentJoin := silentOf(m.cfg.Join)
	silentContacts := silentOf(m.contacts)

	offset := m.greetRounds * greetsPerTick
	for i := range min(greetsPerTick, len(silentJoin)) {
		m.greetAt(ctx, silentJoin[(offset+i)%len(silentJoin)])
	}
	if len(silentContacts) > 0 {
		m.greetAt(ctx, silentContacts[m.greetRounds%len(silentContacts)])
	}
	m.greetRounds++
}

// heartbeatInterval returns the time between two heartbeats. The master's setting overrides this node's, because the
// master counts missed heartbeats by its own.
func (m *Member) heartbeatInterval() time.Duration {
	return cmp.Or(m.requestedInterval, m.cfg.HeartbeatInterval)
}

// adoptHeartbeatInterval follows the master's heartbeat interval, if that is plausible.
func (m *Member) adoptHeartbeatInterval(ctx *runtime.Context, requested time.Duration) {
	if requested < minHeartbeatInterval || requested > maxHeartbeatInterval || requested == m.heartbeatInterval() {
		return
	}
	if requested != m.cfg.HeartbeatInterval {
		ctx.Log().Warn("the master has a different heartbeat_interval; this node follows the master. "+
			"Set the same value on all nodes",
			"master", requested, "own", m.cfg.HeartbeatInterval)
	}
	m.requestedInterval = requested

	// The next heartbeat was planned with the old interval. If that was longer, the master would count missed ones.
	if next := ctx.Now().Add(requested); next.Before(m.heartbeatDue) {
		m.heartbeatDue = next
	}
}

// sendHeartbeat sends a heartbeat to the newest known master, and plans the next one. That master may be silent, or
// known only from a peer's hint: a heartbeat also registers this node's address, which the master needs to reach it.
func (m *Member) sendHeartbeat(ctx *runtime.Context) {
	m.heartbeatDue = ctx.Now().Add(m.heartbeatInterval())
	if m.master == nil {
		return // the first announcement triggers a heartbeat
	}

	m.heartbeatsSent++
	identity := m.cfg.Identity()
	heartbeat := &messages.Heartbeat{
		Header:      &messages.Header{},
		Sequence:    m.heartbeatsSent,
		ClusterId:   string(identity.ClusterID),
		Node:        string(ctx.Runtime().Node()),
		Incarnation: ctx.Runtime().Incarnation(),
		Boot:        m.cfg.Boot,
		Address:     ctx.Runtime().Address(),
		Worker:      m.workerRow(ctx, &identity),
		ClockUnixMs: ctx.WallClock().UnixMilli(),
		Capacity:    m.report.GetDataDir(), // from the newest report of the local worker
		Disks:       m.report.GetDisks(),
		Latency:     m.latencies(),
		HoldsLog:    identity.HeldLog,
	}
	ctx.Request(ctx.Runtime().Master(messages.MembershipPath), heartbeat)
}

// onMasterReady handles the three meanings of a MasterReady.
func (m *Member) onMasterReady(ctx *runtime.Context, msg *messages.MasterReady) {
	switch {
	case msg.Node != "": // a master announces itself
		if m.acceptsAnnouncement(ctx, msg) {
			m.followAnnouncement(ctx, msg)
		}
	case msg.Reason != "": // the local log says why there is no master
		m.noMasterReason = msg.Reason
		ctx.Send(ctx.Runtime().Local(messages.GatewayPath), msg)
	default: // a local actor, such as a gateway that has just started, asks for the newest announcement
		if m.master != nil && m.phase == serving {
			ctx.Reply(m.master)
		}
	}
}

// acceptsAnnouncement reports whether this node can follow an announcement. It also starts to record a higher cluster
// generation or cluster version in the data directory, and either of them can halt the node.
func (m *Member) acceptsAnnouncement(ctx *runtime.Context, announcement *messages.MasterReady) bool {
	ownCluster := string(m.cfg.Identity().ClusterID) // "" until this node has joined
	theirCluster := clusterOf(announcement)          // "" until that master has read the cluster's row
	if ownCluster != "" && theirCluster != "" && theirCluster != ownCluster {
		return false // a node of that cluster had this address before
	}
	if epochOf(announcement).Less(m.epoch()) {
		return false // that master was deposed
	}

	// The cluster generation must be durable before this node obeys its master. Announcements are repeated, so a later
	// one is accepted. A node with a log of the older generation halts instead, because that log may have diverged.
	if theirCluster == ownCluster && m.adoptIfNewer(ctx, announcement.EpochGeneration, announcement.Cluster.GetFork()) {
		return false
	}

	version := announcement.Cluster.GetClusterVersion()
	m.clusterVersion = max(m.clusterVersion, version)
	return m.followVersion(ctx, version) // false if this program is too old for the cluster
}

func epochOf(announcement *messages.MasterReady) model.Epoch {
	return model.Epoch{Generation: announcement.EpochGeneration, Term: announcement.EpochTerm}
}

// followAnnouncement stores an announcement, and passes it on to the local actors.
func (m *Member) followAnnouncement(ctx *runtime.Context, announcement *messages.MasterReady) {
	newMaster := m.master == nil || m.epoch().Less(epochOf(announcement)) || m.master.Node != announcement.Node

	// The list of slow network links exists only in the master's memory and in its announcements. If this node has just
	// become master, its placement actor inherits the list before the old announcement is replaced.
	becameMaster := newMaster && announcement.Node == string(ctx.Runtime().Node())
	if network := m.master.GetNetwork(); becameMaster && len(network.GetSlowLinks()) > 0 {
		ctx.Send(ctx.Runtime().Local(messages.PlacementPath), network)
	}

	m.master = announcement
	m.masterSeenAt = ctx.Now()
	m.noMasterReason = ""
	ctx.Runtime().SetMaster(model.NodeID(announcement.Node))
	if announcement.Address != "" { // it may be newer than the master's address in the roster
		m.recordPeer(ctx, announcement.Node, announcement.Address, announcement.Incarnation, unknownRaftID)
	}
	m.applyRoster(ctx, announcement)
	m.passSettings(ctx, announcement.Cluster)

	// The worker needs to know where to send its reports. It also learns that from the master's orders for its disks.
	// But the first order may arrive before the disk's actor has started, so it is told when the master changes. A data
	// directory without volumes gets no further orders, so its worker gets every announcement.
	if newMaster || m.cfg.MetadataOnly {
		ctx.Send(ctx.Runtime().Local(messages.WorkerPath), announcement)
	}
	ctx.Send(ctx.Runtime().Local(messages.GatewayPath), announcement)

	// A new master has no heartbeats yet, and the next regular one may be a whole interval away.
	if newMaster && m.phase == serving {
		m.sendHeartbeat(ctx)
	}
}

// onHeartbeatAck handles the master's reply to a heartbeat, and passes its parts to the worker and the log.
func (m *Member) onHeartbeatAck(ctx *runtime.Context, ack *messages.HeartbeatAck) {
	if !m.isForThisProcess(ack.Boot) {
		return
	}
	if err := ack.Error.Err("heartbeat"); err != nil {
		m.onHeartbeatRefused(ctx, err)
		return
	}

	m.recordPeers(ctx, ack.Peers) // a master of this version sends none; addresses come with its announcements

	if len(ack.Disks) > 0 { // the states of this node's disks in the catalog
		ctx.Send(ctx.Runtime().Local(messages.WorkerPath), &messages.DisksChanged{Disks: ack.Disks})
	}
	m.adoptHeartbeatInterval(ctx, time.Duration(ack.IntervalMs)*time.Millisecond)

	// WithoutLogAt is a log index at which this node was neither voter nor learner. If the node has a log nevertheless,
	// it was removed. The log actor cannot find that out from Raft, because a leader sends nothing to a removed node.
	// Unless the notice is outdated, it gives up its log, and the running node takes a new Raft id. Before
	// model.Version02 the catalog rejects a new Raft id without a restart, so the node keeps its log until then.
	removedFromLog := ack.WithoutLogAt != 0 && m.cfg.Identity().HeldLog
	if removedFromLog && m.clusterVersion >= model.Version02 {
		ctx.Send(ctx.Runtime().Local(messages.LogPath), ack)
	}
	if len(ack.Candidates) > 0 { // the order in which the voters campaign if this master fails
		m.probing.voters = ack.Candidates
		ctx.Send(ctx.Runtime().Local(messages.LogPath), &messages.CandidateRanks{
			Candidates: ack.Candidates, EpochGeneration: ack.EpochGeneration, EpochTerm: ack.EpochTerm,
		})
	}
}

// onHeartbeatRefused stops this process after a conflict: the node was removed, belongs to another cluster, or has an
// identity that the master does not accept. After any other error, the next heartbeat is the retry.
func (m *Member) onHeartbeatRefused(ctx *runtime.Context, refusal error) {
	if model.CodeOf(refusal) != model.CodeConflict {
		return
	}
	// A node whose disk was restored from an older state starts again, with an incarnation that the master accepts.
	if m.restartIfRestored(ctx, refusal) {
		return
	}
	ctx.Runtime().Halt(refusal)
}
