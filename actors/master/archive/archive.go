package archive

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	rules "tiercel/cluster/archive"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Config is set by the node.
type Config struct {
	Generation, Term uint64 // the epoch of this master: the cluster generation and the Raft term
	Fork             string // the id of that generation
	ClusterID        string
	// Every is the pause between two rounds, each of which extends the journal. If it is 0, the actor archives nothing,
	// and only prepares backups.
	Every time.Duration
	// CheckpointAfter is the number of journal segments that causes a checkpoint; 0 means the default.
	CheckpointAfter int
}

// Archive is the actor. The package comment describes its states.
type Archive struct {
	cfg Config
	propose.Proposer
	lastRequest uint64 // the number of the newest request of an operation

	// items are the files of the archive by path: those that a listing has found or this actor has written, without
	// those that it has deleted.
	items map[string]rules.Item
	// listed is false at the start and after a failure. No checkpoint starts or resumes until a listing is complete.
	listed bool
	// listingOutdated asks the next round for another listing, because files may have lost copies, new files get more
	// copies than before, or an upgrade was finalized. Unlike a false listed, it holds back no checkpoint.
	listingOutdated bool
	listedAt        time.Time // when the newest listing began

	// Further results of the newest listing.
	clusterID   string
	finalizedAt uint64       // the log index at which the newest upgrade was finalized
	unreadable  []rules.Item // files whose content cannot be read
	singleCopy  []rules.Item // files that have one copy, and that repair will not give a second
	lastWriteMs int64        // when the newest listed file was written, in Unix milliseconds

	// The two operations that can run concurrently. nil: there is none.
	journalOp  *operation // lists the archive, or extends or merges the journal
	checkpoint *checkpointing

	writeCopies int    // how many copies the newest write has got; 0: there was no write
	mergeAfter  uint64 // segments up to this log index cannot be merged
	merges      int    // the number of completed merges; every few of them cause a listing

	applied      uint64    // the applied index that the log has reported at the newest read
	truncatedTo  uint64    // the log is known to lack its entries up to this index
	coveredIndex uint64    // the archive has all that a recovery needs up to this log index; 0: not known yet
	upToDateAt   time.Time // when the archive last had all applied entries; the reported lag counts from then
	checkpointAt time.Time // when this actor last completed a checkpoint; zero if it has not

	// journalFailure says why journalOp has failed, and checkpointFailure why the checkpoint has; "" after a success. A
	// period of failure lasts while one of them is set.
	journalFailure, checkpointFailure string
	failingSince                      time.Time // the start of that period
	warned                            bool      // a warning was logged in that period

	backups []*backupWait // requests for backups that have no reply yet
}

// operation is a sequence of requests to other actors, of which one is in flight at a time.
type operation struct {
	what    string                                  // describes it in failures
	since   time.Time                               // when it last made progress; its timeout counts from then
	request uint64                                  // the number of the request that it waits for; 0: none
	onReply func(*runtime.Context, messages.Headed) // continues it with the reply to that request
	writing bool                                    // it has begun to write a file
}

// due is the timer message that starts a round.
type due struct{}

const (
	// firstRound is how soon a new master lists what an earlier one has archived. Until then it does not know how far
	// the archive is behind.
	firstRound = time.Second
	// listEveryRounds is the number of rounds after which the files are listed again in any case. A file can lose
	// copies without a message to this actor, as when compaction moves it to an ordinary volume.
	listEveryRounds = 30
	// wantedTimeout is the shorter timeout of a step of a journal write while the coordinator waits for the journal.
	wantedTimeout = 3 * time.Second
	// failureGrace is how long a period of failure is reported as recent. Writes fail for some seconds while volumes
	// are replaced, for example after the cluster has grown.
	failureGrace = 20 * time.Second
)

// New makes the actor.
func New(cfg Config) *Archive {
	return &Archive{cfg: cfg, Proposer: propose.New(), items: make(map[string]rules.Item)}
}

// Receive handles one message.
func (a *Archive) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		a.onStarted(ctx)
	case due:
		a.onDue(ctx)
	case *messages.JournalCovers:
		a.onJournalWanted(ctx, m)
	case *messages.DisksChanged, *messages.FinalizeUpgradeReply:
		a.listingOutdated = true
	case *messages.TrimMetadata:
		a.onTrim(ctx, m)
	case *messages.SnapshotAdvanced:
		a.onSnapshotAdvanced(ctx)
	case *messages.SnapshotTaken:
		a.onSnapshot(ctx, m)
	case *messages.CommitReply:
		a.OnOutcomes(ctx, m)
	case *messages.PrepareBackup:
		a.onPrepareBackup(ctx, m)
	case *messages.ReleaseBackup:
		a.onReleaseBackup(ctx, m)
	case *messages.DescribeArchive:
		a.onDescribe(ctx, m)
	case *messages.Progress:
		a.onProgress(ctx, m)
	case messages.Headed: // last, because it matches every message with a header
		a.onReply(ctx, m)
	}
}

