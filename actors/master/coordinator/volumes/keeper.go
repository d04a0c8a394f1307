package volumes

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	rules "tiercel/cluster/volumes"
	"tiercel/cluster/workers"
	"tiercel/messages"
)

// Config is set by the node.
type Config struct {
	Term          uint64        // of this master
	PerTier       int           // number of usable volumes
	ReconcileTick time.Duration // between two reports of a worker
}

// Host is the actor that the keeper is a part of.
type Host interface {
	// OnCatalog gets the catalog's answer in each round. If it returns true the round ends, because the start of
	// this master must be logged first.
	OnCatalog(ctx *runtime.Context, status *messages.ClusterStatusReply) (busy bool)
	// Propose logs a command of the master and calls then with its outcome.
	Propose(ctx *runtime.Context, cmd *messages.Command, then func(*runtime.Context, *messages.CommitOutcome))
	// SetUsable replaces the list of volumes that take writes; short says why a tier has too few.
	SetUsable(usable []rules.Usable, short map[model.Tier]string)
	// Withdraw takes one volume off that list immediately.
	Withdraw(volume uint64)
	// RoundEnded is called at the end of each round.
	RoundEnded(ctx *runtime.Context)
}

// Keeper creates, opens, reopens and seals volumes.
type Keeper struct {
	*workers.View
	// HighPressure has the disks that are at compaction.HighPressure in the compactor's newest report.
	HighPressure []string
	Newest       *messages.VolumeRound // the newest round that has ended, or nil
	Traffic      placement.Traffic

	cfg  Config
	host Host

	round        *round          // in progress; nil: none
	number       uint64          // of the newest round
	anotherRound bool            // another round is wanted after this one
	short        bool            // a tier had too few workers in the last round
	fresh        map[uint64]bool // volumes that may have no file yet on their members

	contacts map[string]*contact // by disk
	doubts   map[string]string   // by node: a disk that has failed since the node was last heard
	askedAt  [16]time.Time       // when the newest rounds requested their reports, by number modulo the length

	// Actions in progress. A reply is lost if an actor restarts, so each action expires after actionTimeout.
	creating  map[model.Tier]map[uint64]*creation
	steps     map[uint64]*step
	finished  map[uint64]ended     // steps that ended during the current round, by volume
	lastRound *round               // the newest one that has ended
	dueSince  map[uint64]time.Time // since when an open volume has been worth compacting
	sealed    []uint64             // the volumes that were sealed last
	// replicaGens has the replica generations of the members of open volumes, as of the newest round.
	replicaGens map[replicaKey]uint64

	uses      map[uint64]use             // by volume
	closing   map[uint64]string          // as in rules.Input
	routes    map[rules.Route]time.Time  // when each was last requested
	owed      map[rules.Class]rules.Owed // as in rules.Input
	idleSince map[uint64]time.Time       // since when a coded volume has had no route

	flights   map[uint64]flight // by volume
	meters    map[rules.Pool]*rules.Meter
	pools     []rules.Pool // of the meters
	firstPlan time.Time
}

// New makes the keeper of one master. It shares the view of the workers with its host.
func New(cfg Config, view *workers.View, host Host) *Keeper {
	return &Keeper{
		View: view, cfg: cfg, host: host, fresh: make(map[uint64]bool), contacts: make(map[string]*contact),
		creating: make(map[model.Tier]map[uint64]*creation), steps: make(map[uint64]*step),
		finished: make(map[uint64]ended), uses: make(map[uint64]use), closing: make(map[uint64]string),
		routes: make(map[rules.Route]time.Time), doubts: make(map[string]string),
		owed:    make(map[rules.Class]rules.Owed),
		flights: make(map[uint64]flight), meters: make(map[rules.Pool]*rules.Meter),
	}
}

// Receive handles the messages of the host that are for the keeper, except LookupReply.
func (k *Keeper) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *messages.ReportVolumesReply:
		k.onReport(ctx, m)
	case *messages.ScoreDisksReply:
		k.finishRound(ctx, m)
	case *messages.Progress:
		k.onProgress(ctx, m)
	case lingerDue:
		k.onLingerDue(ctx, m)
	case *actor.Terminated:
		k.onTerminated(ctx, m)
	case roundDue:
		k.onRoundDue(ctx, m)
	case *messages.OpenVolumeReply:
		k.onVolumeOpened(ctx, m)
	case *messages.FenceVolumeReply:
		k.onFenced(ctx, m)
	case stepDue:
		k.onStepDue(ctx, m)
	case *messages.VolumeFilled:
		// The round seals the full volume, and creates its successor.
		k.Reconcile(ctx)
	case *messages.VolumesInUse:
		k.onVolumesInUse(ctx, m)
	case *messages.VolumeStopped:
		k.onVolumeStopped(ctx, m)
	}
}

// OnCatalog continues the round that has asked the catalog.
func (k *Keeper) OnCatalog(ctx *runtime.Context, request uint64, status *messages.ClusterStatusReply) {
	if k.round == nil || request != k.round.number || status == nil {
		return
	}
	if status.Error != nil || k.host.OnCatalog(ctx, status) { // a catalog that is catching up may refuse
		k.round = nil
		return
	}
	k.round.status = status
	k.round.rows = status.Volumes
	k.replicaGens = make(map[replicaKey]uint64)
	k.requestReports(ctx)
}

// header carries the epoch with every order to a worker.
func (k *Keeper) header(request uint64) *messages.Header {
	return &messages.Header{Request: request, EpochGeneration: k.Cluster.GetGeneration(), EpochTerm: k.cfg.Term}
}

// Changing reports whether a volume is being created, opened or sealed, or a round waits for reports.
func (k *Keeper) Changing() bool {
	for _, tier := range model.Tiers {
		if len(k.creating[tier]) > 0 {
			return true
		}
	}
	return len(k.steps) > 0 || (k.round != nil && len(k.round.expected) > 0)
}
