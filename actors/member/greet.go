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

// clusterSaved is the outcome of saveCluster.
type clusterSaved struct {
	cluster string
	err     error
}

func (m *Member) onStarted(ctx *runtime.Context) {
	id := m.cfg.Identity()
	m.began, m.savedPeers = ctx.Now(), id.Peers
	m.probing.since = ctx.Now()
	own := ctx.Runtime().Address()
	for _, address := range slices.Concat(m.cfg.Join, id.Peers) {
		if address != "" && address != own && !slices.Contains(m.greeted, address) {
			m.greeted = append(m.greeted, address)
		}
	}
	switch {
	case id.StaleAt != 0:
		ctx.Runtime().Halt(stale(&id))
		return
	case id.SupersededBy != 0:
		ctx.Runtime().Halt(id.SupersededError())
		return
	case id.RefusedAddress != "" && id.RefusedAddress == own:
		ctx.Runtime().Halt(foundedByMistake("another cluster expected one of its nodes at this address, " + own))
		return
	case id.ClusterID == "" && len(m.greeted) == 0 && len(m.cfg.Join) == 0:
		ctx.Runtime().Halt(model.Errorf(model.CodeInvalidArgument, "join",
			"this node must join a cluster and knows no node of it; name one with --join"))
		return
	}
	ctx.After(m.tickEvery(), tick{})
	m.greetAll(ctx)
	m.enter(ctx)
}

func (m *Member) greet(ctx *runtime.Context) *messages.Greet {
	id, newest := m.cfg.Identity(), m.epoch()
	if newest.Less(id.HighestEpoch) {
		newest = id.HighestEpoch
	}
	greet := &messages.Greet{
		Header:    &messages.Header{EpochGeneration: newest.Generation, EpochTerm: newest.Term},
		ClusterId: string(id.Cluster()), Node: string(ctx.Runtime().Node()), Incarnation: ctx.Runtime().Incarnation(),
		Address: ctx.Runtime().Address(), RaftId: id.RaftID,
		Generation: id.Generation, Boot: m.cfg.Boot, Worker: m.worker(ctx, &id), Roster: m.rosterSync.known,
	}
	if id.EndsPredecessor {
		greet.Predecessor = string(id.Predecessor)
	}
	return greet
}

// worker returns this worker's row for the catalog.
func (m *Member) worker(ctx *runtime.Context, id *datadir.NodeFile) *messages.WorkerRow {
	w := m.cfg.Worker
	return &messages.WorkerRow{
		Address: ctx.Runtime().Address(), DiskType: w.DiskType, Dc: w.Dc, Rack: w.Rack, Host: w.Host,
		Version: w.Version, Http: w.Http, Name: w.Name, Hostname: w.Hostname, MetadataOnly: m.cfg.MetadataOnly,
		Incarnation: ctx.Runtime().Incarnation(), RaftId: id.RaftID, MaxClusterVersion: m.cfg.MaxClusterVersion,
	}
}

// greetAt greets the node at an address. A DNS name in --join may stand for several nodes.
func (m *Member) greetAt(ctx *runtime.Context, address string) {
	addresses := []string{address}
	if slices.Contains(m.cfg.Join, address) {
		addresses = ctx.Runtime().Resolve(address)
	}
	for _, at := range addresses {
		ctx.Request(ctx.Runtime().PeerAt(at, messages.MemberPath), m.greet(ctx))
	}
}

func (m *Member) greetAll(ctx *runtime.Context) {
	for _, address := range m.greeted {
		m.greetAt(ctx, address)
	}
	if m.phase == joining && m.master.GetAddress() != "" {
		ctx.Request(ctx.Runtime().PeerAt(m.master.Address, messages.MembershipPath), m.greet(ctx))
	}
}

