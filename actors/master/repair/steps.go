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

// copying is a copy that a disk has the order to settle or to verify.
type copying struct {
	step    uint64
	check   bool      // the order is VerifyCopy, for an already verified copy
	sent    time.Time // when the order was last sent
	ended   bool      // the planner may list the step until the report arrives
	row     *messages.VolumeRow
	index   uint64 // of the log, at which row was read
	disk    string
	offline []string // members that do not report, or whose disk has failed
	job     uint64   // whose bandwidth it uses; 0 if the copy was written in place
}

func (c *copying) isOffline(disk string) bool { return slices.Contains(c.offline, disk) }

// takeSteps starts the new steps, repeats unanswered orders, and forgets the steps that the planner has withdrawn.
func (j *job) takeSteps(ctx *runtime.Context) {
	before := j.copies
	j.copies = make(map[replication.Copy]*copying)
	for _, s := range j.work.Steps {
		kind, m := replication.Kind(s.Kind), s.Volume.MemberOn(s.Disk)
		if kind == replication.AddReplica || kind == replication.RemoveReplica {
			j.changeMembers(ctx, s, m)
			continue
		}
		key := replication.Copy{Volume: s.Volume.Id, Disk: s.Disk}
		c := before[key]
		if c == nil || c.step != s.Id {
			// The step's job, if any, replaces the one that created the copy.
			c = &copying{step: s.Id, check: kind == replication.Check, disk: s.Disk, job: cmp.Or(j.id(), m.Job)}
		}
		j.copies[key], c.row, c.index, c.offline = c, s.Volume, s.RowIndex, s.Offline
		switch {
		case c.ended:
		case m.Verified && !c.check: // the outcome is on the way, or a restart has lost it
			j.settled(ctx, c)
		case c.sent.IsZero() || ctx.Now().Sub(c.sent) >= orderAgain.Get(ctx):
			j.order(ctx, c, m)
		}
	}
}

// changeMembers proposes to add a member to a volume, or to remove one. The copy is created or deleted only after the
// change is committed.
func (j *job) changeMembers(ctx *runtime.Context, s *messages.JobStep, remove *messages.VolumeMember) {
	row := s.Volume
	change := &messages.ChangeMembers{Volume: row.Id, Generation: row.Generation, Job: j.id(), Cause: s.Why}
	for _, m := range row.Members {
		change.Expect = append(change.Expect, &messages.MemberRef{Disk: m.Disk, ReplicaGen: m.ReplicaGen})
	}
	if replication.Kind(s.Kind) == replication.AddReplica {
		change.Add = []string{s.Disk}
		if row.Scheme().Coded() {
			change.AddFragments = []uint32{s.Fragment}
		}
	} else {
		change.Remove = []*messages.MemberRef{{Disk: remove.Disk, ReplicaGen: remove.ReplicaGen}}
	}
	cmd := &messages.Command{Kind: &messages.Command_ChangeMembers{ChangeMembers: change}}
	j.edit(ctx, row.Id, "change the members of a volume", cmd, func(ctx *runtime.Context) {
		ctx.Log().Info("the members of a volume have changed", "volume", row.Id, "disk", s.Disk,
			"step", replication.Kind(s.Kind).String(), "job", change.Job, "cause", s.Why)
		// The sweep decides about a copy that may be longer than its volume.
		if change.Remove != nil && !remove.Unreported && !replication.LostOn(row, s.Disk) {
			j.drop(ctx, s.Disk, row.Id, remove.ReplicaGen, false, s.Why)
		}
	})
}

// order tells a disk to complete its copy, or to read and verify one that the catalog has as complete. A repeated
// order does not restart the work.
func (j *job) order(ctx *runtime.Context, c *copying, m *messages.VolumeMember) {
	row := c.row
	c.sent = ctx.Now()
	if c.check {
		ctx.Request(j.diskActor(ctx, m.Disk), &messages.VerifyCopy{
			Header: j.header(), Volume: row.Id, Generation: row.Generation, ReplicaGen: m.ReplicaGen,
			SealedEnd: row.SealedEnd,
		})
		return
	}
	order := &messages.SettleVolume{
		Header: j.header(), Volume: row.Id, Tier: row.Tier, Generation: row.Generation, ReplicaGen: m.ReplicaGen,
		SealedEnd: row.SealedEnd, GenerationStart: row.GenerationStart, Digest: row.Digest, Job: c.job,
		Replace: m.Damaged, Sources: c.sources(m), RowIndex: c.index,
		Erasure: row.Erasure, Fragment: m.Fragment, Holders: row.Holders(c.isOffline),
	}
	if replication.LostOn(row, m.Disk) {
		order.KeepTailBelow = m.ReplicaGen + 1
	} else if row.Recovered {
		order.KeepTailBelow = j.work.Cluster.GetAdoptBelow()
		if storage.PredatesRecovery(j.work.Cluster, m.ReplicaGen) { // a missed generation has higher numbers
			order.KeepTailBelow = max(order.KeepTailBelow, m.ReplicaGen+1)
		}
	}
	ctx.Request(j.diskActor(ctx, m.Disk), order)
}

