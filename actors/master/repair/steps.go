package repair

import (
	"cmp"
	"strings"
	"time"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

const (
	// settlePause is the delay before a failed copy is retried. It doubles with each failure.
	settlePause    = 10 * time.Second
	settlePauseMax = 5 * time.Minute
	// failureKept is how long a failure is remembered after that delay, to see whether the next try fails, too.
	failureKept = time.Minute
)

// act takes one step of the plan.
func (r *Repair) act(ctx *runtime.Context, s *replication.Step) {
	row := r.rows[s.Volume]
	if row == nil {
		return
	}
	switch s.Kind {
	case replication.AddReplica:
		r.changeMembers(ctx, row, s, nil)
	case replication.RemoveReplica:
		if m := row.MemberOn(s.Node); m != nil {
			r.changeMembers(ctx, row, s, m)
		}
	case replication.Settle, replication.Check:
		r.settle(ctx, row, s)
	}
}

// changeMembers proposes to add or remove a member of a volume. The copy is created or deleted only after the change is
// committed.
func (r *Repair) changeMembers(
	ctx *runtime.Context, row *messages.VolumeRow, s *replication.Step, remove *messages.VolumeMember,
) {
	if _, busy := r.changing[row.Id]; busy {
		return
	}
	r.changing[row.Id] = ctx.Now()
	change := &messages.ChangeMembers{Volume: row.Id, Generation: row.Generation, Job: r.jobID(s.Job), Cause: s.Why}
	for _, m := range row.Members {
		change.Expect = append(change.Expect, &messages.MemberRef{Node: m.Node, ReplicaGen: m.ReplicaGen})
	}
	if remove == nil {
		change.Add = []string{s.Node}
	} else {
		change.Remove = []*messages.MemberRef{{Node: remove.Node, ReplicaGen: remove.ReplicaGen}}
	}
	volume := row.Id
	r.Propose(ctx, &messages.Command{Kind: &messages.Command_ChangeMembers{ChangeMembers: change}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) {
			delete(r.changing, volume)
			if !r.took(ctx, "change the members of a volume", o) {
				return
			}
			ctx.Log().Info("the members of a volume have changed", "volume", volume, "worker", s.Node,
				"step", s.Kind.String(), "job", change.Job, "cause", s.Why)
			if remove != nil {
				delete(r.copies, replication.Copy{Volume: volume, Node: remove.Node})
				r.behind[remove.Node] = ctx.Now()
			}
			if remove != nil && !remove.Unreported { // an unreported copy may be the longest; the sweep decides
				r.drop(ctx, remove.Node, volume, remove.ReplicaGen, false, s.Why)
			}
			r.readCatalog(ctx)
		})
}

// took reports whether a command took effect. If another change came first, the next plan sees it.
func (r *Repair) took(ctx *runtime.Context, what string, o *messages.CommitOutcome) bool {
	if err := o.Result.Err(what); model.CodeOf(err) == model.CodeConflict {
		ctx.Log().Info("a step of repair was overtaken by another change", "step", what, "reason", err.Error())
		return false
	}
	return propose.TookEffect(ctx, what, o)
}

// settle orders a worker to complete its copy, or to read and verify one that the catalog has as complete.
func (r *Repair) settle(ctx *runtime.Context, row *messages.VolumeRow, s *replication.Step) {
	key := replication.Copy{Volume: row.Id, Node: s.Node}
	m := row.MemberOn(s.Node)
	if m == nil || r.copies[key] != nil {
		return
	}
	job := cmp.Or(s.JobID, m.Job) // the step's job, if any, replaces the one that created the copy
	r.copies[key] = &copying{
		job: job, bytes: s.Bytes, from: s.From, sent: ctx.Now(), check: s.Kind == replication.Check,
	}
	r.order(ctx, row, m, r.copies[key])
}

func (r *Repair) order(ctx *runtime.Context, row *messages.VolumeRow, m *messages.VolumeMember, c *copying) {
	to := ctx.Runtime().Peer(model.NodeID(m.Node), r.cfg.WorkerPath)
	if c.check {
		ctx.Request(to, &messages.VerifyCopy{
			Header: r.header(), Volume: row.Id, Generation: row.Generation, ReplicaGen: m.ReplicaGen,
			SealedEnd: row.SealedEnd,
		})
		return
	}
	order := &messages.SettleVolume{
		Header: r.header(), Volume: row.Id, Tier: row.Tier, Generation: row.Generation, ReplicaGen: m.ReplicaGen,
		SealedEnd: row.SealedEnd, GenerationStart: row.GenerationStart, Digest: row.Digest, Job: c.job,
		Replace: m.Damaged,
	}
	order.Sources = r.sources(row, m.Node)
	if row.Recovered {
		order.KeepTailBelow = r.cluster().AdoptBelow
	}
	ctx.Request(to, order)
}

// sources returns the workers from which a copy may be fetched: complete copies first, never a damaged one. If the
// volume was sealed without a digest, any member may hold a part.
func (r *Repair) sources(row *messages.VolumeRow, node string) []string {
	var whole, others []string
	for _, m := range row.Members {
		switch {
		case m.Node == node || m.Damaged:
		case m.Verified:
			whole = append(whole, m.Node)
		default:
			others = append(others, m.Node)
		}
	}
	return append(whole, others...)
}

// repeatOrders repeats orders that were not answered. It does not restart a copy that the worker is still making.
func (r *Repair) repeatOrders(ctx *runtime.Context) {
	now := ctx.Now()
	for _, row := range r.status.Volumes {
		for _, m := range row.Members {
			c := r.copies[replication.Copy{Volume: row.Id, Node: m.Node}]
			if c != nil && now.Sub(c.sent) >= orderAgain {
				c.sent = now
				r.order(ctx, row, m, c)
			}
		}
	}
}

func (r *Repair) onSettled(ctx *runtime.Context, m *messages.SettleVolumeReply) {
	key := replication.Copy{Volume: m.Volume, Node: m.Node}
	c := r.copies[key]
	if c == nil || c.check {
		return
	}
	if err := m.Error.Err("settle volume"); err != nil {
		delete(r.copies, key)
		if !r.isSuspended(c.job) {
			r.fail(ctx, key, err)
		}
		r.truncate(ctx, m)
		r.missing(ctx, m)
		return
	}
	if c.job != 0 { // each byte has just come from another copy, or was read
		r.verified[key] = verifiedCopy{m.ReplicaGen, ctx.Now()}
	}
	r.Propose(ctx, &messages.Command{Kind: &messages.Command_VerifyMember{VerifyMember: &messages.VerifyMember{
		Volume: m.Volume, Generation: m.Generation, Node: m.Node, ReplicaGen: m.ReplicaGen, Digest: m.Digest,
		End: m.End,
	}}}, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		switch err := o.Result.Err("verify a copy"); {
		case err != nil:
			delete(r.copies, key)
			r.fail(ctx, key, err)
		case o.Dropped:
			delete(r.copies, key)
		default:
			delete(r.failed, key)
			if c.job != 0 { // otherwise the copy was written in place, and its space is already counted
				r.behind[m.Node] = ctx.Now()
			}
			r.count(key, c)
			r.readCatalog(ctx)
		}
	})
}

