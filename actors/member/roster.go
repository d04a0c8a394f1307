package member

import (
	"maps"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/roster"
	"tiercel/messages"
)

// rosterSync keeps this node's roster (which node is where) up to date. Each announcement of the master names the
// newest change of the roster. Missed changes are fetched from other members, so that the master need not send
// everything to everyone.
type rosterSync struct {
	roster       roster.Roster
	known        uint64 // the roster has every change up to this one
	newest       uint64 // newest change that the master has announced
	generation   uint64 // of the log that the indexes belong to
	requestID    uint64 // id of the request in flight, or 0
	requestedAt  time.Time
	emptyReplies int // requests in a row that brought nothing new
}

// A new change is known only to the master, so some requests go there: one in masterShare, and every request after
// maxEmptyReplies useless ones to other members.
const (
	masterShare     = 16
	maxEmptyReplies = 8
)

// Limits of the peers in one reply to a greeting: greetPage from the roster, and maxMovedPeers that have moved since.
const (
	greetPage     = 1000
	maxMovedPeers = 100
)

// applyRoster applies the roster changes in a master's announcement.
func (m *Member) applyRoster(ctx *runtime.Context, r *messages.MasterReady) {
	if m.rosterSync.generation != r.EpochGeneration {
		m.rosterSync = rosterSync{generation: r.EpochGeneration} // another log has other indexes
	}
	p := &m.rosterSync
	m.recordPeers(ctx, r.Peers)
	p.newest = max(p.newest, r.Roster)
	// The announcement has only the changes after RosterAfter. If this node lacks earlier ones, known must not skip
	// them.
	if r.RosterAfter <= p.known && r.Roster > p.known {
		p.known = r.Roster
		p.emptyReplies = 0
	}
	m.catchUp(ctx)
}

// catchUp requests missed changes of the roster, one request at a time.
func (m *Member) catchUp(ctx *runtime.Context) {
	p := &m.rosterSync
	// Nothing is missing, or a request is in flight. After one interval of the master, that counts as lost.
	if p.known >= p.newest || (p.requestID != 0 && ctx.Now().Sub(p.requestedAt) < m.cfg.MasterInterval) {
		return
	}
	// The request counts as empty until a reply brings a change. So pickPeer sees 1 for the first attempt.
	p.emptyReplies++
	// The master's own member asks the coordinator, which answers with an announcement.
	if m.master.GetNode() == string(ctx.Runtime().Node()) {
		p.requestID = 0
		p.requestedAt = ctx.Now()
		ctx.Request(ctx.Runtime().Local(messages.CoordinatorPath), m.masterQuery())
		return
	}
	m.requestRoster(ctx, m.pickPeer(ctx))
}

// requestRoster requests the changes after the last known one from a node.
func (m *Member) requestRoster(ctx *runtime.Context, node string) {
	p := &m.rosterSync
	// An odd number is neither 0, which stands for no request, nor addressRequest.
	p.requestID = ctx.Rand() | 1
	p.requestedAt = ctx.Now()
	g := m.newGreeting(ctx)
	g.Header.Request = p.requestID
	ctx.Request(ctx.Runtime().Peer(model.NodeID(node), messages.MemberPath), g)
}

// pickPeer returns the node to request changes from: any peer, and sometimes the master.
func (m *Member) pickPeer(ctx *runtime.Context) string {
	master := m.master.GetNode()
	// The first attempt goes to the master only if there is no other peer, because many nodes may have missed the same
	// change.
	if p := &m.rosterSync; p.emptyReplies > maxEmptyReplies || (p.emptyReplies > 1 && ctx.Rand()%masterShare == 0) {
		return master
	}
	known := m.rosterSync.roster.All()
	// Try a few random peers, so that the requests of all nodes spread over the cluster. Then take any.
	for range min(8, len(known)) {
		if node := known[ctx.Rand()%uint64(len(known))].Node; node != master && m.peers[node] != nil {
			return node
		}
	}
	for _, node := range m.someNodes(len(m.peers)) {
		if node != master && m.peers[node] != nil {
			return node
		}
	}
	return master
}

// onRosterReply handles the reply to a request of requestRoster, and requests more if there is more.
func (m *Member) onRosterReply(ctx *runtime.Context, r *messages.GreetReply) {
	p := &m.rosterSync
	if p.requestID == 0 || r.Header.GetRequest() != p.requestID {
		return
	}
	// requestID stays set in this case, so catchUp waits for an interval before it sends the next request.
	if r.Roster <= p.known {
		return // it has nothing new; another node is asked after the next announcement
	}
	p.requestID = 0
	p.known = r.Roster
	p.emptyReplies = 0
	if p.known < p.newest {
		m.requestRoster(ctx, r.Node) // it may know more
	}
}

// rosterPage returns a page of the changes of the roster that the greeting node has not seen, and the last change that
// they include. It adds nodes that have moved since their address was logged: without a master the log cannot learn the
// new address, and the voters may need to find each other through this node.
func (m *Member) rosterPage(ctx *runtime.Context, g *messages.Greet) (peers []*messages.Peer, upTo uint64) {
	p := &m.rosterSync
	peers, upTo = p.roster.After(g.Roster, greetPage)
	// This is the last page, so it covers everything that this node knows.
	if len(peers) < greetPage {
		upTo = max(upTo, p.known)
	}
	moved := slices.Sorted(maps.Keys(m.moved))
	first := int(ctx.Rand() % uint64(max(1, len(moved)))) // rotate, in case not all fit into one reply
	for i := range min(maxMovedPeers, len(moved)) {
		node := moved[(first+i)%len(moved)]
		if o := m.peers[node]; o.address != "" && node != g.Node {
			peers = append(peers, &messages.Peer{
				Node: node, Address: o.address, Incarnation: o.incarnation, RaftId: o.raftID,
			})
		}
	}
	if p.newest == 0 {
		return peers, 0 // no master has been heard yet
	}
	// This node may have later changes than known, but with gaps between them. The receiver must not skip those.
	return peers, min(upTo, p.known)
}

// someNodes returns up to limit peers, and always the same ones while nothing changes: the first ones of the roster, or
// if it is empty, any that were heard of.
func (m *Member) someNodes(limit int) []string {
	var out []string
	for _, p := range m.rosterSync.roster.All() {
		if len(out) == limit {
			return out
		}
		if m.peers[p.Node] != nil {
			out = append(out, p.Node)
		}
	}
	if len(out) == 0 {
		out = slices.Sorted(maps.Keys(m.peers))
		out = out[:min(limit, len(out))]
	}
	return out
}

// masterQuery returns the message that asks a coordinator for its announcement.
func (m *Member) masterQuery() *messages.MasterReady {
	return &messages.MasterReady{Roster: m.rosterSync.known}
}
