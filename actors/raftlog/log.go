package raftlog

import (
	"sync/atomic"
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

// Config holds the settings and dependencies of the log actor.
type Config struct {
	RaftID             uint64        // random, stored in the data directory, and never reused
	Tick               time.Duration // the length of one Raft tick
	HeartbeatTicks     int           // ticks between two heartbeats of a leader
	ElectionTicks      int           // Raft's election timeout; silence.go usually campaigns earlier
	SnapshotEveryBytes int64         // the log grows by at least this much between two regular snapshots
	MemoryBytes        int           // limits the committed entries in memory; older ones are read from disk
	// Takeover is the newest manual takeover by this node, if any. It overrides the voters of the entries before it.
	Takeover logconf.Takeover

	// OpenWAL opens the write-ahead log. It first closes the one that this actor had open before a restart, so that two
	// never write to the same directory.
	OpenWAL func() (*wal.Log, *wal.Recovery, error)
	// ReadIndex publishes the direct read index to the goroutines that read the catalog without a message to any actor.
	// Such a read must see at least that index, and 0 forbids such reads. See updateDirectIndex.
	ReadIndex func(index uint64)
	// Published returns the highest index whose effects the catalog may have shown, also before it was restarted.
	Published func() uint64
	// Identity returns the content of node.yaml, the file with this node's ids and its cluster generation.
	Identity func() datadir.NodeFile
	// UpdateNode changes node.yaml durably. It blocks.
	UpdateNode func(func(*datadir.NodeFile)) error
	// MarkLog writes the log mark: a file outside the log that says how far the log of a sole voter is durable. It lets
	// the next start detect a log that has lost its end.
	MarkLog func(raftID, index uint64) error
	// TermStarts, if not nil, receives the masters in the catalog, for HasMark.
	TermStarts *atomic.Pointer[[]*messages.TermStart]
	// CommitMarks, if not nil, holds the commit mark: how far this log was committed, as the node's disks know it.
	CommitMarks interface {
		MarkCommit(datadir.CommitMark)
		CommitMark() datadir.CommitMark
	}
	// Steps runs offloaded work in the order in which it was requested: the calls of OpenWAL, and the changes of
	// node.yaml about a restored disk. It must outlive restarts of the actor, because offloaded work does.
	Steps *vfs.Sequences[string]
}

const (
	// maxWaitingReads limits both Log.heldReads and Log.pendingReads.
	maxWaitingReads = 4096
	// maxUncommittedBytes limits a leader's uncommitted entries. Raft drops further proposals.
	maxUncommittedBytes = 64 << 20
	// fullDiskRetry is the pause before an append is repeated on a full disk.
	fullDiskRetry = 250 * time.Millisecond
)

// Log is the log actor. Only its message handlers use its fields. Offloaded work shares the write-ahead log with them,
// and returns its result as a message.
type Log struct {
	cfg Config

	// The start (open.go) sets wal, storage and state first, and node last.
	wal     *wal.Log
	storage *storage      // the log as Raft reads it
	node    *raft.RawNode // nil until the start is complete
	// newestReport is the catalog's newest report of its position while the startState is being read, or nil.
	newestReport *messages.CatalogLoaded

	// Persisting (ready.go). Raft hands over its work in batches of type Ready, and they are handled one at a time.
	ready      *pendingReady     // the Ready that is not durable yet, or nil
	state      *raftpb.HardState // term, vote and commit index of the newest Ready; durable with the next append
	diskBusy   bool              // an append is in flight
	diskFull   bool              // the last append failed for lack of space
	diskPaused bool              // that append waits for retryDisk

	// Delivery to the catalog (deliver.go). Usually applied <= delivered <= committed, but a catalog that has just
	// installed the leader's snapshot is ahead of the log.
	attached          bool   // the catalog has reported its position, so entries can be delivered
	committed         uint64 // newest index that is committed and durable here
	delivered         uint64 // newest index that was sent to the catalog
	applied           uint64 // newest index that the catalog has applied
	window            window // limits the entries between applied and delivered
	stall             stall  // for how long the catalog has applied nothing
	readingForCatalog bool   // a read of the write-ahead log for the catalog is in flight
	rebuilds          int    // RebuildIndex requests since the catalog last applied an entry
	// replayReportedAt is when the running delivery from disk began or was last logged. It is zero if there is none.
	replayReportedAt time.Time
	encodedPuts      encodedPuts // proposed commands that the catalog need not decode again

	// Leadership (lead.go), as of the newest Ready. Raft's own state may be ahead while that Ready is being persisted.
	leading bool
	leader  uint64 // Raft id of the leader, or raft.None
	term    uint64
	// A new leader knows that its commit index is complete only when an entry of its own term is committed.
	ownTermIndex   uint64 // the first such entry, or 0
	ownTermApplied bool   // the catalog has applied that entry, so reads can be served

	// Reads (lead.go).
	directIndex  uint64                 // see updateDirectIndex; 0 if reads need a quorum's confirmation
	heldReads    []readRequest          // wait for ownTermApplied
	pendingReads map[uint64]readRequest // wait for a quorum's confirmation, by the id that Raft was given
	lastReadID   uint64
	sentReads    logconf.SentReads // to reject confirmations of reads that this leader has not sent

	// Voters and learners (members.go, standby.go, lag.go).
	conf            *raftpb.ConfState     // as of committed
	confChangeIndex uint64                // no further change is proposed until the catalog has applied this index
	replacement     logconf.Replacement   // of one standby by another
	standby         standbyState          // as last reported to the coordinator
	stalledVoters   []uint64              // likewise: the voters that have not worked for faultIntervals
	faults          map[uint64]voterFault // of the voters that do not work now
	commitTimes     commitTimes           // to measure the lag of followers in time

	// Snapshots of the local catalog (snapshot.go).
	snapshotIndex   uint64       // of the newest one; the log is truncated below it when the next one is complete
	snapshotRows    uint64       // rows of the catalog at its newest snapshot, or when it was loaded
	bytesSinceSnap  int64        // appended to the log since the last one began
	snapshotAt      time.Time    // when the last one began
	snapshotting    bool         // the catalog is taking one
	snapshotHurried bool         // the catalog was told to finish it without pauses
	snapshotSuspect bool         // the file of the newest one may be damaged or missing
	snapshotWaiters []*actor.PID // receive the outcome of the next one

	// A snapshot from the leader (snapshot.go). The catalog fetches and installs it before Raft sees the message.
	incomingSnapshot  *raftpb.Message // nil if there is none
	incomingInstalled bool            // the catalog has it, and Raft gets the message after the pending Ready

	// Contact with the other members, and elections.
	peers       peers
	prefetching bool       // a read of the write-ahead log for followers is in flight (followers.go)
	tickDue     time.Time  // when the next tick should arrive; zero before the first
	lastCommit  lastCommit // to detect an idle log (idle.go)
	silence     silence    // when this node campaigns, and whether it leads without a quorum
	leaderless  leaderless // for how long there has been no leader, and why
	succession  succession // how this node came to lead

	// Detection of disks that were restored from an older state (history.go, lone_voter.go).
	termStarts  []*messages.TermStart // in the catalog, as of applied
	history     *restored.History     // what the other members know about this node's log
	helloSentAt time.Time             // when this node last asked them
	loneVoter   restored.LoneVoter    // a sole voter's wait for its learners, before it leads
	// givingUp is set, and never cleared, when this node must no longer act under its Raft id: its log has lost
	// entries, or it was removed from the group.
	givingUp bool
}

// readRequest identifies a ReadIndex request that is answered later.
type readRequest struct {
	from    *actor.PID
	request uint64 // the sender's number for it
}

// New returns a log actor. It opens the write-ahead log when it is started.
func New(cfg Config) *Log {
	return &Log{
		cfg:          cfg,
		pendingReads: make(map[uint64]readRequest),
		conf:         &raftpb.ConfState{},
		peers:        newPeers(),
		silence:      newSilence(),
		history:      restored.New(cfg.RaftID, time.Duration(cfg.HeartbeatTicks)*cfg.Tick),
	}
}

// tick is the timer message that drives Raft's clock. An idle log wakes up less often, and skipped counts the further
// ticks that have passed.
type tick struct{ skipped int }

// retryDisk is the timer message that ends the pause after an append to a full disk.
type retryDisk struct{}

// Receive handles one message.
func (l *Log) Receive(ctx *runtime.Context, msg any) {
	// Other goroutines read the catalog at the direct read index. Any message may add a voter or end this node's
	// leadership, so the index is withdrawn first. It then also stays withdrawn if the handler panics.
	l.cfg.ReadIndex(0)
	hadOtherMembers := !l.isSoleVoter() || l.hasLearners()

	if !l.givingUp {
		l.dispatch(ctx, msg)
	} else if m, ok := msg.(*gaveUp); ok {
		// A log that is being given up must not vote, confirm or deliver anything. It only waits for node.yaml to
		// record that.
		l.onGaveUp(ctx, m)
	}

	l.updateDirectIndex(hadOtherMembers)
	l.cfg.ReadIndex(l.directIndex)
}

// updateDirectIndex sets the index at which reads need no confirmation by a quorum, or 0 if they need one.
//
// A sole voter is its own quorum, so no other leader can exist. Its reads are linearizable if they include every entry
// whose effect a client may have seen, on this node or on another. hadOtherMembers reports whether the group had other
// voters or learners before the current message.
func (l *Log) updateDirectIndex(hadOtherMembers bool) {
	leadsAlone := l.leading && l.ownTermApplied && l.isSoleVoter() && !l.givingUp
	switch {
	case !leadsAlone:
		l.directIndex = 0
	case l.hasLearners():
		// Learners serve reads, too, up to the commit index that they were sent. That index is ahead of l.committed
		// while a change of the configuration waits for the disk.
		l.directIndex = max(l.committed, l.state.GetCommit())
	case hadOtherMembers:
		// The last other member has just been removed. Raft may still hold unsent messages for it, and these can
		// carry any commit index up to Raft's own.
		l.directIndex = l.node.BasicStatus().GetCommit()
	case l.directIndex == 0:
		// The node has just become a leader without other members. The index is set once and then stays, although
		// l.committed grows: only the local catalog reveals later entries, and readers also wait for what it has
		// published. So they need not wait for entries that are committed but not yet applied.
		l.directIndex = l.committed
	}
}

// dispatch calls the handler of a message. The package comment lists the senders.
func (l *Log) dispatch(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		l.onStarted(ctx)
	case *actor.Restarting, *actor.Stopping:
		l.leading = false // so that Receive withdraws the direct read index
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
	case *messages.LookupReply: // from the leader's catalog, about a snapshot that contradicts this log (compare.go)
		l.onLeaderStatus(ctx, m)
	case *truncated:
		l.onTruncated(ctx, m)
	case *messages.LogMembers:
		l.onLogMembers(m)
	case *messages.CandidateRanks:
		l.onCandidateRanks(m)
	case *messages.HeartbeatAck: // passed on only if it says that this node was removed from the group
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
	case *messages.StandbyMatch: // an empty one, with which the coordinator asks for the standby's state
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

// onTick runs the periodic checks, and advances Raft's clock.
func (l *Log) onTick(ctx *runtime.Context, m tick) {
	l.discountLateTick(ctx.Now()) // before scheduleTick overwrites l.tickDue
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

	// After its start, a sole voter first fetches the entries that only its learners have. Raft's clock stands still
	// meanwhile: at its election timeout, Raft would campaign and win without those entries.
	catchingUp := l.catchUpWithLearners(ctx)
	if !catchingUp {
		for range 1 + m.skipped {
			l.node.Tick()
		}
	}

	l.advanceAll(ctx)
	l.reportStandby(ctx)
	l.reportStalls(ctx)
}

// onPropose appends a batch of the coordinator's commands to the log, either all of them or none. It replies only if
// they were not appended. Otherwise the catalog reports their outcomes when it applies them. m.Encoded[i] is the
// encoding of m.Commands[i].
func (l *Log) onPropose(ctx *runtime.Context, m *messages.Propose) {
	if len(m.Encoded) == 0 { // Raft panics on a proposal without entries
		ctx.Reply(droppedReply(m, model.Errorf(model.CodeInvalidArgument, "propose", "there is no command to log")))
		return
	}
	if err := l.refuseProposal(); err != nil {
		ctx.Reply(droppedReply(m, err))
		return
	}

	// RawNode.Propose takes a single entry, so the batch is passed as one message instead.
	entries := make([]*raftpb.Entry, len(m.Encoded))
	for i, data := range m.Encoded {
		entries[i] = &raftpb.Entry{Data: data}
	}
	kind := raftpb.MessageType_MsgProp
	if err := l.node.Step(&raftpb.Message{Type: &kind, From: &l.cfg.RaftID, Entries: entries}); err != nil {
		ctx.Reply(droppedReply(m, model.Errorf(model.CodeOverloaded, "propose",
			"the log accepts no commands at the moment: %w", err)))
		return
	}

	// encodedPuts is a queue whose head is compared with each committed entry. A command that Raft has not accepted
	// would never be committed, and would block it.
	for i, command := range m.Commands {
		l.encodedPuts.add(command, m.Encoded[i])
	}
	l.advanceAll(ctx)
}

// refuseProposal returns why nothing can be appended to the log now, or nil. All reasons are temporary.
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
		// The catalog has too many entries to apply, or gets none while it rebuilds its index. This backpressure keeps
		// the log from running ever further ahead of it.
		return model.Errorf(model.CodeOverloaded, "propose", "the catalog is behind the log; the write is tried again")
	}
	return nil
}

