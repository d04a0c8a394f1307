package gateway

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/cluster/tier"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

// Config configures the gateway.
type Config struct {
	Incarnation uint64 // of the session; grows with each restart of this actor
	// Announced, if not nil, is called with whether this node can serve, and with the reason if it cannot.
	Announced func(ready bool, reason string)
	// ShownDirectly, if not nil, returns the applied index of the newest lookup that bypassed this actor.
	ShownDirectly func() uint64
	Pins          *Pins // nil: the pins end with this actor
	// HeldKeys, if not nil, returns the fingerprints in the node's keyring.
	HeldKeys func() []uint64
	// Left, if not nil, reports whether the sender of a request no longer waits for the reply. It must not block.
	Left func(sender *actor.PID, request uint64) bool
	// Added is what the master must not be sent before its cluster version: an older master would ignore it.
	Added upgrade.Additions

	DefaultBudget time.Duration // timeout of requests that set none
	QueueBytes    int64         // limit on body bytes, queued and in flight
	UploadIdle    time.Duration // an upload that is idle for this long is dropped
}

// Limits and timeouts.
const (
	maxOps     = 1 << 15
	sweepEvery = 100 * time.Millisecond
	// idleSweepEvery replaces sweepEvery after idleAfter with a master and without writes.
	idleSweepEvery, idleAfter = 250 * time.Millisecond, 2 * time.Second
	maxUploads                = 4096
)

// Gateway is the actor.
type Gateway struct {
	cfg   Config
	tiers *tier.Table
	now   time.Time // when the current message arrived; all writes of a group share it

	metered model.Epoch // of the newest master that the metrics have counted

	master        *messages.MasterReady // latest announcement; nil before the first
	masterMs      int64                 // the master's time as last heard, which dates each Commit
	reason        string                // why this node cannot serve; empty: it can
	session       uint64                // the id of the gateway session; 0: none is open
	opening       time.Time             // when the pending OpenSession was sent
	openID        uint64                // its proposal number, the same for all tries
	openWait      time.Duration         // until the next try
	sequences     window
	nextID        uint64
	ops           map[uint64]*op
	queuedOpens   []*queuedOpen    // uploads that wait for a master
	queues        map[string][]*op // the commit queues, by key; see doc.go
	paused        map[string]bool  // bulk queues
	held          int64            // body bytes in ops
	beginQueue    []*op            // waiting for a volume
	retryQueue    []*op            // were refused a volume; retried after a pause
	retryTimerSet bool             // for retryQueue
	beginAt       time.Time        // when the newest Begin was sent
	beginRequest  uint64           // its number while it is in flight; 0: none is

	flows       [2 * len(model.Tiers)]flow
	reportedUse time.Time
	busyAt      time.Time // of the last sweep that found writes or no master

	described   describedVolume
	grouping    pace.Grouping
	gatherTimer runtime.Timer // nil unless a group waits for more writes

	uploads        map[uint64]*upload
	uploadFailures map[uint64]uploadFailure // by the id of a removed upload
	reads          reads
	watched        map[string]uint64 // volume ids, by the path of the watched primary
	forwards       map[uint64]*forward

	transfers map[uint64]*transfer // by request
	abandoned map[requester]bool   // since the last sweep

	finalized finalization // the newest that this gateway has relayed
}

type sweepDue struct{}

// New makes the actor.
func New(cfg Config) *Gateway {
	if cfg.Pins == nil {
		cfg.Pins = &Pins{}
	}
	return &Gateway{
		cfg: cfg, ops: make(map[uint64]*op), queues: make(map[string][]*op), uploads: make(map[uint64]*upload),
		uploadFailures: make(map[uint64]uploadFailure),
		reads:          reads{lookups: make(map[uint64]*readBatch)}, watched: make(map[string]uint64),
		forwards: make(map[uint64]*forward), paused: make(map[string]bool),
		transfers: make(map[uint64]*transfer), abandoned: make(map[requester]bool),
	}
}

