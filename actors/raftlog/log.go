package raftlog

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/cluster/restored"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
	"tiercel/store/wal"
)

// Config is what actors/tree.go gives the actor.
type Config struct {
	RaftID             uint64        // random, durable per data directory, never reused
	Tick               time.Duration // one Raft tick
	HeartbeatTicks     int
	ElectionTicks      int
	SnapshotEveryBytes int64 // log bytes between two snapshots, at least
	MemoryBytes        int   // of committed entries in memory; older ones are read from the write-ahead log
	Takeover           logconf.Takeover
	// OpenWAL opens the write-ahead log. It first closes the one that this actor had open before a restart, so that two
	// never write to the same directory.
	OpenWAL func() (*wal.Log, *wal.Recovery, error)
	// ReadIndex is called with the least index that a read must see while reads need no quorum check, else with 0.
	ReadIndex func(index uint64)
	// Published returns the highest index of which the catalog may have told anyone, also before it was restarted.
	Published func() uint64
	// Identity reads node.yaml, and UpdateNode changes it.
	Identity   func() datadir.NodeFile
	UpdateNode func(func(*datadir.NodeFile)) error
	// MarkLog records, outside of the log, how far the log of the only voter is durable.
	MarkLog func(raftID, index uint64) error
	// Steps orders the calls of OpenWAL, and the notes about a restored disk. It must outlive restarts of the actor.
	Steps *vfs.Sequences[string]
}

// Limits of the log's queues.
const (
	maxHeldReads        = 4096
	maxUncommittedBytes = 64 << 20
	fullDiskRetry       = 250 * time.Millisecond
)

// Log is the actor. Its fields are used only by its mailbox. Offloaded work uses nothing but the write-ahead log: at
// most one append (diskBusy), one read for the catalog (reading) and one for followers (prefetching) at a time.
type Log struct {
	cfg     Config
	wal     *wal.Log
	storage *storage
	node    *raft.RawNode

	diskBusy    bool
	diskFull    bool
	pausing     bool // the disk is full; retryDisk ends the pause
	reading     bool
	prefetching bool
	state       *raftpb.HardState // newest persisted

	ready     *pendingReady // being persisted, or next
	committed uint64        // newest committed index
	delivered uint64        // newest index handed to the catalog
	applied   uint64        // newest index the catalog has applied
	attached  bool          // the catalog has reported its position
	window    window
	stall     stall
	rebuilds  int // RebuildIndex requests since the catalog last applied an entry
	// starting is the catalog's newest report while the state for the RawNode is being read, else nil.
	starting *messages.CatalogLoaded
	// replayReportedAt is when the running delivery from disk began or was last reported, else zero.
	replayReportedAt time.Time

	leading      bool
	leader       uint64
	term         uint64
	ownTermIndex uint64 // first index of the own term, or 0
	ownTermDone  bool   // that entry is applied
	// directIndex is the read index of direct lookups. It stands still while no other node has the log: then only this
	// node's catalog reveals entries, so a lookup need not wait for those that are committed and not yet applied.
	directIndex uint64
	held        []heldRead // waiting for an own-term entry
	reads       map[uint64]heldRead
	nextRead    uint64
	sentReads   logconf.SentReads
	encoded     encodedPuts

	conf            *raftpb.ConfState
	changing        uint64 // upper bound of the index of the newest proposed configuration change
	snapshotRows    uint64 // of the catalog at its newest snapshot, or when it was loaded
	bytesSinceSnap  int64
	snapshotAt      time.Time // when the last one began
	snapshotting    bool
	snapshotSuspect bool         // the file of the newest snapshot may be damaged or missing
	hurried         bool         // the catalog was told to hurry with the snapshot in progress
	previous        uint64       // index of the snapshot before the newest
	snapshotWaiters []*actor.PID // get the outcome of the next snapshot

	tickDue     time.Time // when the next tick should come; zero before the first
	lastCommit  lastCommit
	peers       peers
	history     *restored.History
	helloSentAt time.Time
	givingUp    bool // the log is being given up: no more messages under this Raft id
	leaderless  leaderless
	silence     silence
	loneVoter   restored.LoneVoter
	install     *raftpb.Message       // the leader's snapshot that the catalog is fetching, or nil
	installed   bool                  // the catalog has that snapshot, and Raft gets it after the pending Ready
	standby     standbyState          // as last reported to the coordinator
	stalled     []uint64              // likewise, the voters that have not worked for faultIntervals
	faults      map[uint64]voterFault // of the voters that do not work now
	commitTimes commitTimes
	replacement logconf.Replacement

	succession succession
}