func (a *Archive) onStarted(ctx *runtime.Context) {
	a.Start(ctx)
	a.lastRequest = ctx.Rand() >> 16 << 16 // random, so that replies from before a restart do not match
	a.upToDateAt = ctx.Now()
	ctx.After(min(a.roundInterval(), firstRound), due{})
}

// enabled reports whether the actor writes an archive.
func (a *Archive) enabled() bool { return a.cfg.Every > 0 }

// failing reports whether a period of failure has begun and not ended.
func (a *Archive) failing() bool { return a.journalFailure != "" || a.checkpointFailure != "" }

// roundInterval returns the pause between two rounds. There are rounds without an archive, too, because they retry and
// time out the steps of backups.
func (a *Archive) roundInterval() time.Duration {
	if !a.enabled() {
		return time.Second
	}
	return a.cfg.Every
}

// onDue runs a round: it gives up work that has stalled, and starts the next journal operation unless one is running.
func (a *Archive) onDue(ctx *runtime.Context) {
	pause := a.roundInterval()
	if !a.listed && !a.failing() {
		// A listing is discarded while this master's epoch is not in the log. That passes soon, and the entries that
		// the previous master has not archived should not wait for a long interval. The first failure of a part of a
		// checkpoint also leads here, and the checkpoint then resumes soon.
		pause = min(pause, firstRound)
	}
	ctx.After(pause, due{})

	a.Expire(ctx.Now()) // forgets proposed commands whose outcome is lost
	a.sweepBackups(ctx)
	for _, op := range a.operations() {
		if ctx.Now().Sub(op.since) > stepTimeout.Get(ctx) {
			a.fail(ctx, op, "it got no answer in time")
		}
	}

	if !a.enabled() || a.journalOp != nil {
		return
	}
	listingIsOld := ctx.Now().Sub(a.listedAt) > listEveryRounds*a.cfg.Every
	if !a.listed || a.listingOutdated || listingIsOld {
		a.list(ctx, "") // its end calls startDueWork
		return
	}
	a.startDueWork(ctx)
}

// onJournalWanted extends the journal ahead of the next round. The coordinator sends the message each time that it
// cannot drop a volume because the journal does not cover m.Index, so the space of that volume depends on the journal.
func (a *Archive) onJournalWanted(ctx *runtime.Context, m *messages.JournalCovers) {
	if !a.enabled() || a.coveredIndex >= m.Index {
		return
	}
	if op := a.journalOp; op != nil {
		// A write may get no reply if its volume was sealed meanwhile. It is given up early, so that the coordinator's
		// next message can start another attempt.
		if op.writing && ctx.Now().Sub(op.since) > wantedTimeout {
			a.fail(ctx, op, "it got no answer in time")
		}
		return
	}
	switch {
	case a.listed:
		a.startDueWork(ctx)
	case a.journalFailure != "": // repeat the failed operation now; it must begin with a listing
		a.list(ctx, "")
	default:
		// This master has no listing yet, or a checkpoint has failed. The next round lists the files.
	}
}

// operations returns the running operations. A paused checkpoint waits for nothing, so it is not among them.
func (a *Archive) operations() (running []*operation) {
	if a.journalOp != nil {
		running = append(running, a.journalOp)
	}
	if a.checkpoint != nil && !a.checkpoint.paused {
		running = append(running, &a.checkpoint.operation)
	}
	return running
}

// expectReply returns the header for the next request of an operation, and restarts its timeout. then is called at most
// once, with the reply of type R, unless the operation is given up first.
func expectReply[R messages.Headed](
	a *Archive, ctx *runtime.Context, op *operation, then func(*runtime.Context, R),
) *messages.Header {
	a.lastRequest++
	op.request = a.lastRequest
	op.since = ctx.Now()
	op.onReply = func(ctx *runtime.Context, m messages.Headed) {
		if reply, ok := m.(R); ok {
			op.request = 0
			then(ctx, reply)
		}
	}
	return &messages.Header{Request: a.lastRequest}
}

// onProgress restarts the timeout of an operation whose content is still being transferred, so that a slow network
// does not make it fail.
func (a *Archive) onProgress(ctx *runtime.Context, m *messages.Progress) {
	for _, op := range a.operations() {
		if slices.Contains(m.Requests, op.request) {
			op.since = ctx.Now()
		}
	}
}

// onReply passes a reply to the operation that waits for it. A late reply to an abandoned operation matches none.
func (a *Archive) onReply(ctx *runtime.Context, m messages.Headed) {
	for _, op := range a.operations() {
		if op.request != 0 && op.request == m.GetHeader().GetRequest() {
			op.onReply(ctx, m)
		}
	}
}

