package compaction

import (
	"cmp"
	"slices"
	"time"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// moveStep says what a move waits for. A move goes through the steps in order, with two exceptions: it skips a wait
// that is not needed, and it returns from moveCopying to moveAwaitsTarget if the source could not be read.
//
// Any other failure or timeout ends the move. That is safe in every step: files refer to the old record until the
// commit, and a copy that is never committed is only dead space. bandwidth.go handles the two waits for bandwidth.
type moveStep uint8

const (
	moveAwaitsBandwidth moveStep = iota // the job's bandwidth limit must allow the read
	moveAwaitsTarget                    // the coordinator must grant an open volume
	moveAwaitsMembers                   // the bandwidth limit of each member of that volume must allow the write
	moveCopying                         // its primary reads the record from a source, and appends it
	moveAwaitsSync                      // every member must have synced the new record
	moveCommitting                      // MoveRecord points the references at the new record
)

// move is one record on its way to another volume. Its content never reaches this actor.
type move struct {
	id     uint64 // the request number in all steps, so a reply is matched by id and step; see moveAt
	pass   *pass
	record *messages.NamedExtent // the old location, its file, and the scheme that its encoding rule asks for
	from   *messages.VolumeRow   // the volume that it leaves, as of the start of the move
	wanted rules.Target          // the kind of volume to ask for

	step        moveStep
	stepBeganAt time.Time // Progress of a copy, and each poll of watermarks, begin the step anew
	progressAt  time.Time // of the grant of bandwidth, the order to copy, or the latest progress since then
	orderedAt   time.Time // of the order to copy; zero once measure has recorded the duration

	triedSources []string             // disks, in order; the last is the source of the current copy
	grant        *messages.BeginGrant // the target volume; nil before the first grant
	newExtent    *messages.Extent     // the location in the target; nil until the record is copied
	syncedOn     []string             // members of the target that have synced it
	watermarks   map[string]uint64    // how far the other members have synced, by disk
	proposal     uint64               // number of the newest MoveRecord
}

// startMove starts to move a record that a pass has listed, or leaves it for a later pass.
func (c *Compactor) startMove(ctx *runtime.Context, p *pass, record *messages.NamedExtent) {
	// The volume may have become unmovable since the pass began. Records below fromOffset are skipped because the
	// previous pass gave up there: otherwise a run of bad records would block the good ones behind it for ever.
	from := c.rows[record.Extent.Volume]
	backoff, movable := p.backoffs[record.Extent.Volume]
	if !movable || from == nil || record.Extent.Offset < backoff.fromOffset {
		return
	}
	if p.failedMoves[from.Id] >= maxFailedMoves {
		p.skippedFrom[from.Id] = cmp.Or(p.skippedFrom[from.Id], record.Extent.Offset)
		return
	}

	// The entry marks the volume as tried, so that it gets a backoff if no move succeeds.
	if _, tried := p.moved[from.Id]; !tried {
		p.moved[from.Id] = false
	}
	wanted, ok := c.targetOf(p, from, record)
	if !ok {
		return
	}

	c.lastRequest++
	m := &move{
		id: c.lastRequest, pass: p, record: record, from: from, wanted: wanted, progressAt: ctx.Now(),
		watermarks: make(map[string]uint64),
	}
	c.moves = append(c.moves, m)
	p.inFlightMoves++
	p.inFlightBytes += record.Extent.BodyBytes
	c.enterStep(ctx, m, moveAwaitsBandwidth)
	c.requestBandwidth(ctx, m)
}

// enterStep sets the step of a move, and starts the timeout of that step.
func (c *Compactor) enterStep(ctx *runtime.Context, m *move, step moveStep) {
	m.step = step
	m.stepBeganAt = ctx.Now()
}

// moveAt returns the move with an id if it is at a step. It returns nil otherwise, as for a late or duplicate reply.
func (c *Compactor) moveAt(id uint64, step moveStep) *move {
	i := slices.IndexFunc(c.moves, func(m *move) bool { return m.id == id && m.step == step })
	if i < 0 {
		return nil
	}
	return c.moves[i]
}

// remainingSources returns the disks from which a move has not tried to read yet, the best first. reader is the disk
// that will do the copy, or "" if only the number of sources matters.
func (c *Compactor) remainingSources(m *move, reader string) []string {
	// A coded record is read from several members together. They count as one source, whose name is empty.
	if m.from.Scheme().Coded() {
		if len(m.triedSources) > 0 {
			return nil
		}
		return []string{""}
	}

	var local, healthy, doubtful, damaged []string
	for _, member := range m.from.Members {
		disk := member.Disk
		if slices.Contains(m.triedSources, disk) || !c.isSource(m.from, member) {
			continue
		}
		switch {
		case member.Damaged:
			// Most records of a damaged copy are intact, and the read verifies the checksums.
			damaged = append(damaged, disk)
		// The reader has just been granted as a primary, so its own copy counts as local whatever the last round saw.
		case disk != reader && (c.space.Offline[disk] || c.space.Failed[disk]):
			doubtful = append(doubtful, disk)
		case messages.NodeOf(disk) == messages.NodeOf(reader):
			local = append(local, disk)
		case disk == m.pass.Source: // concurrent passes prefer different disks, which spreads the reads
			healthy = slices.Insert(healthy, 0, disk)
		case c.onHealthyWorker(disk):
			healthy = append(healthy, disk)
		default:
			doubtful = append(doubtful, disk)
		}
	}
	return slices.Concat(local, healthy, doubtful, damaged)
}

// isSource reports whether records are worth reading from a member of a replicated volume.
func (c *Compactor) isSource(row *messages.VolumeRow, member *messages.VolumeMember) bool {
	// In a salvage, many records fail on every other source, and a disk that does not respond would add a timeout to
	// each of them. A failed disk may count as offline, too, but its node still reports it, and some of its reads may
	// work.
	unresponsive := c.space.Offline[member.Disk] && !c.space.Failed[member.Disk]
	if unresponsive && c.space.NeedsSalvage(row) {
		return false
	}
	if member.Damaged || member.Whole() {
		return true
	}
	// An unverified copy may be short, so only a salvage uses it, and not if a job is still creating it or if its disk
	// has reported that it is absent.
	return member.Job == 0 && !member.Absent && c.space.NeedsSalvage(row)
}

// onHealthyWorker reports whether the log has the worker of a disk as healthy.
func (c *Compactor) onHealthyWorker(disk string) bool {
	i, known := slices.BinarySearch(c.nodes, messages.NodeOf(disk))
	return known && c.workers[i].State == messages.WorkerState_HEALTHY
}

// requestTarget asks the coordinator for a target volume, or gives the record up if no source is left. Each source gets
// a new grant, because the previous target may have been sealed while the previous source was silent.
func (c *Compactor) requestTarget(ctx *runtime.Context, m *move) {
	if len(c.remainingSources(m, "")) == 0 {
		// A salvage must expect bad records. If they fail quickly, they delay no other volume, so they do not make the
		// pass skip the good records behind them.
		failedSlowly := ctx.Now().Sub(m.progressAt) >= slowFailure
		if failedSlowly || !c.space.NeedsSalvage(m.from) {
			m.pass.failedMoves[m.from.Id]++
		}
		c.reportUnreadable(ctx, m)
		c.endMove(ctx, m)
		return
	}

	c.enterStep(ctx, m, moveAwaitsTarget)
	item := &messages.BeginItem{
		Item: m.id, Tier: m.from.Tier, Bytes: m.record.Extent.BodyBytes, Tenant: m.record.Tenant,
		Erasure: uint32(m.wanted.Scheme), Reserved: m.wanted.Reserved,
		// If this names a node, the record is placed like a large write that has entered the cluster there.
		LargeFrom: c.entryOf(m),
		// The target must survive as many losses as the old volume.
		Keeps: c.space.Keeps(m.from).Message(),
		Home:  homeOf(m.from),
	}
	ctx.Request(ctx.Runtime().Local(messages.CoordinatorPath),
		&messages.Begin{Header: &messages.Header{Request: m.id}, Items: []*messages.BeginItem{item}})
}

// homeOf returns the disk of a volume with one copy, or "". Its records should stay on that disk with the rest of their
// files, because a file with one copy is lost with any of the disks that it is spread over.
func homeOf(row *messages.VolumeRow) string {
	if len(row.Members) != 1 || row.Scheme().Coded() {
		return ""
	}
	return row.Members[0].Disk
}

// reportUnreadable reports the file of a record that no source could provide. It does so only in a salvage. Any other
// volume has a copy that should be good, so the failure is probably temporary.
func (c *Compactor) reportUnreadable(ctx *runtime.Context, m *move) {
	record := m.record
	current := c.rows[record.Extent.Volume] // m.from may be outdated
	if !c.space.NeedsSalvage(current) {
		return
	}
	// The compaction job shows these files to the operator.
	ctx.Send(ctx.Runtime().Local(messages.RepairPath), &messages.FileUnread{
		Volume: record.Extent.Volume, Tenant: record.Tenant, Path: record.Path, Version: record.Version,
	})

	// Unless the volume is Damaged, an intact copy may still return with a disk that is down. The advice to delete the
	// file would then be wrong.
	if c.loggedUnreadable[record.Version] || !rules.Damaged(current) {
		return
	}
	if len(c.loggedUnreadable) >= maxLoggedUnreadable {
		clear(c.loggedUnreadable)
	}
	c.loggedUnreadable[record.Version] = true
	ctx.Log().Error("a piece of a file has no readable copy; delete the file or store it again",
		"tenant", record.Tenant, "path", record.Path, "version", record.Version, "volume", record.Extent.Volume,
		"offset", record.Extent.Offset)
}

// onTargetsGranted handles the coordinator's reply to requestTarget.
func (c *Compactor) onTargetsGranted(ctx *runtime.Context, reply *messages.BeginReply) {
	for _, grant := range reply.Grants {
		m := c.moveAt(grant.Item, moveAwaitsTarget)
		switch {
		case m == nil:
		case grant.Error != nil:
			c.onTargetRefused(ctx, m, grant.Error)
		case !c.space.Accepts(m.from, m.wanted, model.Scheme(m.record.Erasure), grant):
			// The coordinator has fallen back to another scheme or to fewer copies, which this record may not get.
			m.pass.failedMoves[m.from.Id]++
			c.endMove(ctx, m)
		default:
			c.awaitMembers(ctx, m, grant) // continues with orderCopy
		}
	}
}

// onTargetRefused asks again if a suitable volume may be about to open, and otherwise ends the move.
func (c *Compactor) onTargetRefused(ctx *runtime.Context, m *move, refusal *messages.Error) {
	// The time counts from the last progress of the move, so it includes any wait for a source that was silent.
	timedOut := ctx.Now().Sub(m.progressAt) >= targetOpenTimeout
	if refusal.GetCode() == string(model.CodeUnavailable) && !timedOut {
		ctx.After(targetOpenPause, beginAgain(m.id))
		return
	}
	if timedOut {
		// Each further record would wait as long, so the pass skips the rest of this volume. A prompt refusal, such as
		// for lack of room, ends only this move.
		m.pass.failedMoves[m.from.Id] = maxFailedMoves
	}
	c.endMove(ctx, m)
}

// beginAgain is the timer after which the move with this id asks for a target again.
type beginAgain uint64

func (c *Compactor) onBeginAgain(ctx *runtime.Context, id beginAgain) {
	if m := c.moveAt(uint64(id), moveAwaitsTarget); m != nil {
		c.requestTarget(ctx, m)
	}
}

// orderCopy orders the primary of the granted volume to read the record from the best remaining source, and append it.
func (c *Compactor) orderCopy(ctx *runtime.Context, m *move) {
	m.progressAt = ctx.Now()
	m.orderedAt = ctx.Now()

	sources := c.remainingSources(m, m.grant.Primary)
	if len(sources) == 0 { // the last one has gone offline since requestTarget
		c.endMove(ctx, m)
		return
	}
	source := sources[0]
	m.triedSources = append(m.triedSources, source)

	c.enterStep(ctx, m, moveCopying)
	ctx.Request(runtime.DiskActor(ctx.Runtime(), m.grant.Primary), &messages.CopyRecord{
		Header: &messages.Header{
			Request: m.id, EpochGeneration: c.cfg.Generation, EpochTerm: c.cfg.Term,
			BudgetMs: sourceReadTimeout.Milliseconds(),
		},
		// What to read. A coded record is read from the holders of its fragments.
		Extent: m.record.Extent, Source: source, Erasure: m.from.Erasure,
		Holders: m.from.Holders(func(disk string) bool { return c.space.Offline[disk] }),
		// Where to append it.
		Volume: m.grant.Volume, Generation: m.grant.Generation,
		// The header of the new record names its file and the old record, so that the scan after a recovery knows it as
		// a copy. If the old record is itself a copy, KeepOriginal names the original instead, which an older backup
		// knows. MarkIndirect notes that in the header, which nodes before Version02 would misread.
		Tenant: m.record.Tenant, Path: m.record.Path, KeepOriginal: c.space.KeepsOriginal(m.from),
		MarkIndirect: c.cluster.GetClusterVersion() >= model.Version02,
	})
}

// onProgress restarts the timeouts of the copies that a disk reports as advancing.
func (c *Compactor) onProgress(ctx *runtime.Context, progress *messages.Progress) {
	for _, id := range progress.Requests {
		if m := c.moveAt(id, moveCopying); m != nil {
			m.stepBeganAt = ctx.Now()
			m.progressAt = ctx.Now()
		}
	}
}

// onCopied handles the primary's reply to orderCopy.
func (c *Compactor) onCopied(ctx *runtime.Context, reply *messages.CopyRecordReply) {
	// All attempts of a move have the same id, so only the source tells the reply to an earlier attempt apart.
	m := c.moveAt(reply.Header.GetRequest(), moveCopying)
	if m == nil || reply.Source != m.triedSources[len(m.triedSources)-1] {
		return
	}

	if reply.Unread { // the source has failed, and another one may have the record
		c.reportCorruptSource(ctx, m, reply)
		c.requestTarget(ctx, m)
		return
	}

	// Any other failure is the target's. It says nothing about the old volume, so it is not counted in failedMoves.
	asOrdered := reply.Extent.GetVolume() == m.grant.Volume && reply.Extent.GetBodyBytes() == m.record.Extent.BodyBytes
	if reply.Error != nil || !asOrdered {
		c.endMove(ctx, m)
		return
	}

	m.newExtent = reply.Extent
	m.syncedOn = reply.DurableOn
	if len(m.grant.Members) == 1 {
		// Without followers, the transfer is over. Tier 3 delays its sync on purpose, and counting that wait would make
		// the move look slow, and shrink the window of its pass.
		c.measure(ctx, m)
	}
	c.commitIfSynced(ctx, m)
}

// reportCorruptSource tells a disk to check its copy if a read has found damage that the catalog does not know of.
func (c *Compactor) reportCorruptSource(ctx *runtime.Context, m *move, reply *messages.CopyRecordReply) {
	volume := m.record.Extent.Volume
	if reply.Error.GetCode() == string(model.CodeCorrupt) && c.rows[volume].MemberOn(reply.Source).Whole() {
		ctx.Send(runtime.DiskActor(ctx.Runtime(), reply.Source), &messages.CheckCopy{
			Volume: volume, Cause: "compaction met damage: " + reply.Error.GetMessage(),
		})
	}
}

// commitIfSynced commits the new location if every member of the target has synced the record, and otherwise polls
// them. This holds for all tiers, even those that acknowledge a client's write sooner: the commit gives up old copies
// that were complete and durable.
func (c *Compactor) commitIfSynced(ctx *runtime.Context, m *move) {
	if slices.ContainsFunc(m.grant.Members, m.awaitsSyncOn) {
		c.pollWatermarks(ctx, m)
		return
	}

	c.measure(ctx, m)
	c.enterStep(ctx, m, moveCommitting)
	cmd := &messages.Command{Kind: &messages.Command_MoveRecord{
		MoveRecord: &messages.MoveRecord{From: m.record.Extent, To: m.newExtent},
	}}
	m.proposal = c.Propose(ctx, cmd, func(ctx *runtime.Context, outcome *messages.CommitOutcome) {
		// Any command that reached the log spares the volume a backoff. A rejection only means that the catalog has
		// changed since the move began.
		if !outcome.Dropped {
			m.pass.moved[m.from.Id] = true
		}
		// One command updates a bounded number of the files that share a record. Id is 1 if others are left, and the
		// same command is then proposed again.
		referencesLeft := outcome.Result.GetId() != 0
		if referencesLeft {
			c.commitIfSynced(ctx, m)
			return
		}
		c.endMove(ctx, m)
	})
}

// awaitsSyncOn reports whether a member of the target has yet to confirm that it has synced the new record.
func (m *move) awaitsSyncOn(disk string) bool { return !slices.Contains(m.syncedOn, disk) }

// pollWatermarks asks the members that have not confirmed the record how far they have synced. checkTimeouts repeats
// the poll.
func (c *Compactor) pollWatermarks(ctx *runtime.Context, m *move) {
	c.enterStep(ctx, m, moveAwaitsSync)
	for _, disk := range m.grant.Members {
		if m.awaitsSyncOn(disk) {
			ctx.Request(runtime.DiskActor(ctx.Runtime(), disk), &messages.ReportVolumes{
				Header: &messages.Header{
					Request: m.id, EpochGeneration: c.cluster.GetGeneration(), EpochTerm: c.cfg.Term,
				},
				Volumes: []uint64{m.newExtent.Volume},
			})
		}
	}
}

// onWatermark handles a member's reply to pollWatermarks.
func (c *Compactor) onWatermark(ctx *runtime.Context, reply *messages.ReportVolumesReply) {
	m := c.moveAt(reply.Header.GetRequest(), moveAwaitsSync)
	if m == nil || reply.Error != nil || !m.awaitsSyncOn(reply.Disk) {
		return
	}
	var replica *messages.VolumeReport // nil if the disk has no copy of the target
	if len(reply.Volumes) > 0 && reply.Volumes[0].Volume == m.newExtent.Volume {
		replica = reply.Volumes[0]
	}

	recordEnd := m.newExtent.Offset + m.newExtent.RecordBytes
	switch {
	case replica.GetGeneration() == m.newExtent.Generation && replica.GetWatermark() >= recordEnd:
		// The slice may still be that of a message, which must not change.
		m.syncedOn = append(slices.Clone(m.syncedOn), reply.Disk)
		if len(m.syncedOn) >= len(m.grant.Members) {
			c.commitIfSynced(ctx, m)
		}
	case replica == nil || replica.Fenced || (replica.Stopped && replica.End < recordEnd):
		// The member takes no more records, so waiting would only hold up the pass. A stopped member that has already
		// written the record only has to sync. That is usual in tier 3 for the moves that fill a volume. If they were
		// given up, their dead copies could use up the room for compaction.
		c.endMove(ctx, m)
	case replica.Watermark > m.watermarks[reply.Disk]:
		// The member is slow, but it is catching up.
		m.watermarks[reply.Disk] = replica.Watermark
		m.progressAt = ctx.Now()
	}
}
