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

// peersSaved is the outcome of writing the peers' addresses to node.yaml.
type peersSaved struct {
	addresses []string
	err       error
}

// maxSilentIntervals is how many intervals without an announcement pass before the node looks for another master.
const maxSilentIntervals = 3

// serve runs at every tick after the node was admitted.
func (m *Member) serve(ctx *runtime.Context) {
	now := ctx.Now()
	if m.masterSilent(ctx) {
		if m.master.GetReady() {
			ctx.Send(ctx.Runtime().Local(messages.GatewayPath), &messages.MasterReady{
				EpochTerm: m.master.EpochTerm, Reason: cmp.Or(m.noMasterReason, "the master is silent"),
			})
		}
		m.findMaster(ctx)
	}
	m.checkAddress(ctx)
	if len(m.peers) > 0 && m.probing.due.Sub(now) < m.tickEvery()/2 { // the tick nearest to the due time
		m.probe(ctx)
	}
	if !now.Before(m.beatAt) {
		m.beat(ctx)
	}
	if addresses := m.addresses(); !m.saving && len(addresses) > 0 && !slices.Equal(addresses, m.savedPeers) {
		m.saving = true
		update := m.cfg.UpdateNode
		ctx.Offload(func() any {
			return &peersSaved{addresses: addresses, err: update(func(n *datadir.NodeFile) { n.Peers = addresses })}
		})
	}
}

// masterSilent reports whether the last announcement of a master is too long ago.
func (m *Member) masterSilent(ctx *runtime.Context) bool {
	return ctx.Now().Sub(m.masterSeenAt) >= maxSilentIntervals*m.cfg.MasterInterval
}

func (m *Member) onSaved(ctx *runtime.Context, s *peersSaved) {
	m.saving = false
	if s.err != nil {
		ctx.Log().Warn("cannot write the addresses of peers to node.yaml; will try again", "error", s.err)
		return
	}
	m.savedPeers = s.addresses
}

// findMaster asks a few nodes, others each time, who the master is.
func (m *Member) findMaster(ctx *runtime.Context) {
	m.reportTerm(ctx, m.epoch())
	ctx.Request(ctx.Runtime().Local(messages.CoordinatorPath), m.masterQuery())
	nodes := slices.Sorted(maps.Keys(m.peers))
	for range min(3, len(nodes)) {
		node := nodes[m.nextPeer%len(nodes)]
		m.nextPeer++
		// By now another node may have that address: its reply says which.
		ctx.Request(ctx.Runtime().PeerAt(m.peers[node].address, messages.MemberPath), m.greet(ctx))
		ctx.Request(ctx.Runtime().Peer(model.NodeID(node), messages.CoordinatorPath), m.masterQuery())
	}
	m.greetSilent(ctx)
}

// reportTerm tells this node's log that a master of this epoch exists. If this node itself leads in an earlier term,
// the nodes that know the later term ignore it (raftlog onMasterTerm).
func (m *Member) reportTerm(ctx *runtime.Context, epoch model.Epoch) {
	if epoch.Generation == m.cfg.Identity().Generation {
		ctx.Send(ctx.Runtime().Local(messages.LogPath), &messages.MasterTerm{Term: epoch.Term})
	}
}

// greetsPerTick is how many addresses of --join are greeted each tick while no master is heard.
const greetsPerTick = 3

// greetSilent greets, in turn, the addresses at which no node of this cluster was heard lately: those of --join first,
// then remembered ones. An earlier greeting or its reply may have been lost, nodes may have moved, and a
// name in --join may have another address now.
func (m *Member) greetSilent(ctx *runtime.Context) {
	lately := make(map[string]bool)
	for _, p := range m.peers {
		if !p.lastSeen.IsZero() && ctx.Now().Sub(p.lastSeen) < maxSilentIntervals*m.cfg.MasterInterval {
			lately[p.address] = true
		}
	}
	own := ctx.Runtime().Address()
	unheard := func(addresses []string) []string {
		return slices.DeleteFunc(slices.Clone(addresses), func(address string) bool {
			return address == own || lately[address]
		})
	}
	join, others := unheard(m.cfg.Join), unheard(m.greeted)
	for i := range min(greetsPerTick, len(join)) {
		m.greetAt(ctx, join[(m.greetRounds*greetsPerTick+i)%len(join)])
	}
	if len(others) > 0 {
		m.greetAt(ctx, others[m.greetRounds%len(others)])
	}
	m.greetRounds++
}

// The heartbeat intervals that a master may ask for.
const (
	minBeatEvery = 10 * time.Millisecond
	maxBeatEvery = 10 * time.Minute
)

// beatEvery returns the time between two heartbeats: the master's setting if it is known, because the master counts
// missing heartbeats by its own setting.
func (m *Member) beatEvery() time.Duration {
	return cmp.Or(m.requestedInterval, m.cfg.HeartbeatInterval)
}

// keepInterval adopts the heartbeat interval of the master.
func (m *Member) keepInterval(ctx *runtime.Context, askedInterval time.Duration) {
	if askedInterval < minBeatEvery || askedInterval > maxBeatEvery || askedInterval == m.beatEvery() {
		return
	}
	if askedInterval != m.cfg.HeartbeatInterval {
		ctx.Log().Warn("the master has a different heartbeat_interval; this node follows the master. "+
			"Set the same value on all nodes",
			"master", askedInterval, "own", m.cfg.HeartbeatInterval)
	}
	m.requestedInterval = askedInterval
	if next := ctx.Now().Add(askedInterval); next.Before(m.beatAt) {
		m.beatAt = next
	}
}

