package member

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/health"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
)

// Config is what actors/tree.go gives the actor.
type Config struct {
	Join   []string
	Worker *messages.WorkerRow // the fixed part of this worker's row
	Boot   uint64              // random per process
	// MetadataOnly is true if the data directory takes no volumes.
	MetadataOnly bool
	// MaxClusterVersion is the newest cluster version that this program supports.
	MaxClusterVersion uint64
	HeartbeatInterval time.Duration
	MasterInterval    time.Duration // between two announcements of the master
	Identity          func() datadir.NodeFile
	UpdateNode        func(func(*datadir.NodeFile)) error
	// RaiseVersion records a cluster version in the data directory. It blocks.
	RaiseVersion func(uint32) error
	// HoldsLog reports whether the data directory has ever had a log.
	HoldsLog func() (bool, error)
	// Bootstrap creates a cluster on this node, with License as its initial licence. It blocks.
	Bootstrap func(model.ClusterID) error
	License   *messages.LicenseRow
	// Announced, if not nil, is called with the reason why this node is not admitted yet.
	Announced func(ready bool, reason string)
	// RandomPort is true if the system chose the node's port. A cluster that expects a node there is a coincidence.
	RandomPort bool
	// Warn sets the warning about the node's address; nil clears it.
	Warn func(*messages.Warning)
}

// How long the first round of greetings lasts, and limits.
const (
	greetTimeout = time.Second            // if no node answers
	greetLinger  = 300 * time.Millisecond // for the other answers after the first
	greetAgain   = 500 * time.Millisecond
	maxPeers     = 100_000
)

type phase uint8

const (
	greeting phase = iota
	joining
	serving
)

// Member is the actor.
type Member struct {
	clusterVersion uint32 // the highest that a master has announced

	cfg            Config
	phase          phase
	roundStartedAt time.Time       // when the newest round of greetings began
	contacts       []string        // addresses to greet: those of --join, and those remembered in node.yaml
	answered       map[string]bool // by address
	firstReplyAt   time.Time       // when the first greeting was answered
	admission      admission
	bootstrapping  bool // this process was chosen to bootstrap the cluster

	peers          map[string]*peer // by node, this one excluded
	master         *messages.MasterReady
	masterSeenAt   time.Time // when the master was heard last
	noMasterReason string    // why there is no master, as this node's log says
	heartbeatsSent uint64
	heartbeatDue   time.Time // when the next heartbeat is due
	// tickDue is when the next tick should come; zero before the first.
	tickDue           time.Time
	requestedInterval time.Duration // between two heartbeats, as the master asks; 0 if it has not asked
	nextPeer          int           // index of the peer that findMaster asks next
	// greetRounds counts the calls of greetSilent.
	greetRounds        int
	probing            probing
	linkTests          map[uint64]*linkTest // by request
	report             *messages.WorkerReport
	savedPeers         []string // addresses in node.yaml
	savingPeers        bool
	adoptingGeneration uint64                    // a higher cluster generation that is being made durable, or 0
	identityChecks     map[uint64]*identityCheck // by request
	rosterSync         rosterSync
	// moved has the nodes that were heard at an address that the log does not have yet.
	moved        map[string]bool
	settings     sentSettings
	addressCheck addressCheck

	savedVersion  uint32 // cluster version that this actor has recorded in the data directory
	savingVersion bool
}

// peer is what is known of another node.
type peer struct {
	address     string
	incarnation uint64
	boot        uint64
	raftID      uint64
	lastSeen    time.Time // when it answered last
	latency     time.Duration
	inCluster   bool // it is in admission.clusterNodes
}

func (p *peer) claim() health.Claim {
	return health.Claim{Address: p.address, Incarnation: p.incarnation, Boot: p.boot}
}

func claimOf(g *messages.Greet) health.Claim {
	return health.Claim{Address: g.Address, Incarnation: g.Incarnation, Boot: g.Boot}
}

// New makes the actor.
func New(cfg Config) *Member {
	return &Member{
		cfg: cfg, answered: make(map[string]bool), peers: make(map[string]*peer),
		identityChecks: make(map[uint64]*identityCheck), moved: make(map[string]bool),
		linkTests: make(map[uint64]*linkTest),
	}
}

type tick struct{}