// Receive handles one message; each case is one line.
func (g *Gateway) Receive(ctx *runtime.Context, msg any) {
	g.now = ctx.Now()
	switch m := msg.(type) {
	case *actor.Started:
		g.onStarted(ctx)
	case *messages.Put:
		g.onPut(ctx, m)
	case *messages.PutBatch:
		g.onPutBatch(ctx, m)
	case *messages.Delete:
		g.onDelete(ctx, m)
	case *messages.Move:
		g.onMove(ctx, m)
	case *messages.Compose:
		g.onCompose(ctx, m)
	case *messages.EditVersions:
		g.onEditVersions(ctx, m)
	case *messages.EditLink:
		g.onEditLink(ctx, m)
	case *messages.ListKeys:
		g.onListKeys(ctx, m)
	case *messages.EditKeys:
		g.onEditKeys(ctx, m)
	case *messages.RewriteRecord:
		g.onRewriteRecord(ctx, m)
	case *messages.OpenUpload:
		g.onOpenUpload(ctx, m)
	case *messages.UploadPart:
		g.onUploadPart(ctx, m)
	case *messages.AwaitPart:
		g.onAwaitPart(ctx, m)
	case *messages.FinishUpload:
		g.onFinishUpload(ctx, m)
	case *messages.DropUpload:
		g.onDropUpload(ctx, m)
	case *messages.Stat, *messages.ReadManifest, *messages.List, *messages.ClusterStatus, *messages.DescribeVolumes,
		*messages.FindAffected, *messages.ReadLink, *messages.Query:
		g.onRead(ctx, m)
	case *messages.UpdatePin:
		g.onUpdatePin(ctx, m)
	case *messages.ListPins:
		g.onListPins(ctx, m)
	case *messages.BeginReply:
		g.onBegun(ctx, m)
	case *messages.AppendRecordsReply:
		g.onAppended(ctx, m)
	case *messages.Progress:
		g.onProgress(ctx, m)
	case *messages.Abandon:
		g.onAbandon(ctx, m)
	case *messages.CommitReply:
		g.onCommitted(ctx, m)
	case *messages.ReadIndexReply:
		g.onReadIndex(ctx, m)
	case *messages.LookupReply:
		g.onLookup(ctx, m)
	case *messages.PollLeaderReply:
		g.onPolled(ctx, m)
	case *messages.MasterReady:
		g.onMaster(ctx, m)
	case *actor.Terminated:
		g.onPrimaryGone(ctx, m)
	case messages.Headed:
		g.onOperator(ctx, m)
	default:
		g.onTimer(ctx, m)
	}
}

// onTimer handles the messages that the actor has scheduled for itself.
func (g *Gateway) onTimer(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case pollDue:
		g.onPollDue(ctx, m.batch)
	case gapEnded:
		g.onGapEnded(ctx)
	case reuseDue:
		g.onReuseDue(ctx)
	case followerDue:
		g.onFollowerFailed(ctx, m.batch)
	case retryBegin:
		g.onRetryBegin(ctx)
	case gatherDue:
		g.onGatherDue(ctx)
	case pauseEnded:
		g.onPauseEnded(ctx, m.queueKey)
	case sweepDue:
		g.onSweep(ctx)
	}
}

func (g *Gateway) onStarted(ctx *runtime.Context) {
	// Start at a random id: replies to requests from before a restart of this actor may still arrive. The shifts keep
	// it below 2^60, so that counting up never wraps to 0, which means "none".
	g.nextID = 1 + ctx.Rand()>>8<<4
	g.announce("no master is known yet")
	// An empty MasterReady asks for the newest announcement.
	ctx.Request(ctx.Runtime().Local(messages.MemberPath), &messages.MasterReady{})
	ctx.After(sweepEvery, sweepDue{})
}

// onMaster handles an announcement. If the master is new or ready again, all pending requests are resent under the same
// sequences.
func (g *Gateway) onMaster(ctx *runtime.Context, m *messages.MasterReady) {
	old := g.master
	if m.Node == "" { // there is no leader, or the master is silent
		switch {
		case old == nil:
			g.announce(m.Reason)
		// A notice from an older term is outdated, and is ignored.
		case m.EpochTerm >= old.EpochTerm:
			g.master = without(old, m.Reason)
			g.announce(m.Reason)
			if old.Ready {
				g.requeueReads()
			}
		}
		return
	}
	// Ignore a delayed announcement of an earlier master. A higher cluster generation counts even with a lower term.
	if old != nil && m.EpochTerm < old.EpochTerm && m.EpochGeneration <= old.EpochGeneration {
		return
	}
	g.master = m
	g.masterMs = m.MasterMs
	if m.Cluster != nil && len(m.Cluster.Tiers) > 0 {
		g.tiers = tier.NewTable(m.Cluster.Tiers)
	}
	if !m.Ready {
		g.announce(m.Reason)
		return
	}
	// The master repeats its announcement regularly. Only a new or returned master needs the pending requests again.
	if old == nil || !old.Ready || old.EpochTerm != m.EpochTerm {
		// A pending OpenSession went to the previous master, so the next one need not wait for its backoff.
		g.opening = time.Time{}
		g.requeueReads()
		g.resendAll(ctx)
	}
	if g.session == 0 {
		g.openSession(ctx)
		return
	}
	g.announce("")
	g.flushOpens(ctx)
	g.flushBegin(ctx)
	g.flushReads(ctx)
}