// sources returns the disks from which a copy may be fetched: complete copies first, never a damaged one. If the
// volume was sealed without a digest, any member may hold a part. A fragment is rebuilt instead of waiting for an
// offline disk.
func (c *copying) sources(of *messages.VolumeMember) []string {
	var whole, lastResort, others []string
	for _, m := range c.row.Members {
		switch {
		case m.Disk == of.Disk || m.Damaged || m.Fragment != of.Fragment:
		case c.row.Scheme().Coded() && c.isOffline(m.Disk):
		case m.Verified && c.isOffline(m.Disk):
			lastResort = append(lastResort, m.Disk)
		case m.Verified:
			whole = append(whole, m.Disk)
		default:
			others = append(others, m.Disk)
		}
	}
	if len(whole) > 1 { // take turns, so that all disks with a copy share the reads
		first := int(c.row.Id % uint64(len(whole)))
		whole = slices.Concat(whole[first:], whole[:first])
	}
	return slices.Concat(whole, lastResort, others)
}

// end reports the end of a step to the planner.
func (j *job) end(ctx *runtime.Context, c *copying, m *messages.StepReport) {
	c.ended, m.EndedStep, m.Volume, m.Disk = true, c.step, c.row.Id, c.disk
	j.report(ctx, m)
}

func (j *job) onSettled(ctx *runtime.Context, m *messages.SettleVolumeReply) {
	c := j.copies[replication.Copy{Volume: m.Volume, Disk: m.Disk}]
	if c == nil || c.ended || c.check {
		return
	}
	if m.Error != nil {
		j.end(ctx, c, &messages.StepReport{Error: m.Error})
		otherIsOffline := slices.ContainsFunc(c.offline, func(disk string) bool { return disk != m.Disk })
		someIsDamaged := slices.ContainsFunc(c.row.Members, (*messages.VolumeMember).GetDamaged)
		switch {
		case c.row.Scheme().Coded():
			j.cutTail(ctx, c, m)
		case !otherIsOffline && replication.SoleHolder(c.row) != nil:
			j.truncate(ctx, c.row, m)
		case otherIsOffline, someIsDamaged: // the rest may never arrive
			j.recordLength(ctx, c.row, m)
		}
		j.missing(ctx, c.row, m)
		return
	}
	if c.job != 0 { // each byte has just come from another copy, or was read
		j.report(ctx, &messages.StepReport{Volume: m.Volume, Disk: m.Disk, SoundReplicaGen: m.ReplicaGen})
	}
	j.Propose(ctx, &messages.Command{Kind: &messages.Command_VerifyMember{VerifyMember: &messages.VerifyMember{
		Volume: m.Volume, Generation: m.Generation, Disk: m.Disk, ReplicaGen: m.ReplicaGen, Digest: m.Digest,
		End: m.End,
	}}}, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		switch err := o.Result.Err("verify a copy"); {
		case c.ended:
		case err != nil || o.Dropped:
			j.end(ctx, c, &messages.StepReport{Error: messages.FromError(err)})
		default:
			j.settled(ctx, c)
		}
	})
}

// settled counts a copy that the catalog has as verified. The space of a copy that was written in place is not new.
func (j *job) settled(ctx *runtime.Context, c *copying) {
	j.doneBytes += c.row.SealedEnd
	j.doneItems++
	j.end(ctx, c, &messages.StepReport{Succeeded: true, UsageChanged: c.job != 0})
}