// enter moves on to the next phase when all nodes have answered the greeting, or have had time enough. A node that
// belongs to a cluster starts even if no node answers: the whole cluster may be starting.
func (m *Member) enter(ctx *runtime.Context) {
	now := ctx.Now()
	if m.phase == joining {
		if now.Sub(m.began) >= greetAgain {
			m.began = now
			m.greetAll(ctx)
			m.greetClusterNodes(ctx)
		}
		m.warnWaiting(ctx, now)
		return
	}
	if m.adopting != 0 {
		return
	}
	waited := now.Sub(m.began) >= greetTimeout || !m.first.IsZero() && now.Sub(m.first) >= greetLinger
	if !waited && len(m.answered) < len(m.greeted) || len(m.checks) > 0 {
		return
	}
	if m.cfg.Identity().ClusterID == "" {
		m.phase, m.began = joining, time.Time{}
		return
	}
	m.admitted(ctx)
}

func (m *Member) admitted(ctx *runtime.Context) {
	if m.phase == serving {
		return
	}
	m.phase = serving
	m.masterSeenAt = ctx.Now()
	ctx.Send(ctx.Runtime().Local(messages.NodePath), &messages.Admitted{})
}

// onGreetReply records what another node knows of the cluster. It ends this process if the node may not take part.
func (m *Member) onGreetReply(ctx *runtime.Context, r *messages.GreetReply) {
	if r.Header.GetRequest() == addressRequest {
		m.onCallerRoster(ctx, r)
		return
	}
	if !m.forUs(r.Boot) {
		return
	}
	if err := r.Error.Err("join"); err != nil {
		m.refused(ctx, r, err)
		return
	}
	if r.ClusterId == string(m.cfg.Identity().ClusterID) && m.newer(ctx, r.Generation, r.Fork) {
		return
	}
	if p := m.recordPeer(ctx, r.Node, r.Address, r.Incarnation, 0); p != nil && r.Incarnation == p.incarnation {
		p.lastSeen = ctx.Now()
	}
	m.recordPeers(ctx, r.Peers)
	m.caughtUp(ctx, r)
	m.follow(ctx, r)
	if m.first.IsZero() {
		m.first = ctx.Now()
	}
	m.answered[r.Address] = true
	m.recordClusterNodes(r)
	if m.phase != serving && m.cfg.Identity().ClusterID == "" && r.Accepted && r.ClusterId != "" {
		m.saveCluster(ctx, r)
		return
	}
	if m.phase == joining && r.Master != "" {
		// Only the master admits new nodes.
		ctx.Request(ctx.Runtime().Peer(model.NodeID(r.Master), messages.MembershipPath), m.greet(ctx))
	}
}

// forUs reports whether a reply is meant for this process. Another process may have had its address before: an earlier
// start of this node, or a node that has moved. If that one was refused, this one need not end.
func (m *Member) forUs(boot uint64) bool { return boot == m.cfg.Boot }

// fromOtherCluster reports whether a reply comes from a node of another cluster. That does not keep this node from its
// own cluster: addresses are given to other machines, and the list of --join can be out of date.
func (m *Member) fromOtherCluster(r *messages.GreetReply) bool {
	own := string(m.cfg.Identity().ClusterID)
	return own != "" && r.ClusterId != "" && r.ClusterId != own
}

// refused handles a refusal. It ends the process if trying again cannot help.
func (m *Member) refused(ctx *runtime.Context, r *messages.GreetReply, err error) {
	if m.fromOtherCluster(r) {
		if !m.answered[r.Address] {
			ctx.Log().Warn("a node of another cluster is at an address where one of this cluster was expected; "+
				"it is ignored. Correct --join if it names that address",
				"address", r.Address, "its_cluster", r.ClusterId, "cluster", m.cfg.Identity().ClusterID)
		}
		m.answered[r.Address] = true
		return
	}
	if m.restored(ctx, err) || m.awaitsLicense(ctx, err) {
		return
	}
	if n, _ := strconv.ParseUint(r.Error.GetDetails()[health.StartedTimes], 10, 64); n > 0 {
		m.noteStale(ctx, n, err)
		return
	}
	switch model.CodeOf(err) {
	case model.CodeConflict, model.CodeInvalidArgument, model.CodeStaleEpoch, model.CodeLicenseDenied:
		ctx.Runtime().Halt(m.explainReturn(r, err))
	default:
		ctx.Log().Warn("this node is not admitted yet", "by", r.Node, "error", err)
	}
}