// Receive handles one message; each case is one line.
func (m *Member) Receive(ctx *runtime.Context, msg any) {
	switch msg := msg.(type) {
	case *actor.Started:
		m.onStarted(ctx)
	case tick:
		m.onTick(ctx)
	case *messages.Greet:
		m.onGreet(ctx, msg)
	case *messages.GreetReply:
		m.onGreetReply(ctx, msg)
	case *messages.AreYouThere:
		m.onAreYouThere(ctx, msg)
	case *messages.IAmHere:
		m.onIAmHere(ctx, msg)
	case *messages.TestLink:
		m.onTestLink(ctx, msg)
	case *messages.Padding:
		ctx.Reply(&messages.PaddingReply{Header: messages.ReplyHeader(msg.Header)})
	case *messages.PaddingReply:
		// A link test measures how long Padding takes to reach a peer. It ends with the reply (true), or with its
		// timeout (false).
		m.endLinkTest(ctx, msg.Header.GetRequest(), true)
	case linkTestDue:
		m.endLinkTest(ctx, msg.request, false)
	case *messages.Progress:
		m.onProgress(msg)
	// This reply and the next are steps of the check for a second cluster at this address (address.go).
	case *messages.ListWorkersReply:
		m.onExpectedWorker(ctx, msg)
	case *messages.ClusterStatusReply:
		m.onOwnStatus(ctx, msg)
	case *messages.AskFounding:
		m.onAskFounding(ctx, msg)
	case identityCheckDue:
		m.onIdentityCheckDue(ctx, msg)
	case *staleNoted:
		m.onStaleNoted(ctx, msg)
	case *clusterSaved:
		m.onClusterSaved(ctx, msg)
	case *messages.MasterReady:
		m.onMasterReady(ctx, msg)
	case *messages.HeartbeatAck:
		m.onHeartbeatAck(ctx, msg)
	case *messages.WorkerReport:
		m.report = msg
	case *adopted:
		m.onAdopted(ctx, msg)
	case *versionSaved:
		m.onVersionSaved(ctx, msg)
	case *peersSaved:
		m.onPeersSaved(ctx, msg)
	}
}

func (m *Member) onTick(ctx *runtime.Context) {
	// A process that got no processor time could not receive announcements: that time does not count as silence.
	if late := ctx.Now().Sub(m.tickDue); late > 0 && !m.tickDue.IsZero() {
		m.masterSeenAt = health.Later(m.masterSeenAt, late, ctx.Now())
	}
	if m.phase == serving {
		m.serve(ctx)
	} else {
		m.advancePhase(ctx)
	}
	next := m.tickEvery()
	if m.phase == serving { // a heartbeat goes out when it is due, not at the tick after
		next = max(time.Millisecond, min(next, m.heartbeatDue.Sub(ctx.Now())))
	}
	m.tickDue = ctx.Now().Add(next)
	ctx.After(next, tick{})
}

// tickEvery returns the time to the next tick: short before the node serves, the master's interval afterwards.
func (m *Member) tickEvery() time.Duration {
	if m.phase == serving {
		return min(m.cfg.MasterInterval, m.heartbeatInterval())
	}
	return min(50*time.Millisecond, m.cfg.MasterInterval)
}

// recordPeer records a node's address, incarnation and Raft id, and gives its address to the network. It returns nil
// for this node itself, and if there are too many peers.
func (m *Member) recordPeer(ctx *runtime.Context, node, address string, incarnation, raftID uint64) *peer {
	if node == "" || node == string(ctx.Runtime().Node()) {
		return nil
	}
	p := m.peers[node]
	if p == nil {
		if len(m.peers) >= maxPeers {
			return nil
		}
		p = &peer{}
		m.peers[node] = p
	}
	// News about an earlier process of the node may arrive late, and must not replace its address.
	if incarnation >= p.incarnation && address != "" && address != p.address {
		p.address = address
		ctx.Runtime().SetPeer(model.NodeID(node), runtime.Place{Address: address, Incarnation: incarnation})
	}
	if incarnation > p.incarnation {
		p.incarnation = incarnation
		// The boot id of the new process is unknown until it greets. The node counts as moved until the roster has that
		// process (recordPeers).
		p.boot = 0
		m.moved[node] = true
	}
	if raftID != 0 {
		p.raftID = raftID
	}
	return p
}

// recordPeers records peers from the roster or from another node's memory. Only the former have a log index, enter this
// node's roster, and end the state "moved".
func (m *Member) recordPeers(ctx *runtime.Context, peers []*messages.Peer) {
	for _, p := range peers {
		logged := m.rosterSync.roster.Put(p)
		m.recordPeer(ctx, p.Node, p.Address, p.Incarnation, p.RaftId)
		// If this node has heard a later process than the one in the roster, the log is still behind, and the node
		// stays moved.
		if known := m.peers[p.Node]; logged && known != nil && known.incarnation <= p.Incarnation {
			delete(m.moved, p.Node)
		}
	}
}

func (m *Member) epoch() model.Epoch {
	return model.Epoch{Generation: m.master.GetEpochGeneration(), Term: m.master.GetEpochTerm()}
}