// beat sends one heartbeat.
func (m *Member) beat(ctx *runtime.Context) {
	now := ctx.Now()
	m.beatAt = now.Add(m.beatEvery())
	if m.master == nil {
		return
	}
	m.beats++
	id := m.cfg.Identity()
	beat := &messages.Heartbeat{
		Header: &messages.Header{}, Node: string(ctx.Runtime().Node()), Incarnation: ctx.Runtime().Incarnation(),
		Boot:    m.cfg.Boot,
		Address: ctx.Runtime().Address(), Worker: m.worker(ctx, &id), Sequence: m.beats,
		ClusterId: string(id.ClusterID), ClockUnixMs: ctx.WallClock().UnixMilli(),
		Capacity: m.report.GetDataDir(), Disks: m.report.GetDisks(),
	}
	for _, node := range slices.Sorted(maps.Keys(m.peers)) {
		if p := m.peers[node]; p.latency > 0 && len(beat.Latency) < 64 {
			beat.Latency = append(beat.Latency, &messages.PeerLatency{Node: node, Micros: p.latency.Microseconds()})
		}
	}
	ctx.Request(ctx.Runtime().Master(messages.MembershipPath), beat)
}

// onMasterReady stores a master's announcement unless a newer one is known. An empty message is a request from this
// node's gateway for the newest announcement.
func (m *Member) onMasterReady(ctx *runtime.Context, r *messages.MasterReady) {
	if r.Node == "" && r.Reason == "" {
		if m.master != nil && m.phase == serving {
			ctx.Reply(m.master)
		}
		return
	}
	if r.Node == "" { // from this node's log: there is no leader
		m.noMasterReason = r.Reason
		ctx.Send(ctx.Runtime().Local(messages.GatewayPath), r)
		return
	}
	if own := string(m.cfg.Identity().ClusterID); own != "" && clusterOf(r) != "" && clusterOf(r) != own {
		return // from another cluster, one of whose nodes had this address before
	}
	epoch := model.Epoch{Generation: r.EpochGeneration, Term: r.EpochTerm}
	if epoch.Less(m.epoch()) ||
		clusterOf(r) == string(m.cfg.Identity().ClusterID) && m.newer(ctx, r.EpochGeneration, r.Cluster.GetFork()) {
		return
	}
	m.clusterVersion = max(m.clusterVersion, r.Cluster.GetClusterVersion())
	if !m.followVersion(ctx, r.Cluster.GetClusterVersion()) {
		return
	}
	fresh := m.master == nil || m.epoch().Less(epoch) || m.master.Node != r.Node
	if old := m.master.GetNetwork(); fresh && r.Node == string(ctx.Runtime().Node()) && len(old.GetSlowLinks()) > 0 {
		ctx.Send(ctx.Runtime().Local(messages.PlacementPath), old) // so that the new master avoids them, too
	}
	m.master, m.masterSeenAt, m.noMasterReason = r, ctx.Now(), ""
	ctx.Runtime().SetMaster(model.NodeID(r.Node))
	if r.Address != "" {
		m.recordPeer(ctx, r.Node, r.Address, r.Incarnation, 0)
	}
	m.learn(ctx, r)
	m.passSettings(ctx, r.Cluster)
	// Orders also tell the worker where to report. But the first one may precede the start of the disk's actor, and a
	// data directory without volumes gets no further ones.
	if fresh || m.cfg.MetadataOnly {
		ctx.Send(ctx.Runtime().Local(messages.WorkerPath), r)
	}
	ctx.Send(ctx.Runtime().Local(messages.GatewayPath), r)
	if fresh && m.phase == serving {
		m.beat(ctx)
	}
}

// onHeartbeatAck applies the master's peers, the heartbeat interval and the ranks of candidates. It ends the process if
// the node's identity is in use elsewhere.
func (m *Member) onHeartbeatAck(ctx *runtime.Context, a *messages.HeartbeatAck) {
	if !m.forUs(a.Boot) {
		return
	}
	if err := a.Error.Err("heartbeat"); err != nil {
		if code := model.CodeOf(err); code == model.CodeConflict && !m.restored(ctx, err) {
			ctx.Runtime().Halt(err)
		}
		return
	}
	m.recordPeers(ctx, a.Peers)
	if len(a.Disks) > 0 {
		ctx.Send(ctx.Runtime().Local(messages.WorkerPath), &messages.DisksChanged{Disks: a.Disks})
	}
	m.keepInterval(ctx, time.Duration(a.IntervalMs)*time.Millisecond)
	// Before cluster version 31, the catalog rejects a new Raft id without a restart.
	if a.WithoutLogAt != 0 && m.cfg.Identity().HeldLog && m.clusterVersion >= model.Version02 {
		ctx.Send(ctx.Runtime().Local(messages.LogPath), a)
	}
	if len(a.Candidates) > 0 {
		ctx.Send(ctx.Runtime().Local(messages.LogPath), &messages.CandidateRanks{
			Candidates: a.Candidates, EpochGeneration: a.EpochGeneration, EpochTerm: a.EpochTerm,
		})
	}
}