// follow handles another node's hint about the master, unless its epoch is older.
func (m *Member) follow(ctx *runtime.Context, r *messages.GreetReply) {
	epoch := model.Epoch{Generation: r.EpochGeneration, Term: r.EpochTerm}
	if r.Master == "" || epoch.Less(m.epoch()) || m.master != nil && m.master.Ready && epoch == m.epoch() {
		return
	}
	address := ""
	if p := m.peers[r.Master]; p != nil {
		address = p.address
	}
	if m.phase == serving {
		// Only the master's own announcement counts; ask for it.
		ctx.Request(ctx.Runtime().Peer(model.NodeID(r.Master), messages.CoordinatorPath), m.masterQuery())
		return
	}
	ctx.Runtime().SetMaster(model.NodeID(r.Master))
	m.master = &messages.MasterReady{
		Node: r.Master, Address: address, EpochGeneration: r.EpochGeneration, EpochTerm: r.EpochTerm,
	}
}

// saveCluster makes the cluster's id durable before this node takes part.
func (m *Member) saveCluster(ctx *runtime.Context, r *messages.GreetReply) {
	update, addresses := m.cfg.UpdateNode, m.addresses()
	ctx.Offload(func() any {
		return &clusterSaved{cluster: r.ClusterId, err: update(func(n *datadir.NodeFile) {
			if n.ClusterID == "" {
				n.ClusterID, n.Peers = model.ClusterID(r.ClusterId), addresses
				n.Generation, n.Fork = max(n.Generation, r.Generation), r.Fork
			}
		})}
	})
}

func (m *Member) onClusterSaved(ctx *runtime.Context, t *clusterSaved) {
	if t.err != nil {
		ctx.Runtime().Halt(t.err)
		return
	}
	ctx.Log().Info("joined the cluster", "cluster", t.cluster)
	m.admitted(ctx)
}

// addresses returns the addresses to keep in node.yaml, always in the same order.
func (m *Member) addresses() []string {
	var out []string
	for _, node := range m.someNodes(datadir.MaxPeerHints) {
		if p := m.peers[node]; p != nil && p.address != "" {
			out = append(out, p.address)
		}
	}
	return out
}

// check is a greeting under an identity that was last heard at another address. That address is asked before the
// greeting is answered.
type check struct {
	from  *actor.PID
	greet *messages.Greet
}

type checkDue struct{ number uint64 }

// checkTimeout limits the wait for the other address to answer.
const checkTimeout = 200 * time.Millisecond

// onGreet decides whether another node may take part.
func (m *Member) onGreet(ctx *runtime.Context, g *messages.Greet) {
	if err := m.checkAdmission(ctx, g); err != nil {
		ctx.Reply(m.greetReply(ctx, g, err))
		return
	}
	p := m.peers[g.Node]
	if v := m.verdict(g); v == health.Probe || v == health.Confirm {
		number := ctx.Rand() | 1
		m.checks[number] = &check{from: ctx.Sender(), greet: g}
		ctx.Request(ctx.Runtime().PeerAt(p.address, messages.MemberPath),
			&messages.AreYouThere{Header: &messages.Header{Request: number}})
		ctx.After(checkTimeout, checkDue{number})
		return
	}
	m.acceptPeer(ctx, ctx.Sender(), g)
}

// verdict compares a greeting with what is known of its node.
func (m *Member) verdict(g *messages.Greet) health.Verdict {
	p := m.peers[g.Node]
	if p == nil {
		return health.Accept
	}
	return health.CheckClaim(p.claim(), claimOf(g))
}