// isSuspended reports whether a job was paused or cancelled. Its copies stop where they are, and that is no failure.
func (r *Repair) isSuspended(job uint64) bool {
	s := r.job(job).GetState()
	return s == messages.JobState_PAUSED || s == messages.JobState_CANCELLED
}

// onVerified handles the outcome of VerifyCopy: the copy was read to its end, or could not be.
func (r *Repair) onVerified(ctx *runtime.Context, m *messages.VerifyCopyReply) {
	key := replication.Copy{Volume: m.Volume, Node: m.Node}
	row := r.rows[m.Volume]
	member, c := row.MemberOn(m.Node), r.copies[key]
	if c == nil || !c.check || member.GetReplicaGen() != m.ReplicaGen {
		return
	}
	delete(r.copies, key)
	switch err := m.Error.Err("verify a copy"); model.CodeOf(err) {
	case "":
		delete(r.failed, key)
		r.verified[key] = verifiedCopy{m.ReplicaGen, ctx.Now()}
		r.readCatalog(ctx)
	case model.CodeCorrupt, model.CodeConflict:
		r.markDamaged(ctx, row, member, err.Error())
	default:
		r.fail(ctx, key, err)
		if x := r.failed[key]; x != nil {
			x.check = true
		}
	}
}

// truncate logs a loss: the only holder of a volume is back, and its disk kept less than
// was committed (a tier without fsync, and a power loss). Nobody else can have the rest.
func (r *Repair) truncate(ctx *runtime.Context, m *messages.SettleVolumeReply) {
	row := r.rows[m.Volume]
	if !m.Intact || len(row.GetMembers()) != 1 || row.Members[0].Verified || row.Members[0].Damaged ||
		m.End >= row.SealedEnd {
		return
	}
	if _, busy := r.changing[row.Id]; busy {
		return
	}
	r.changing[row.Id] = ctx.Now()
	ctx.Log().Error("a part of a volume is lost with the only disk that held it", "volume", row.Id, "worker", m.Node,
		"from", m.End, "to", row.CommittedEnd)
	r.Propose(ctx, &messages.Command{Kind: &messages.Command_TruncateVolume{TruncateVolume: &messages.TruncateVolume{
		Volume: row.Id, Generation: row.Generation, Node: m.Node, ReplicaGen: m.ReplicaGen, End: m.End,
	}}}, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		delete(r.changing, row.Id)
		if r.took(ctx, "truncate a volume", o) {
			delete(r.failed, replication.Copy{Volume: row.Id, Node: m.Node})
			r.readCatalog(ctx)
		}
	})
}