// onVerified handles the outcome of VerifyCopy: the copy was read to its end, or could not be.
func (j *job) onVerified(ctx *runtime.Context, m *messages.VerifyCopyReply) {
	c := j.copies[replication.Copy{Volume: m.Volume, Disk: m.Disk}]
	if c == nil || c.ended || !c.check || c.row.MemberOn(m.Disk).ReplicaGen != m.ReplicaGen {
		return
	}
	switch err := m.Error.Err("verify a copy"); model.CodeOf(err) {
	case "":
		j.end(ctx, c, &messages.StepReport{Succeeded: true, SoundReplicaGen: m.ReplicaGen})
	case model.CodeCorrupt, model.CodeConflict:
		j.end(ctx, c, &messages.StepReport{})
		j.markDamaged(ctx, c.row, c.row.MemberOn(m.Disk), err.Error())
	default:
		j.end(ctx, c, &messages.StepReport{Error: m.Error})
	}
}

// truncate logs a loss: the only holder of a volume is back, and its disk kept less than
// was committed (a tier without fsync, and a power loss). Nobody else can have the rest.
func (j *job) truncate(ctx *runtime.Context, row *messages.VolumeRow, m *messages.SettleVolumeReply) {
	holder := replication.SoleHolder(row)
	if !m.Intact || holder.GetDisk() != m.Disk || holder.ReplicaGen != m.ReplicaGen || holder.Verified ||
		holder.Damaged || m.End >= row.SealedEnd {
		return
	}
	j.recordLoss(ctx, row, holder, m.End)
}

// recordLength logs the length of a short copy that missed its seal and cannot be completed now. Compaction then knows
// that no working disk has the whole volume, and moves the records that this copy has.
func (j *job) recordLength(ctx *runtime.Context, row *messages.VolumeRow, m *messages.SettleVolumeReply) {
	member := row.MemberOn(m.Disk)
	if !m.Intact || m.End >= row.SealedEnd || member.ReplicaGen != m.ReplicaGen || !replication.Unmeasured(member) ||
		replication.SoleHolder(row) != nil {
		return
	}
	j.edit(ctx, row.Id, "record the length of a copy", &messages.Command{Kind: &messages.Command_TruncateVolume{
		TruncateVolume: &messages.TruncateVolume{
			Volume: row.Id, Generation: row.Generation, Disk: m.Disk, ReplicaGen: m.ReplicaGen, End: m.End,
		},
	}}, func(ctx *runtime.Context) {
		ctx.Log().Warn("a copy lacks the end of its volume", "volume", row.Id, "disk", m.Disk, "from", m.End)
	})
}

// cutTail drops the uncommitted end of a coded volume if too few members have it to complete a short one.
func (j *job) cutTail(ctx *runtime.Context, c *copying, m *messages.SettleVolumeReply) {
	row := c.row
	end, ok := storage.ShorterEnd(row, row.MemberOn(m.Disk), func(disk string) bool { return !c.isOffline(disk) })
	if !ok || !m.Intact || m.End < end || m.End >= row.SealedEnd {
		return
	}
	j.edit(ctx, row.Id, "truncate a volume", &messages.Command{Kind: &messages.Command_TruncateVolume{
		TruncateVolume: &messages.TruncateVolume{
			Volume: row.Id, Generation: row.Generation, Disk: m.Disk, ReplicaGen: m.ReplicaGen, End: end,
		},
	}}, func(ctx *runtime.Context) {
		ctx.Log().Info("uncommitted records with too few fragments are dropped", "volume", row.Id, "from", end)
		j.report(ctx, &messages.StepReport{Volume: row.Id, Disk: m.Disk, Succeeded: true})
	})
}

// missing marks a copy as damaged if its disk has no file for it although it had taken appends, or if it is a
// fragment without a record that it had synced. Compaction then saves the other records.
func (j *job) missing(ctx *runtime.Context, row *messages.VolumeRow, m *messages.SettleVolumeReply) {
	member := row.MemberOn(m.Disk)
	switch {
	case member.ReplicaGen != m.ReplicaGen || member.Job != 0 || member.Verified || member.Damaged:
	case m.Error.Details[model.DetailReason] == model.ReasonAbsent:
		j.markDamaged(ctx, row, member, "its file is gone")
	case row.Scheme().Coded() && m.End > 0 && m.End < row.CommittedEnd:
		j.markDamaged(ctx, row, member, "it has lost a committed record, which cannot be rebuilt now")
	}
}