// checkAdmission returns why a node may not take part, or nil if it may.
func (m *Member) checkAdmission(ctx *runtime.Context, g *messages.Greet) error {
	const op = "join"
	id, p := m.cfg.Identity(), m.peers[g.Node]
	switch {
	case g.Node == "" || g.Address == "":
		return model.Errorf(model.CodeInvalidArgument, op, "a node must send its id and its address")
	case g.Node == string(ctx.Runtime().Node()) && g.Boot != m.cfg.Boot:
		return model.Errorf(model.CodeConflict, op,
			"the node id %s is in use at %s: the data directory was copied; start with an empty one", g.Node,
			ctx.Runtime().Address())
	case g.ClusterId != "" && id.ClusterID != "" && g.ClusterId != string(id.ClusterID):
		return model.Errorf(model.CodeConflict, op, "%s belongs to cluster %s, and %s to cluster %s; "+
			"a node cannot change clusters, start it with an empty data directory",
			g.Node, g.ClusterId, ctx.Runtime().Node(), id.ClusterID)
	case m.verdict(g) == health.Refuse:
		return model.Errorf(model.CodeConflict, op,
			"%s was started %d times already, this directory only %d times: it is a copy or an old backup. "+
				"If no other copy of it is in use, 'tiercel recover --worker --discard-log --data-dir DIR --yes' "+
				"lets it "+
				"come back with its volumes; otherwise start with an empty directory",
			g.Node, p.incarnation, g.Incarnation).With(health.StartedTimes, strconv.FormatUint(p.incarnation, 10))
	}
	return nil
}

func (m *Member) acceptPeer(ctx *runtime.Context, to *actor.PID, g *messages.Greet) {
	// The node may have started again while its other address was asked.
	if err := m.checkAdmission(ctx, g); err != nil {
		ctx.Send(to, m.greetReply(ctx, g, err))
		return
	}
	if m.verdict(g) == health.Confirm {
		return // the other address has not answered; the node greets again and is judged anew
	}
	m.reportTerm(ctx, model.Epoch{Generation: g.Header.GetEpochGeneration(), Term: g.Header.GetEpochTerm()})
	// A new node becomes a peer only when the master has admitted it.
	if p := m.recordPeer(ctx, g.Node, g.Address, g.Incarnation, g.RaftId); p != nil {
		p.boot, p.lastSeen = g.Boot, ctx.Now()
	}
	ctx.Send(to, m.greetReply(ctx, g, nil))
}

func (m *Member) greetReply(ctx *runtime.Context, g *messages.Greet, err error) *messages.GreetReply {
	id := m.cfg.Identity()
	r := &messages.GreetReply{
		Header: messages.ReplyHeader(g.Header), Error: messages.FromError(err), ClusterId: string(id.ClusterID),
		Generation: id.Generation, Fork: id.Fork,
		Node: string(ctx.Runtime().Node()), Address: ctx.Runtime().Address(), Incarnation: ctx.Runtime().Incarnation(),
		Master: m.master.GetNode(), EpochGeneration: m.master.GetEpochGeneration(), EpochTerm: m.master.GetEpochTerm(),
		Boot: g.Boot,
	}
	r.Peers, r.Roster = m.rosterPage(ctx, g)
	return r
}

func (m *Member) onAreYouThere(ctx *runtime.Context, a *messages.AreYouThere) {
	ctx.Reply(&messages.IAmHere{
		Header: messages.ReplyHeader(a.Header), Node: string(ctx.Runtime().Node()),
		Incarnation: ctx.Runtime().Incarnation(), Boot: m.cfg.Boot,
	})
}

// onIAmHere ends a check, or measures the latency to a peer.
func (m *Member) onIAmHere(ctx *runtime.Context, i *messages.IAmHere) {
	number := i.Header.GetRequest()
	if c := m.checks[number]; c != nil {
		delete(m.checks, number)
		if i.Node == c.greet.Node && i.Boot != c.greet.Boot {
			ctx.Send(c.from, m.greetReply(ctx, c.greet, model.Errorf(model.CodeConflict, "join",
				"the node id %s is in use at %s: the data directory was copied; start with an empty one", i.Node,
				m.peers[i.Node].address)))
			return
		}
		if i.Node == c.greet.Node && m.verdict(c.greet) == health.Confirm {
			ctx.Send(c.from,
				m.greetReply(ctx, c.greet, health.RestoredDisk(i.Node, m.peers[i.Node].claim(), claimOf(c.greet))))
			return
		}
		m.acceptPeer(ctx, c.from, c.greet)
		return
	}
	m.onProbeReply(ctx, i)
}

func (m *Member) onCheckDue(ctx *runtime.Context, d checkDue) {
	if c := m.checks[d.number]; c != nil {
		delete(m.checks, d.number)
		m.acceptPeer(ctx, c.from, c.greet)
	}
}