// missing marks a copy as damaged if its worker has no file for it although it had taken appends.
func (r *Repair) missing(ctx *runtime.Context, m *messages.SettleVolumeReply) {
	row := r.rows[m.Volume]
	member := row.MemberOn(m.Node)
	if m.Error.GetDetails()[model.DetailReason] != model.ReasonAbsent || member.GetReplicaGen() != m.ReplicaGen ||
		member == nil || member.Job != 0 || member.Verified || member.Damaged {
		return
	}
	r.markDamaged(ctx, row, member, "its file is gone")
}

// fail notes that a copy could not be made. It is tried again after a pause that doubles each time. An overloaded
// worker does not count as a failure.
func (r *Repair) fail(ctx *runtime.Context, key replication.Copy, err error) {
	switch model.CodeOf(err) {
	case model.CodeOverloaded:
		return
	case model.CodeStaleEpoch:
		ctx.Log().Warn("a worker follows a newer master", "worker", key.Node, "error", err)
		return
	}
	x := r.failed[key]
	if x == nil {
		x = &failure{}
		r.failed[key] = x
	}
	x.times++
	pause := min(settlePause<<min(x.times-1, 5), settlePauseMax)
	x.reason, x.until = err.Error(), ctx.Now().Add(pause)
	ctx.Log().Warn("a copy is not whole yet", "volume", key.Volume, "worker", key.Node, "error", err, "again_in", pause)
}

// onDamaged marks a copy of a sealed volume as damaged. The next plan replaces it.
func (r *Repair) onDamaged(ctx *runtime.Context, m *messages.CopyDamaged) {
	row := r.rows[m.Volume]
	member := row.MemberOn(m.Node)
	if member == nil || member.ReplicaGen != m.ReplicaGen || member.Damaged || row.State == messages.VolumeState_OPEN {
		return
	}
	r.markDamaged(ctx, row, member, m.Cause)
}

func (r *Repair) markDamaged(ctx *runtime.Context, row *messages.VolumeRow, m *messages.VolumeMember, cause string) {
	if _, busy := r.changing[row.Id]; busy {
		return // the worker, or the next sweep, reports it again
	}
	r.changing[row.Id] = ctx.Now()
	volume := row.Id
	ctx.Log().Error("a copy is damaged", "volume", volume, "worker", m.Node, "cause", cause)
	r.Propose(ctx, &messages.Command{Kind: &messages.Command_MarkDamaged{MarkDamaged: &messages.MarkDamaged{
		Volume: volume, Generation: row.Generation, Node: m.Node, ReplicaGen: m.ReplicaGen, Cause: clipText(cause),
	}}}, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		delete(r.changing, volume)
		if r.took(ctx, "mark a copy as damaged", o) {
			r.readCatalog(ctx)
		}
	})
}

// clipText shortens a text to fit into a row.
func clipText(s string) string { return strings.ToValidUTF8(s[:min(len(s), 500)], "") }

// drop orders a worker to delete a copy that no row has.
func (r *Repair) drop(ctx *runtime.Context, node string, volume, replicaGen uint64, setAside bool, cause string) {
	ctx.Request(ctx.Runtime().Peer(model.NodeID(node), r.cfg.WorkerPath), &messages.DropCopy{
		Header: r.header(), Volume: volume, ReplicaGen: replicaGen, SetAside: setAside, Cause: clipText(cause),
	})
}

func (r *Repair) onDropped(ctx *runtime.Context, m *messages.DropCopyReply) {
	if m.Error != nil {
		ctx.Log().Warn("a copy that is not needed could not be deleted", "volume", m.Volume, "worker", m.Node,
			"error", m.Error.Message)
		return
	}
	r.behind[m.Node] = ctx.Now()
}
