package coordinator

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/master/coordinator/volumes"
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/network"
	"tiercel/cluster/pace"
	"tiercel/cluster/placement"
	"tiercel/cluster/quota"
	"tiercel/cluster/roster"
	"tiercel/cluster/upgrade"
	rules "tiercel/cluster/volumes"
	"tiercel/cluster/workers"
	"tiercel/messages"
)

// Config is set by the node.
type Config struct {
	Generation, Term uint64   // epoch of this master
	Fork             string   // of the newest take-over, empty: none
	Superseded       []uint64 // Raft ids that take-over left behind
	Worker           *messages.WorkerRow
	Election         *messages.Election // by which this node became master
	// Added is what the log must not hold before its cluster version.
	Added upgrade.Additions
	// Bootstrap is logged once, by the first master of a cluster.
	Bootstrap      *messages.Bootstrap
	VolumesOpen    int           // usable volumes per tier
	HashEvery      uint64        // entries between two logged state hashes, at least
	ReconcileTick  time.Duration // the longest time between two rounds of package volumes
	MasterInterval time.Duration // between two announcements of this master
	Archives       bool          // if set, a volume is dropped only after its deletes are archived
}

// Coordinator is the actor.
type Coordinator struct {
	voters    [][]uint64 // from logconf.VoterSets
	cfg       Config
	proposals map[uint64]*pending // by the coordinator's number
	next      uint64
	repeats   repeats
	busy      busy
	bulk      pace.Bulk
	since     time.Time // when it began

	*workers.View // shared with volumes
	volumes       *volumes.Keeper
	roster        roster.Roster              // nodes that have not left
	announced     [announcedTimes + 1]uint64 // newest change of the roster at each of the last announcements
	// startProposed is when the start of this master was proposed; zero: no proposal is pending.
	startProposed time.Time
	hashedAt      uint64 // index of the newest state hash that was logged
	usable        map[model.Tier][]placement.Open
	routes        map[rules.Route][]uint64  // the usable volumes of each route
	unrouted      map[rules.Route]time.Time // since when writes have waited for a route
	gathers       map[model.Tier]gathering
	homes         placement.Homes
	grants        map[uint64]grant      // by volume
	awaited       time.Time             // when critical writes began to wait for a volume with more copies
	awaitedFrom   int                   // copies that the volumes had then
	joined        map[string]time.Time  // new workers that no round has reached yet
	short         map[model.Tier]string // why a tier has too few usable volumes
	ready         bool
	reason        string // why it is not ready
	// newcomers is true after a worker has reported for the first time, until the next round.
	newcomers bool
	standby   *messages.StandbyMatch    // nil: the log has not answered yet
	held      []*messages.CommitOutcome // outcomes that wait for the standby
	newest    uint64                    // highest log index known to be applied on this node
	quotas    quotas
	encodings ruleVersions
	metadata  metadata
	shipped   journaled
	expiry    expiry
	space     *messages.SpaceReport    // the compactor's newest
	fullSince map[writeClass]time.Time // of the first refusal for lack of room since the last grant
	raised    uint32                   // cluster version that this master has logged; Cluster shows it a round later
	freedAt   uint64                   // log index of the newest command of a client that may have left dead space

	reports  map[string]*messages.WorkerReport // the newest, by node
	opening  bool                              // a worker has disks that the newest round could not use yet
	diskless map[string]time.Time              // since when such a worker has had no disk in the log

	// wrongClocks are warnings about the clocks of nodes.
	wrongClocks []string

	network       *network.Map
	networkStatus *messages.NetworkStatus // as of the last periodic announcement
}

type housekeeping struct{}
type announceDue struct{}

// newcomersDue starts a round some time after a worker has reported for the first time, so that one round covers all
// workers that join together.
type newcomersDue struct{}

const newcomersPause = 100 * time.Millisecond

// New makes the actor.
func New(cfg Config) *Coordinator {
	c := &Coordinator{
		cfg: cfg, View: workers.NewView(), proposals: make(map[uint64]*pending), reason: "the master has just started",
		repeats: repeats{inFlight: make(map[write]uint64)},
		usable:  make(map[model.Tier][]placement.Open),
		gathers: make(map[model.Tier]gathering), grants: make(map[uint64]grant),
		routes: make(map[rules.Route][]uint64), unrouted: make(map[rules.Route]time.Time),
		fullSince: make(map[writeClass]time.Time), quotas: quotas{ledger: quota.NewLedger()},
		network: network.NewMap(), encodings: ruleVersions{}, joined: make(map[string]time.Time),
		reports: make(map[string]*messages.WorkerReport),
	}
	keeper := volumes.Config{Term: cfg.Term, PerTier: cfg.VolumesOpen, ReconcileTick: cfg.ReconcileTick}
	c.volumes = volumes.New(keeper, c.View, c)
	return c
}

// Receive handles one message; each case is one line.
func (c *Coordinator) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		c.onStarted(ctx)
	case *messages.Begin:
		c.onBegin(ctx, c.avoidCuts(m, ctx.Sender().GetAddress()))
	case *messages.Commit:
		c.onCommit(ctx, m)
	case *messages.ProposeReply:
		c.onDropped(ctx, m)
	case *messages.Progress:
		c.onProgress(ctx, m)
	case *messages.CommandsApplied:
		c.deliver(ctx, m.Outcomes)
	case *messages.WorkerReport:
		c.onWorkerReport(ctx, m)
	case *messages.NetworkReport:
		c.network.Report(m, ctx.Now())
		ctx.Send(ctx.Runtime().Local(messages.PlacementPath), m)
	case *messages.SpaceReport:
		c.onSpace(m)
	case *messages.WrongClocks:
		c.wrongClocks = m.Warnings
	case *messages.LookupReply:
		c.onLookup(ctx, m)
	case *messages.CopyDamaged:
		ctx.Send(ctx.Runtime().Local(messages.RepairPath), m)
	case *messages.ExplainPlacement:
		c.onExplainPlacement(ctx, m)
	case *messages.FinalizeUpgrade:
		c.onFinalizeUpgrade(ctx, m)
	case *messages.JournalCovers:
		c.onJournalCovers(m)
	case *messages.StandbyMatch:
		c.onStandby(ctx, m)
	case housekeeping:
		c.onHousekeeping(ctx)
	case expiryDue:
		c.onExpiryDue(ctx)
	case newcomersDue:
		c.newcomers = false
		c.volumes.Reconcile(ctx)
	case announceDue:
		c.onAnnounceDue(ctx)
	case *messages.MasterReady:
		c.onMasterQuery(ctx, m)
	case *messages.ReleaseQuota:
		c.onReleaseQuota(m)
	case *messages.DescribeReserved:
		c.onDescribeReserved(ctx, m)
	case *messages.VolumesInUse:
		c.volumes.Receive(ctx, m)
		ctx.Send(ctx.Runtime().Local(messages.CompactionPath), m)
	default:
		c.volumes.Receive(ctx, msg)
	}
}

func (c *Coordinator) onStarted(ctx *runtime.Context) {
	c.since = ctx.Now()
	c.next = ctx.Rand() >> 16 << 16 // random, so that outcomes from before a restart do not match
	ctx.After(c.cfg.ReconcileTick, housekeeping{})
	ctx.After(c.cfg.MasterInterval, announceDue{})
	ctx.Request(ctx.Runtime().Local(messages.LogPath), &messages.StandbyMatch{})
	c.volumes.Reconcile(ctx)
}
