package repair

import (
	"cmp"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/model"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// This file executes the steps that the planner assigns to a job. There are four kinds:
//
//   - AddReplica and RemoveReplica change the members of a volume in the catalog. The job keeps no state for them: if
//     the change fails, a later plan lists it again.
//   - Settle orders a disk to make its copy equal to the sealed volume, by fetching or trimming bytes. Then it marks
//     the member as verified in the catalog.
//   - Check orders a disk to read a copy that is already verified, because the planner wants to remove another one.
//
// A step has the volume's row as the planner has read it, which may be out of date. So each command names the volume
// generation and the replica generation that it expects, and the catalog rejects it if they have changed. A replica
// generation is a number from the log that tells a member from earlier members on the same disk.

// stepState is the progress of a copyStep. It only advances, and may skip stepOrdered.
type stepState uint8

const (
	stepNew     stepState = iota // the disk has no order yet
	stepOrdered                  // the job waits for the disk, or for the commit of the verification
	stepEnded                    // the job has reported the end; the planner lists the step until that arrives
)

// copyStep is a Settle or Check step for one copy of a volume.
type copyStep struct {
	id      uint64 // from the planner, which gives each attempt a new id
	isCheck bool   // false for Settle
	disk    string
	// job is the job whose bandwidth the copy uses. It is 0 for a member that took appends while the volume was open,
	// and only has to catch up with the seal.
	job uint64

	state     stepState
	orderedAt time.Time // when the order was last sent

	// Each JobWork updates these fields.
	row      *messages.VolumeRow
	rowIndex uint64   // the log index at which row was read
	offline  []string // the disks of members that do not report to the master, or have failed
}

func (c *copyStep) isOffline(disk string) bool { return slices.Contains(c.offline, disk) }

// takeSteps starts the new steps, repeats unanswered orders, and forgets the steps that the planner has withdrawn.
func (j *job) takeSteps(ctx *runtime.Context) {
	previous := j.copies
	j.copies = make(map[replication.Copy]*copyStep)
	for _, step := range j.work.Steps {
		kind := replication.Kind(step.Kind)
		member := step.Volume.MemberOn(step.Disk) // nil for AddReplica
		if kind == replication.AddReplica || kind == replication.RemoveReplica {
			j.changeMembers(ctx, step, member)
			continue
		}

		key := replication.Copy{Volume: step.Volume.Id, Disk: step.Disk}
		c := previous[key]
		if c == nil || c.id != step.Id {
			// This is a new attempt. Its bandwidth is charged to this job. The actor settle has the id 0, and charges
			// the job that added the member, if any.
			c = &copyStep{
				id: step.Id, isCheck: kind == replication.Check, disk: step.Disk, job: cmp.Or(j.id(), member.Job),
			}
		}
		c.row = step.Volume
		c.rowIndex = step.RowIndex
		c.offline = step.Offline
		j.copies[key] = c

		switch {
		case c.state == stepEnded: // the planner has not received the report yet
		case member.Verified && !c.isCheck:
			// The verification is committed. Its outcome has not arrived yet, or was lost in a restart of this actor.
			j.completeSettle(ctx, c)
		case c.state == stepNew || ctx.Now().Sub(c.orderedAt) >= orderAgain.Get(ctx):
			j.sendOrder(ctx, c, member)
		}
	}
}

// changeMembers proposes to add the member of an AddReplica step, or to remove member for a RemoveReplica step.
func (j *job) changeMembers(ctx *runtime.Context, step *messages.JobStep, member *messages.VolumeMember) {
	row := step.Volume
	kind := replication.Kind(step.Kind)
	change := &messages.ChangeMembers{Volume: row.Id, Generation: row.Generation, Job: j.id(), Cause: step.Why}
	// The planner has decided for exactly these members. The catalog rejects the change if they differ by now.
	for _, m := range row.Members {
		change.Expect = append(change.Expect, &messages.MemberRef{Disk: m.Disk, ReplicaGen: m.ReplicaGen})
	}
	if kind == replication.AddReplica {
		change.Add = []string{step.Disk}
		if row.Scheme().Coded() {
			change.AddFragments = []uint32{step.Fragment}
		}
	} else {
		change.Remove = []*messages.MemberRef{{Disk: member.Disk, ReplicaGen: member.ReplicaGen}}
	}

	cmd := &messages.Command{Kind: &messages.Command_ChangeMembers{ChangeMembers: change}}
	j.edit(ctx, row.Id, "change the members of a volume", cmd, func(ctx *runtime.Context) {
		ctx.Log().Info("the members of a volume have changed", "volume", row.Id, "disk", step.Disk,
			"step", kind.String(), "job", change.Job, "cause", step.Why)
		if kind == replication.AddReplica {
			return // a later Settle step fills the copy
		}
		// The file is deleted only after the commit, because the catalog may reject the removal. But a file can have
		// records beyond the end in the catalog: if its disk has not reported its length since a recovery, or if the
		// volume was truncated because of that disk. Such a file is left to the sweep, which sees its real length.
		mayBeLonger := member.Unreported || replication.LostOn(row, step.Disk)
		if !mayBeLonger {
			const quarantine = false
			j.drop(ctx, step.Disk, row.Id, member.ReplicaGen, quarantine, step.Why)
		}
	})
}

// sendOrder sends the order of a step to its disk. A repeated order does not restart the disk's work.
func (j *job) sendOrder(ctx *runtime.Context, c *copyStep, member *messages.VolumeMember) {
	c.state = stepOrdered
	c.orderedAt = ctx.Now()
	row := c.row
	if c.isCheck {
		ctx.Request(j.diskActor(ctx, member.Disk), &messages.VerifyCopy{
			Header: j.header(), Volume: row.Id, Generation: row.Generation, ReplicaGen: member.ReplicaGen,
			SealedEnd: row.SealedEnd,
		})
		return
	}
	// A sealed volume can grow, when a recovery finds further records. RowIndex lets the disk reject a delayed order,
	// which would trim the copy again. Sources have the same bytes as this member. If none of them delivers, a fragment
	// is rebuilt from the Holders of the other fragments.
	// Replace makes a disk of release 0.1 read a sealed copy again. Newer disks always do.
	order := &messages.SettleVolume{
		Header: j.header(), Volume: row.Id, Tier: row.Tier, Generation: row.Generation, ReplicaGen: member.ReplicaGen,
		SealedEnd: row.SealedEnd, GenerationStart: row.GenerationStart, Digest: row.Digest, Job: c.job,
		Replace: member.Damaged, Sources: c.sources(member), RowIndex: c.rowIndex,
		Erasure: row.Erasure, Fragment: member.Fragment, Holders: row.Holders(c.isOffline),
		KeepTailBelow: j.keepTailBelow(row, member),
	}
	ctx.Request(j.diskActor(ctx, member.Disk), order)
}

// keepTailBelow returns a replica generation that protects the bytes beyond the sealed end. A disk usually trims them,
// because they were never committed. It does not trim a file whose replica generation is below the result. So 0
// protects no file, and member.ReplicaGen+1 protects that of the member.
func (j *job) keepTailBelow(row *messages.VolumeRow, member *messages.VolumeMember) uint64 {
	if replication.LostOn(row, member.Disk) {
		// The volume was truncated when this disk returned with a short copy. That may have been an outdated clone of
		// the disk, and the original may be back now with the bytes that count as lost.
		return member.ReplicaGen + 1
	}
	if !row.Recovered {
		return 0
	}
	// The catalog was recovered from an older state, so files from before the recovery may have acknowledged records
	// that it does not know. Most of them have numbers below AdoptBelow. Those from a cluster generation that the
	// catalog has missed have higher ones.
	below := j.work.Cluster.GetAdoptBelow()
	if storage.PredatesRecovery(j.work.Cluster, member.ReplicaGen) {
		below = max(below, member.ReplicaGen+1)
	}
	return below
}

// sources returns the disks from which target may fetch its bytes, in the order in which to try them.
func (c *copyStep) sources(target *messages.VolumeMember) []string {
	var verified, verifiedOffline, unverified []string
	for _, m := range c.row.Members {
		switch {
		case m.Disk == target.Disk || m.Damaged || m.Fragment != target.Fragment: // all replicas have fragment 0
		case c.row.Scheme().Coded() && c.isOffline(m.Disk):
			// The disk rebuilds the fragment from the other fragments instead of waiting for this source.
		case m.Verified && c.isOffline(m.Disk):
			verifiedOffline = append(verifiedOffline, m.Disk) // a failed disk may still be readable
		case m.Verified:
			verified = append(verified, m.Disk)
		default:
			unverified = append(unverified, m.Disk) // if the seal had no digest, any member may have the bytes
		}
	}
	// Rotate by the volume id, so that the disks share the reads of a repair of many volumes.
	if len(verified) > 1 {
		first := int(c.row.Id % uint64(len(verified)))
		verified = slices.Concat(verified[first:], verified[:first])
	}
	return slices.Concat(verified, verifiedOffline, unverified)
}

// endStep reports the end of a step to the planner. It fills in the fields of report that identify the step.
func (j *job) endStep(ctx *runtime.Context, c *copyStep, report *messages.StepReport) {
	c.state = stepEnded
	report.EndedStep = c.id
	report.Volume = c.row.Id
	report.Disk = c.disk
	j.report(ctx, report)
}

// onSettled handles a disk's reply to SettleVolume. The step succeeds only when the catalog accepts the copy's digest.
func (j *job) onSettled(ctx *runtime.Context, reply *messages.SettleVolumeReply) {
	c := j.copies[replication.Copy{Volume: reply.Volume, Disk: reply.Disk}]
	if c == nil || c.state == stepEnded || c.isCheck {
		return // a late reply, or one to a repeated order
	}
	if reply.Error != nil {
		j.onSettleFailed(ctx, c, reply)
		return
	}

	// For a job, the disk has fetched or read every byte, for this order or an earlier one for the same member. The
	// planner takes that in place of a Check step before it removes the copy that this one replaces.
	if c.job != 0 {
		j.report(ctx, &messages.StepReport{Volume: reply.Volume, Disk: reply.Disk, SoundReplicaGen: reply.ReplicaGen})
	}
	cmd := &messages.Command{Kind: &messages.Command_VerifyMember{VerifyMember: &messages.VerifyMember{
		Volume: reply.Volume, Generation: reply.Generation, Disk: reply.Disk, ReplicaGen: reply.ReplicaGen,
		Digest: reply.Digest, End: reply.End,
	}}}
	j.Propose(ctx, cmd, func(ctx *runtime.Context, outcome *messages.CommitOutcome) {
		err := outcome.Result.Err("verify a copy")
		switch {
		case c.state == stepEnded: // for example, takeSteps has seen the verified member first
		case err != nil || outcome.Dropped:
			j.endStep(ctx, c, &messages.StepReport{Error: messages.FromError(err)})
		default:
			j.completeSettle(ctx, c)
		}
	})
}

// completeSettle ends a Settle step whose member is verified in the catalog, and counts it as progress of the job.
func (j *job) completeSettle(ctx *runtime.Context, c *copyStep) {
	j.doneBytes += c.row.SealedEnd
	j.doneItems++
	// A copy without a job took its space while the volume was open, so the reports of its disk include it already.
	j.endStep(ctx, c, &messages.StepReport{Succeeded: true, UsageChanged: c.job != 0})
}

// onVerified handles a disk's reply to VerifyCopy.
func (j *job) onVerified(ctx *runtime.Context, reply *messages.VerifyCopyReply) {
	c := j.copies[replication.Copy{Volume: reply.Volume, Disk: reply.Disk}]
	if c == nil || c.state == stepEnded || !c.isCheck {
		return // a late reply, or one to a repeated order
	}
	member := c.row.MemberOn(reply.Disk)
	if member.ReplicaGen != reply.ReplicaGen {
		return // the reply says nothing about the present member
	}

	err := reply.Error.Err("verify a copy")
	switch model.CodeOf(err) {
	case "":
		j.endStep(ctx, c, &messages.StepReport{Succeeded: true, SoundReplicaGen: reply.ReplicaGen})
	case model.CodeCorrupt, model.CodeConflict:
		// The copy differs from its seal, or the disk does not have it. The report has no error, because that would
		// make the planner wait before it repairs the copy.
		j.endStep(ctx, c, &messages.StepReport{})
		j.markDamaged(ctx, c.row, member, err.Error())
	default:
		j.endStep(ctx, c, &messages.StepReport{Error: reply.Error})
	}
}

// onSettleFailed ends a Settle step with its error, so that the planner retries it after a pause. But retries cannot
// help if no disk has the missing bytes, so it also records in the catalog what the reply shows about the copy.
//
// At most one of these changes is proposed, because edit skips a volume that has a proposal in flight.
func (j *job) onSettleFailed(ctx *runtime.Context, c *copyStep, reply *messages.SettleVolumeReply) {
	j.endStep(ctx, c, &messages.StepReport{Error: reply.Error})

	otherIsOffline := slices.ContainsFunc(c.offline, func(disk string) bool { return disk != reply.Disk })
	someIsDamaged := slices.ContainsFunc(c.row.Members, (*messages.VolumeMember).GetDamaged)
	switch {
	case c.row.Scheme().Coded():
		j.dropUncommittedTail(ctx, c, reply)
	case !otherIsOffline && replication.SoleHolder(c.row) != nil:
		// The other members, if any, are unfinished copies of jobs. No loss is recorded while one of them is offline,
		// because it may have fetched the missing bytes earlier.
		j.recordLossIfShort(ctx, c.row, reply)
	case otherIsOffline, someIsDamaged:
		// The missing bytes may never arrive. Otherwise nothing is recorded, because a retry can fetch them.
		j.recordLengthIfShort(ctx, c.row, reply)
	}
	j.markDamagedIfLost(ctx, c.row, reply)
}

// isIntactButShort reports whether a disk has a sound copy that ends before the sealed end of its volume. A copy that
// the disk cannot vouch for is no evidence of what is lost.
func isIntactButShort(row *messages.VolumeRow, reply *messages.SettleVolumeReply) bool {
	return reply.Intact && reply.End < row.SealedEnd
}

// recordLossIfShort truncates a replicated volume to the length of its only copy. No other disk has received the
// content, so the rest is lost. This happens when a tier without fsync suffers a power loss.
func (j *job) recordLossIfShort(ctx *runtime.Context, row *messages.VolumeRow, reply *messages.SettleVolumeReply) {
	holder := replication.SoleHolder(row)
	isFromHolder := holder.GetDisk() == reply.Disk && holder.ReplicaGen == reply.ReplicaGen
	// A verified copy was complete once. If that is short now, the sweep records the loss. The length of a damaged copy
	// proves no loss.
	if isFromHolder && !holder.Verified && !holder.Damaged && isIntactButShort(row, reply) {
		j.recordLoss(ctx, row, holder, reply.End)
	}
}

// recordLengthIfShort records the length of a replica that missed its seal and cannot be completed now. Compaction then
// knows that no working disk has the whole volume, and moves the records that this copy has.
func (j *job) recordLengthIfShort(ctx *runtime.Context, row *messages.VolumeRow, reply *messages.SettleVolumeReply) {
	member := row.MemberOn(reply.Disk)
	// Unmeasured means that the member took the volume's appends, and that the catalog does not have its length yet.
	if !isIntactButShort(row, reply) || member.ReplicaGen != reply.ReplicaGen || !replication.Unmeasured(member) {
		return
	}
	// TruncateVolume records only a length if other members have received the content. For the only holder, the same
	// command would declare the rest of the volume lost.
	if replication.SoleHolder(row) != nil {
		return
	}
	cmd := truncateCommand(row, reply, reply.End)
	j.edit(ctx, row.Id, "record the length of a copy", cmd, func(ctx *runtime.Context) {
		ctx.Log().Warn("a copy lacks the end of its volume", "volume", row.Id, "disk", reply.Disk, "from", reply.End)
	})
}

// dropUncommittedTail truncates a coded volume if too few members have its last records to complete a short member.
// Those records were never acknowledged, and they would prevent all repair of the volume. storage.ShorterEnd never
// returns an end before the last committed record.
func (j *job) dropUncommittedTail(ctx *runtime.Context, c *copyStep, reply *messages.SettleVolumeReply) {
	row := c.row
	isOnline := func(disk string) bool { return !c.isOffline(disk) }
	end, canTruncate := storage.ShorterEnd(row, row.MemberOn(reply.Disk), isOnline)
	// The truncation helps only if this member has everything up to the new end.
	becomesComplete := isIntactButShort(row, reply) && reply.End >= end
	if !canTruncate || !becomesComplete {
		return
	}
	j.edit(ctx, row.Id, "truncate a volume", truncateCommand(row, reply, end), func(ctx *runtime.Context) {
		ctx.Log().Info("uncommitted records with too few fragments are dropped", "volume", row.Id, "from", end)
		// The planner forgets the failure, and so retries the copy without a pause.
		j.report(ctx, &messages.StepReport{Volume: row.Id, Disk: reply.Disk, Succeeded: true})
	})
}

func truncateCommand(row *messages.VolumeRow, reply *messages.SettleVolumeReply, end uint64) *messages.Command {
	return &messages.Command{Kind: &messages.Command_TruncateVolume{TruncateVolume: &messages.TruncateVolume{
		Volume: row.Id, Generation: row.Generation, Disk: reply.Disk, ReplicaGen: reply.ReplicaGen, End: end,
	}}}
}

// markDamagedIfLost marks a member as damaged if its disk has lost bytes that it once had. Compaction can then save the
// other records of the volume, instead of waiting for a copy that cannot be completed.
func (j *job) markDamagedIfLost(ctx *runtime.Context, row *messages.VolumeRow, reply *messages.SettleVolumeReply) {
	member := row.MemberOn(reply.Disk)
	if member.ReplicaGen != reply.ReplicaGen || member.Verified || member.Damaged {
		return // the reply is about another copy, or the catalog has a verdict on this one already
	}
	if member.Job != 0 {
		return // a member that a job has added starts without a file
	}
	switch {
	case reply.Error.Details[model.DetailReason] == model.ReasonAbsent:
		j.markDamaged(ctx, row, member, "its file is gone")
	case row.Scheme().Coded() && reply.End > 0 && reply.End < row.CommittedEnd:
		// A coded write is committed only after every member has synced it, so this member once had those bytes. An End
		// of 0 is no length: the order has failed before the disk knew one.
		j.markDamaged(ctx, row, member, "it has lost a committed record, which cannot be rebuilt now")
	}
}