// droppedReply returns the reply which says that none of the commands in m has entered the log.
func droppedReply(m *messages.Propose, reason error) *messages.ProposeReply {
	reply := &messages.ProposeReply{
		Header: messages.ReplyHeader(m.Header), Dropped: true, Error: messages.FromError(reason),
	}
	for _, command := range m.Commands {
		reply.Proposals = append(reply.Proposals, command.Proposal)
	}
	return reply
}

// onReadIndex answers a gateway, now or later, with the index that a catalog must have applied for a linearizable read.
func (l *Log) onReadIndex(ctx *runtime.Context, m *messages.ReadIndex) {
	read := readRequest{from: ctx.Sender(), request: m.Header.GetRequest()}
	tooManyHeld := !l.ownTermApplied && len(l.heldReads) >= maxWaitingReads
	tooManyPending := len(l.pendingReads) >= maxWaitingReads
	switch {
	case l.node == nil || !l.leading:
		l.refuseRead(ctx, read, model.CodeNoMaster, "this node does not lead the log")
	case tooManyHeld || tooManyPending:
		l.refuseRead(ctx, read, model.CodeOverloaded, "too many reads wait for the master")
	case !l.ownTermApplied:
		// The commit index may still lack acknowledged writes of earlier terms, for example right after a restart. Raft
		// would answer a sole voter with that old index. onApplied starts the held reads.
		l.heldReads = append(l.heldReads, read)
	case l.directIndex != 0:
		// A sole voter bypasses Raft, whose answer would wait behind a pending append, even on a full disk.
		// revealedIndex also covers what the catalog has published beyond directIndex, because the sender waits only
		// for the index that it gets.
		ctx.Send(read.from, &messages.ReadIndexReply{
			Header: &messages.Header{Request: read.request}, Index: l.revealedIndex(), Term: l.term,
		})
	default:
		// Raft confirms with a quorum that this node still leads, and finishReads replies. A leader that is cut off
		// gets no confirmation, so the read waits until the contact returns or the leader steps down.
		l.startRead(read)
		l.advanceAll(ctx)
	}
}

func (l *Log) refuseRead(ctx *runtime.Context, read readRequest, code model.Code, reason string) {
	ctx.Send(read.from, &messages.ReadIndexReply{
		Header: &messages.Header{Request: read.request},
		Error:  messages.FromError(model.Errorf(code, "read index", "%s", reason)),
	})
}

// heartbeatInterval returns the time between two heartbeats of a leader.
func (l *Log) heartbeatInterval() time.Duration {
	return time.Duration(l.cfg.HeartbeatTicks) * l.cfg.Tick
}

// isSoleVoter reports whether this node is the only voter, also counting the outgoing half of a joint configuration.
func (l *Log) isSoleVoter() bool {
	return len(l.conf.Voters) == 1 && l.conf.Voters[0] == l.cfg.RaftID && len(l.conf.VotersOutgoing) == 0
}

func (l *Log) hasLearners() bool { return len(l.conf.GetLearners()) > 0 }