type heldRead struct {
	from    *actor.PID
	request uint64
}

// New makes the actor.
func New(cfg Config) *Log {
	return &Log{
		cfg: cfg, reads: make(map[uint64]heldRead), conf: &raftpb.ConfState{}, peers: newPeers(), silence: newSilence(),
		history: restored.New(cfg.RaftID, time.Duration(cfg.HeartbeatTicks)*cfg.Tick),
	}
}

// tick is the timer of Raft. It also stands for the ticks that an idle log has skipped.
type tick struct{ skipped int }

type retryDisk struct{}

// Receive handles one message. Meanwhile there is no read index, because any message may add voters or end leadership.
func (l *Log) Receive(ctx *runtime.Context, msg any) {
	l.cfg.ReadIndex(0)
	wasShared := !l.alone() || len(l.conf.GetLearners()) > 0
	l.handle(ctx, msg)
	// The only voter is its own quorum. Its read index covers the commit index that other nodes may have received,
	// because they serve reads. That is ahead of l.committed while a change of the voters waits for the disk.
	switch {
	case !l.leading || !l.ownTermDone || !l.alone() || l.givingUp:
		l.directIndex = 0
	case len(l.conf.GetLearners()) > 0:
		l.directIndex = max(l.committed, l.state.GetCommit())
	case wasShared: // messages to the removed nodes may still be unsent
		l.directIndex = l.node.BasicStatus().GetCommit()
	case l.directIndex == 0:
		l.directIndex = l.committed
	}
	l.cfg.ReadIndex(l.directIndex)
}

// handle ignores all messages once the log is being given up.
func (l *Log) handle(ctx *runtime.Context, msg any) {
	if !l.givingUp {
		l.dispatch(ctx, msg)
	} else if m, done := msg.(*gaveUp); done {
		l.onGaveUp(ctx, m)
	}
}

// dispatch has one line for each kind of message.
func (l *Log) dispatch(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		l.onStarted(ctx)
	case *actor.Restarting, *actor.Stopping:
		l.leading = false
	case *walOpened:
		l.onOpened(ctx, m)
	case *messages.CatalogLoaded:
		l.onCatalogLoaded(ctx, m)
	case *startState:
		l.onStartState(ctx, m)
	case *restoredNoted:
		l.onRestoredNoted(ctx, m)
	case tick:
		l.onTick(ctx, m)
	case *messages.Propose:
		l.onPropose(ctx, m)
	case *messages.PollLeader:
		l.onPollLeader(ctx, m)
	case *messages.ReadIndex:
		l.onReadIndex(ctx, m)
	case *messages.RaftMessages:
		l.onRaftMessages(ctx, m)
	case *persisted:
		l.onPersisted(ctx, m)
	case *entriesRead:
		l.onEntriesRead(ctx, m)
	case *prefetched:
		l.onPrefetched(ctx, m)
	case *messages.EntriesApplied:
		l.onApplied(ctx, m)
	case *messages.SnapshotAdvanced:
		l.tellWaiters(ctx, m)
	case *messages.SnapshotTaken:
		l.onSnapshotTaken(ctx, m)
	case *messages.SnapshotInstalled:
		l.onSnapshotInstalled(ctx, m)
	case *messages.SnapshotRefused:
		l.onSnapshotRefused(ctx, m)
	case *messages.LookupReply:
		l.onLeaderStatus(ctx, m)
	case *truncated:
		l.onTruncated(ctx, m)
	case *messages.LogMembers:
		l.onLogMembers(m)
	case *messages.CandidateRanks:
		l.onCandidateRanks(m)
	case *messages.HeartbeatAck:
		l.onHeartbeatAck(ctx, m)
	case *messages.MasterTerm:
		l.onMasterTerm(ctx, m)
	case *messages.ChangeVoters:
		l.onChangeVoters(ctx, m)
	case *messages.TransferLeadership:
		l.onTransfer(ctx, m)
	case *messages.ReadLog:
		l.onReadLog(ctx, m)
	case *logRead:
		ctx.Send(m.to, m.reply)
	case *messages.WantSnapshot:
		l.onWantSnapshot(ctx, m)
	case *messages.DescribeLog:
		l.onDescribe(ctx, m)
	case *messages.StandbyMatch:
		l.onStandbyMatch(ctx)
	case *messages.Superseded:
		l.onSuperseded(ctx, m.ClusterId, m.Generation, m.Fork)
	case *supersededNoted:
		l.onSupersededNoted(ctx, m)
	case *messages.TrimMetadata:
		l.onTrim(ctx, m)
	case retryDisk:
		l.onRetryDisk(ctx)
	}
}

