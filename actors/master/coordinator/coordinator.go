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
	Generation, Term uint64 // the epoch of this master: its cluster generation and its Raft term

	// The master logs these when it starts (start.go). In a takeover, an operator makes a standby or another member of
	// the log its only voter, which raises the cluster generation.
	Bootstrap  *messages.Bootstrap // logged once, by the first master of a cluster
	Fork       string              // the id of a raised cluster generation; empty for the first one
	Superseded []uint64            // the Raft ids of the log members that this takeover left behind
	Worker     *messages.WorkerRow // this node's own worker
	Election   *messages.Election  // how this node became master

	// Added lists the fields and commands of newer cluster versions, which must not be logged before the cluster has
	// that version. It is upgrade.Added, except in tests.
	Added upgrade.Additions

	VolumesOpen    int           // the least number of open volumes of each tier
	HashEvery      uint64        // the least number of log entries between two logged hashes of the catalog
	ReconcileTick  time.Duration // the interval of housekeeping, and so the longest time between two rounds
	MasterInterval time.Duration // the interval between two periodic announcements
	Archives       bool          // if set, a volume is dropped only after the deletes that emptied it are archived
}

// Coordinator is the actor. Its fields are grouped by subject, with the files that use them.
type Coordinator struct {
	cfg       Config
	startedAt time.Time
	// lastRequest is the number of the newest proposal to the log, or lookup of quotas in the catalog.
	lastRequest uint64

	// The cluster as of the newest round of the keeper (start.go). The keeper shares the View.
	*workers.View
	volumes *volumes.Keeper
	voters  [][]uint64 // the Raft ids of the voters; two sets while they change
	applied uint64     // the highest log index known to be applied on this node

	// The master's own commands (start.go, version.go, expiry.go).
	startProposed time.Time // when the start of this master was proposed; zero unless that proposal is pending
	hashedAt      uint64    // the log index of the newest logged hash, by which all nodes compare their catalogs
	raisedVersion uint32    // a cluster version that this master has logged; Cluster shows it only a round later
	expiry        expiry

	// Commands on their way through the log (commands.go, standby.go, journaled.go).
	proposals map[uint64]*pending       // by the number that the coordinator gave them
	repeats   repeats                   // keeps retries out of the log while their original is in flight
	busy      busy                      // when a busy disk of the log or of a worker last made progress
	bulk      pace.Bulk                 // paces each tenant's commands that change many rows
	standby   *messages.StandbyMatch    // how much of the log the standby has; nil until the log has answered
	held      []*messages.CommitOutcome // outcomes that wait until the standby has their entry
	journal   journaled                 // how far the archive of the log reaches

	// What a write must pass before it gets a volume (begin.go).
	quotas    quotas
	encodings ruleVersions // the version of each tenant's rules for compression, encryption and erasure coding

	// The volumes that take writes, and the choice among them (grants.go, choice.go, large.go, homes.go).
	usable     map[model.Tier][]placement.Open // with their load; those for large writes come last
	usableByID map[uint64]usableVolume         // their members and properties
	short      map[model.Tier]string           // for each tier that has no volume and too few disks for one: why
	routes     map[rules.Route][]uint64        // the volumes for the large or coded writes from each node
	unrouted   map[rules.Route]time.Time       // since when writes have waited for the first volume of a route
	gathers    map[model.Tier]gathering        // the volume on which small writes currently share their syncs
	distant    map[string]bool                 // the nodes with a primary whose peers are at least distantPeers away
	homes      placement.Homes                 // the disk that has the earlier parts of a file with one copy

	// A write of tier 1 waits briefly if a volume with more copies is about to open (choice.go).
	joined          map[string]time.Time // when new workers were registered, until a round has reached them
	copiesAwaitedAt time.Time            // when writes began to wait
	copiesAtWait    int                  // the copies that the volumes had then

	// The workers' reports (reports.go).
	reports          map[string]*messages.WorkerReport // the newest, by node
	newcomersPending bool                              // a newcomersDue timer is running
	disksOpening     bool                              // a worker has disks that the newest round could not use yet
	diskless         map[string]time.Time              // by node: since when such a worker has had no disk in the log

	// Lack of space (room.go, metadata.go). A refused write is told to retry while space may be about to be freed.
	space     *messages.SpaceReport    // the compactor's newest report of what it can free
	fullSince map[writeClass]time.Time // the first refusal for lack of room since the last grant
	freedAt   uint64                   // the log index of the newest command of a client that may have freed space
	metadata  metadata                 // the room that is left for the log and the catalog

	// What the master announces to all nodes (announce.go).
	ready  bool          // whether it can serve
	reason string        // why it is not ready, or why some writes fail although it is
	roster roster.Roster // the addresses of the nodes that have not left
	// announcedRosters has the log index of the roster's newest change at each of the last periodic announcements, the
	// oldest first. An announcement repeats all changes after the first entry, in case earlier ones were lost.
	announcedRosters [announcedTimes + 1]uint64
	wrongClocks      []string                // warnings about the clocks of nodes
	network          *network.Map            // which nodes can reach each other
	networkStatus    *messages.NetworkStatus // as of the last periodic announcement; nil if there is no problem
}