// without returns a copy of the announcement m that is not ready, with the given reason.
func without(m *messages.MasterReady, reason string) *messages.MasterReady {
	return &messages.MasterReady{
		Node: m.Node, EpochGeneration: m.EpochGeneration, EpochTerm: m.EpochTerm, Reason: reason,
		Cluster: m.Cluster, Capacity: m.Capacity, Address: m.Address, Peers: m.Peers,
	}
}

// onMasterNode returns the actor at path on the master's node.
func (g *Gateway) onMasterNode(ctx *runtime.Context, path string) *actor.PID {
	return ctx.Runtime().Peer(model.NodeID(g.master.GetNode()), path)
}

// serving reports whether commands can be sent.
func (g *Gateway) serving() bool { return g.master != nil && g.master.Ready && g.session != 0 }

func (g *Gateway) announce(reason string) {
	g.reason = reason
	if g.cfg.Announced != nil {
		g.cfg.Announced(reason == "" && g.serving(), reason)
	}
}

// openSession proposes a new session. The catalog uses the session to recognize retried commands.
func (g *Gateway) openSession(ctx *runtime.Context) {
	if !g.opening.IsZero() && ctx.Now().Sub(g.opening) < g.openWait {
		return
	}
	if g.opening.IsZero() {
		g.nextID++
		g.openID = g.nextID
		g.openWait = 0
	}
	// Each try opens a session, and the catalog keeps only a few, so the tries back off.
	g.opening = ctx.Now()
	g.openWait = max(blockingStepTimeout.Get(ctx), min(2*g.openWait, stepTimeout.Get(ctx)))
	ctx.Request(g.onMasterNode(ctx, messages.CoordinatorPath), &messages.Commit{Header: &messages.Header{},
		Commands: []*messages.Command{{
			Proposal: g.openID, ProposedUnixMs: ctx.WallClock().UnixMilli(),
			Kind: &messages.Command_OpenSession{OpenSession: &messages.OpenSession{
				Node: string(ctx.Runtime().Node()), Incarnation: g.cfg.Incarnation,
			}},
		}}})
}

func (g *Gateway) onSessionOpened(ctx *runtime.Context, o *messages.CommitOutcome) {
	if g.session != 0 {
		return // the answer to an earlier try has come first
	}
	if err := o.Result.Err("open session"); err != nil || o.Dropped {
		if err != nil {
			ctx.Log().Error("the session of this gateway was refused", "error", err)
		}
		// The sweep tries again after this wait.
		g.opening = ctx.Now()
		g.openWait = blockingStepTimeout.Get(ctx)
		return
	}
	g.session = o.Result.Id
	g.sequences = window{}
	g.announce("")
	g.resendAll(ctx)
	g.flushOpens(ctx)
	g.flushBegin(ctx)
	g.flushReads(ctx)
}

// sessionLost opens a new session because the catalog no longer knows the current one. All writes proposed under the
// old session fail with outcome_unknown.
func (g *Gateway) sessionLost(ctx *runtime.Context) {
	g.session = 0
	g.opening = time.Time{}
	for _, o := range g.opsByID() {
		// A write has a sequence from its first proposal on. The others continue under the new session.
		if o.sequence != 0 {
			g.fail(ctx, o, model.Errorf(model.CodeOutcomeUnknown, "commit",
				"the session ended while the request was in flight; read the file to see whether it took effect"))
		}
	}
	g.forgetStaged()
	g.announce("a session is being opened")
	g.openSession(ctx)
}