func (l *Log) onTick(ctx *runtime.Context, m tick) {
	l.discountDelay(ctx.Now())
	l.scheduleTick(ctx)
	if l.node == nil {
		return
	}
	ctx.Meters().CommitIndex.Set(float64(l.committed))
	ctx.Meters().AppliedIndex.Set(float64(l.applied))
	l.sendHello(ctx)
	l.keepContact(ctx)
	l.watchSilence(ctx)
	l.watchCatalog(ctx)
	l.watchSnapshots(ctx)
	if !l.catchUpWithLearners(ctx) {
		for range 1 + m.skipped {
			l.node.Tick() // not before, or Raft would campaign
		}
	}
	l.advanceAll(ctx)
	l.reportStandby(ctx)
	l.reportStalls(ctx)
}

// onPropose appends commands that the coordinator has admitted, as one proposal. It replies only if they did not enter
// the log. Otherwise their outcome comes from the catalog.
func (l *Log) onPropose(ctx *runtime.Context, m *messages.Propose) {
	refusal := l.refuseProposal()
	if len(m.Encoded) == 0 { // Raft would panic
		refusal = model.Errorf(model.CodeInvalidArgument, "propose", "there is no command to log")
	}
	if refusal != nil {
		ctx.Reply(dropped(m, refusal))
		return
	}
	entries := make([]*raftpb.Entry, len(m.Encoded))
	for i, data := range m.Encoded {
		entries[i] = &raftpb.Entry{Data: data}
	}
	kind := raftpb.MessageType_MsgProp
	if err := l.node.Step(&raftpb.Message{Type: &kind, From: &l.cfg.RaftID, Entries: entries}); err != nil {
		ctx.Reply(dropped(m, model.Errorf(model.CodeOverloaded, "propose",
			"the log accepts no commands at the moment: %w", err)))
		return
	}
	for i, c := range m.Commands {
		l.encoded.add(c, m.Encoded[i])
	}
	l.advanceAll(ctx)
}

func (l *Log) refuseProposal() error {
	switch {
	case l.node == nil || !l.leading:
		return model.Errorf(model.CodeNoMaster, "propose", "this node does not lead the log")
	case l.silence.cutOff:
		return model.Errorf(model.CodeNoMaster, "propose", "this node is out of contact with the other voters")
	case l.diskFull:
		return model.Errorf(model.CodeClusterFull, "propose",
			"the disk of the log is full; free some space, the write is tried again")
	case l.window.overrun || !l.attached:
		return model.Errorf(model.CodeOverloaded, "propose", "the catalog is behind the log; the write is tried again")
	}
	return nil
}

func dropped(m *messages.Propose, err error) *messages.ProposeReply {
	r := &messages.ProposeReply{Header: messages.ReplyHeader(m.Header), Dropped: true, Error: messages.FromError(err)}
	for _, c := range m.Commands {
		r.Proposals = append(r.Proposals, c.Proposal)
	}
	return r
}

func (l *Log) onReadIndex(ctx *runtime.Context, m *messages.ReadIndex) {
	read := heldRead{from: ctx.Sender(), request: m.Header.GetRequest()}
	switch {
	case l.node == nil || !l.leading:
		l.refuseRead(ctx, read, model.CodeNoMaster, "this node does not lead the log")
	case !l.ownTermDone && len(l.held) >= maxHeldReads || len(l.reads) >= maxHeldReads:
		l.refuseRead(ctx, read, model.CodeOverloaded, "too many reads wait for the master")
	case !l.ownTermDone:
		l.held = append(l.held, read)
	case l.directIndex != 0:
		// The only voter needs neither Raft, which may wait for a full disk, nor entries that nobody can know of yet.
		ctx.Send(read.from, &messages.ReadIndexReply{
			Header: &messages.Header{Request: read.request}, Index: l.revealedIndex(), Term: l.term,
		})
	default:
		l.startRead(read)
		l.advanceAll(ctx)
	}
}

func (l *Log) refuseRead(ctx *runtime.Context, r heldRead, code model.Code, why string) {
	ctx.Send(r.from, &messages.ReadIndexReply{
		Header: &messages.Header{Request: r.request},
		Error:  messages.FromError(model.Errorf(code, "read index", "%s", why)),
	})
}

// interval returns the time between two heartbeats of a leader.
func (l *Log) interval() time.Duration { return time.Duration(l.cfg.HeartbeatTicks) * l.cfg.Tick }