// fail gives up a journal operation, or pauses or gives up the checkpoint. A single failed write is normal, because its
// volume can be sealed at any time. So only a repeated failure is logged, once in each period of failure.
func (a *Archive) fail(ctx *runtime.Context, op *operation, why string) {
	if !a.failing() {
		a.failingSince = ctx.Now()
		a.warned = false
	}
	// A write that has timed out may still have been committed, so items cannot be trusted until the next listing.
	a.listed = false

	var repeated bool
	if op == a.journalOp {
		repeated = a.journalFailure != ""
		a.journalOp = nil
		a.journalFailure = op.what + ": " + why
	} else {
		a.checkpoint = a.checkpoint.pause() // nil if it cannot resume at the failed part, and must start over
		repeated = a.checkpoint == nil || a.checkpoint.failures > 1
		if repeated { // one failed part does not show in the status either
			a.checkpointFailure = op.what + ": " + why
		}
	}

	if repeated && !a.warned {
		a.warned = true
		ctx.Log().Warn("the archive of the catalog is not up to date; a recovery would miss the latest changes",
			"step", op.what, "reason", why)
	}
}

// list requests a page of the archive's files from the catalog, together with the cluster row. after is the path after
// which the page begins; "" starts a new listing.
func (a *Archive) list(ctx *runtime.Context, after string) {
	a.journalOp = &operation{what: "list the archive"}
	if after == "" {
		a.unreadable = nil
		a.singleCopy = nil
		a.listingOutdated = false
		a.listedAt = ctx.Now()
		// A routine listing keeps the items: they are still right, and the status reports them meanwhile.
		if !a.listed {
			clear(a.items)
		}
	}
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), &messages.Lookup{
		Header: expectReply(a, ctx, a.journalOp, a.onListed),
		Items: []*messages.LookupItem{
			// An empty selection leaves out all volume rows.
			{Kind: &messages.LookupItem_Status{Status: &messages.ClusterStatus{Select: &messages.VolumeSelection{}}}},
			{Kind: &messages.LookupItem_List{List: &messages.List{
				Tenant: model.SystemTenant, After: after, Limit: model.MaxListLimit,
			}}},
		},
	})
}

// onListed records a page of the listing. After the last page, it starts the work that is due.
func (a *Archive) onListed(ctx *runtime.Context, m *messages.LookupReply) {
	if len(m.Answers) != 2 {
		return // the operation times out
	}
	cluster := m.Answers[0].GetStatus().GetCluster()
	page := m.Answers[1].GetList()
	// Until the catalog has applied the start of this master's epoch, it may lack files of the previous master.
	inOwnEpoch := cluster.GetTerm() == a.cfg.Term && cluster.GetGeneration() == a.cfg.Generation
	if page == nil || page.Error != nil || !inOwnEpoch {
		// Even a routine listing must be repeated now, because it has emptied a.unreadable. A plan would take an
		// unreadable merged segment for intact, and delete the segments from which it was made.
		a.journalOp = nil
		a.listed = false
		return
	}

	a.clusterID = cluster.ClusterId
	a.finalizedAt = cluster.FinalizedAt
	for _, file := range page.Files {
		a.noteListedFile(file)
	}
	if page.Next != "" {
		a.list(ctx, page.Next)
		return
	}

	if a.coveredIndex == 0 && a.lastWriteMs > 0 {
		// This master has covered nothing yet. The entries that are not archived may be older than its start, so the
		// lag counts from the last write of the previous master.
		a.upToDateAt = time.UnixMilli(a.lastWriteMs)
	}
	a.journalOp = nil
	a.listed = true
	a.startDueWork(ctx)
}

// noteListedFile records a listed file if it is a part of a checkpoint or a segment of the journal.
func (a *Archive) noteListedFile(file *messages.ListedFile) {
	item, ok := rules.Parse(file.Path)
	if !ok {
		return
	}
	item.Bytes = file.Row.GetSizeBytes()
	a.items[file.Path] = item
	if file.Unreadable {
		a.unreadable = append(a.unreadable, item)
	}
	if file.SingleCopy {
		a.singleCopy = append(a.singleCopy, item)
	}
	a.lastWriteMs = max(a.lastWriteMs, file.Row.GetModifiedUnixMs())
}