// The messages of the coordinator's timers.
type (
	housekeeping struct{} // every ReconcileTick
	announceDue  struct{} // every MasterInterval
	newcomersDue struct{} // newcomersPause after the first report of a disk
)

// newcomersPause delays the round for a new disk, so that one round covers all workers that join together.
const newcomersPause = 100 * time.Millisecond

// New makes the actor.
func New(cfg Config) *Coordinator {
	c := &Coordinator{
		cfg:        cfg,
		View:       workers.NewView(),
		proposals:  make(map[uint64]*pending),
		repeats:    repeats{inFlight: make(map[write]uint64)},
		quotas:     quotas{ledger: quota.NewLedger()},
		encodings:  ruleVersions{},
		usable:     make(map[model.Tier][]placement.Open),
		usableByID: make(map[uint64]usableVolume),
		routes:     make(map[rules.Route][]uint64),
		unrouted:   make(map[rules.Route]time.Time),
		gathers:    make(map[model.Tier]gathering),
		distant:    make(map[string]bool),
		joined:     make(map[string]time.Time),
		reports:    make(map[string]*messages.WorkerReport),
		fullSince:  make(map[writeClass]time.Time),
		reason:     "the master has just started",
		network:    network.NewMap(),
	}
	// The keeper is no separate actor. It runs in this one, and calls back through the interface volumes.Host.
	keeperConfig := volumes.Config{Term: cfg.Term, PerTier: cfg.VolumesOpen, ReconcileTick: cfg.ReconcileTick}
	c.volumes = volumes.New(keeperConfig, c.View, c)
	return c
}

// Receive handles one message. The package comment says who sends which.
func (c *Coordinator) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		c.onStarted(ctx)
	case *messages.Begin:
		// The sender will send the content to the primary of the granted volume, so it must be able to reach that.
		c.onBegin(ctx, c.avoidCuts(m, ctx.Sender().GetAddress()))
	case *messages.Commit:
		c.onCommit(ctx, m)
	case *messages.ProposeReply: // the log replies only about commands that it has not accepted
		c.onDropped(ctx, m)
	case *messages.Progress:
		c.onProgress(ctx, m)
	case *messages.CommandsApplied:
		c.deliver(ctx, m.Outcomes)
	case *messages.WorkerReport:
		c.onWorkerReport(ctx, m)
	case *messages.NetworkReport:
		c.network.Report(m, ctx.Now())
		ctx.Send(ctx.Runtime().Local(messages.PlacementPath), m) // placement looks for slow links in it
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
		c.newcomersPending = false
		c.volumes.Reconcile(ctx) // starts a round
	case announceDue:
		c.onAnnounceDue(ctx)
	case *messages.MasterReady: // a node asks for the announcement, which has the same type
		c.onMasterQuery(ctx, m)
	case *messages.ReleaseQuota:
		c.onReleaseQuota(m)
	case *messages.DescribeReserved:
		c.onDescribeReserved(ctx, m)
	case *messages.VolumesInUse: // a gateway's writes in flight, for which planned seals and compaction both wait
		c.volumes.Receive(ctx, m)
		ctx.Send(ctx.Runtime().Local(messages.CompactionPath), m)
	default:
		c.volumes.Receive(ctx, msg)
	}
}

func (c *Coordinator) onStarted(ctx *runtime.Context) {
	c.startedAt = ctx.Now()
	// The log may still deliver the outcomes of commands that this actor proposed before a restart. With a random first
	// number, they match no new proposal, so no sender gets the outcome of another command. Nothing depends on the
	// cleared low bits, except that the number is not about to wrap to 0.
	c.lastRequest = ctx.Rand() >> 16 << 16

	ctx.After(c.cfg.ReconcileTick, housekeeping{})
	ctx.After(c.cfg.MasterInterval, announceDue{})

	// An empty StandbyMatch asks the log whether there is a standby, for which outcomes would have to wait.
	ctx.Request(ctx.Runtime().Local(messages.LogPath), &messages.StandbyMatch{})
	// The first round reads the catalog, and then logs the start of this master (OnCatalog).
	c.volumes.Reconcile(ctx)
}