// plan asks the rules which files to write and to delete. It changes nothing.
func (a *Archive) plan() rules.Output {
	in := rules.Input{
		Generation: a.cfg.Generation, Items: make([]rules.Item, 0, len(a.items)), Gone: a.truncatedTo,
		Segments: a.cfg.CheckpointAfter, MergeAfter: a.mergeAfter, Unreadable: a.unreadable,
		FinalizedAt: a.finalizedAt,
	}
	// A file with one copy causes a new checkpoint. While new files get only one copy, too, that checkpoint would be no
	// safer, and would cause the next one.
	if a.writeCopies > 1 {
		in.SingleCopy = a.singleCopy
	}
	for _, path := range slices.Sorted(maps.Keys(a.items)) {
		in.Items = append(in.Items, a.items[path])
	}
	if a.checkpoint != nil {
		in.Under = a.checkpoint.index // so that the parts of this incomplete checkpoint are not deleted
	}
	return rules.Plan(in)
}

// startDueWork deletes obsolete files, starts or resumes a checkpoint, and starts the next segment of the journal. No
// journal operation may be running.
func (a *Archive) startDueWork(ctx *runtime.Context) {
	plan := a.plan()
	a.retire(ctx, plan.Retire)

	// listed is false here if the checkpoint has failed during the journal operation that has just ended. The
	// checkpoint then waits for the next listing, but the journal continues.
	if a.listed {
		switch {
		case a.checkpoint != nil:
			a.resumeCheckpoint(ctx)
		case plan.Checkpoint:
			a.beginCheckpoint(ctx)
		default:
			a.checkpointFailure = "" // no checkpoint is needed, so an earlier failure does not matter any more
		}
	}

	// The next segment begins after plan.Journaled. It is useful only if it continues a checkpoint without a gap. If
	// the log has been truncated beyond the end of the journal, the plan asks for a new checkpoint, and the journal
	// continues from that one.
	hasCheckpoint := plan.Newest != 0
	logHasNextEntry := plan.Journaled >= a.truncatedTo
	if hasCheckpoint && logHasNextEntry {
		a.readJournal(ctx, plan.Journaled)
	}
}

// retire deletes files that no recovery needs any more. A file stays in items until its deletion is confirmed, so a
// later round deletes those that fail or exceed the limit of a round.
func (a *Archive) retire(ctx *runtime.Context, items []rules.Item) {
	for _, item := range items[:min(len(items), maxRetires.Get(ctx))] {
		path := item.Path()
		deletion := &messages.Command{Kind: &messages.Command_DeleteFile{DeleteFile: &messages.DeleteFile{
			Tenant: model.SystemTenant, Path: path,
		}}}
		a.Propose(ctx, deletion, func(ctx *runtime.Context, outcome *messages.CommitOutcome) {
			err := outcome.Result.Err("retire")
			gone := err == nil || model.CodeOf(err) == model.CodeNotFound // an earlier round may have deleted it
			// A command that never entered the log has no result, and so no error either.
			if gone && !outcome.Dropped {
				delete(a.items, path)
			}
		})
	}
}

// markCovered records that the archive has all that a recovery needs up to a log index, and when it was last up to
// date. It tells the coordinator, which drops a volume only when a recovered catalog would not refer to it.
func (a *Archive) markCovered(ctx *runtime.Context, index uint64, upToDateAt time.Time) {
	a.journalFailure = ""
	a.coveredIndex = max(a.coveredIndex, index) // a checkpoint can end after the journal has passed it
	a.upToDateAt = upToDateAt
	ctx.Send(ctx.Runtime().Local(messages.CoordinatorPath),
		&messages.JournalCovers{Index: a.coveredIndex, Generation: a.cfg.Generation})
}

// onDescribe reports the state of the archive, for the status and the metrics.
func (a *Archive) onDescribe(ctx *runtime.Context, m *messages.DescribeArchive) {
	plan := a.plan()
	reply := &messages.DescribeArchiveReply{
		Header:          messages.ReplyHeader(m.Header),
		JournalIndex:    a.coveredIndex,
		Applied:         a.applied,
		IntervalMs:      a.cfg.Every.Milliseconds(),
		LagMs:           ctx.Now().Sub(a.upToDateAt).Milliseconds(),
		Failure:         cmp.Or(a.journalFailure, a.checkpointFailure),
		FailureIsRecent: a.failing() && ctx.Now().Sub(a.failingSince) < failureGrace,
		CheckpointIndex: plan.Newest,
		CheckpointBytes: plan.Bytes,
		StoredBytes:     a.storedBytes(),
		Copies:          uint32(a.writeCopies),
	}
	if !a.checkpointAt.IsZero() {
		reply.CheckpointUnixMs = a.checkpointAt.UnixMilli()
	}
	if plan.SingleCopy { // a recovery needs an older file with one copy, however many the new ones get
		reply.Copies = 1
	}
	ctx.Reply(reply)
}

// storedBytes returns the size of all files of the archive, without their further copies.
func (a *Archive) storedBytes() (sum uint64) {
	for _, item := range a.items {
		sum += item.Bytes
	}
	return sum
}
