package repair

import (
	"maps"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// editor changes volume rows and deletes copies. The planner and each job have their own; the catalog rejects a change
// that another one has overtaken.
type editor struct {
	propose.Proposer
	cfg      Config
	changing map[uint64]time.Time // volumes with a proposal in flight
}

func newEditor(cfg Config) editor {
	return editor{Proposer: propose.New(), cfg: cfg, changing: make(map[uint64]time.Time)}
}

// expire forgets the proposals whose outcome was lost. Otherwise edit would never change their volumes again.
func (e *editor) expire(ctx *runtime.Context) {
	oldest := ctx.Now().Add(-decisionTimeout.Get(ctx))
	e.Expire(ctx.Now())
	maps.DeleteFunc(e.changing, func(_ uint64, since time.Time) bool { return since.Before(oldest) })
}

// edit proposes a change of a volume, unless one is in flight. If it takes effect, edit calls then and requests a plan.
func (e *editor) edit(
	ctx *runtime.Context, volume uint64, what string, cmd *messages.Command, then func(*runtime.Context),
) {
	if _, busy := e.changing[volume]; busy {
		return
	}
	e.changing[volume] = ctx.Now()
	e.Propose(ctx, cmd, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		delete(e.changing, volume)
		if tookEffect(ctx, what, o) {
			then(ctx)
			e.report(ctx, &messages.StepReport{Succeeded: true})
		}
	})
}

// tookEffect reports whether a command took effect. If another change came first, the next plan sees it.
func tookEffect(ctx *runtime.Context, what string, o *messages.CommitOutcome) bool {
	if err := o.Result.Err(what); model.CodeOf(err) == model.CodeConflict {
		ctx.Log().Info("a step of repair was overtaken by another change", "step", what, "reason", err.Error())
		return false
	}
	return propose.TookEffect(ctx, what, o)
}

// markDamaged marks a copy as damaged. If the volume is busy, the disk or the next sweep reports the damage again.
func (e *editor) markDamaged(ctx *runtime.Context, row *messages.VolumeRow, m *messages.VolumeMember, cause string) {
	e.edit(ctx, row.Id, "mark a copy as damaged", &messages.Command{Kind: &messages.Command_MarkDamaged{
		MarkDamaged: &messages.MarkDamaged{
			Volume: row.Id, Generation: row.Generation, Disk: m.Disk, ReplicaGen: m.ReplicaGen, Cause: clipText(cause),
		},
	}}, func(ctx *runtime.Context) {
		ctx.Log().Error("a copy is damaged", "volume", row.Id, "disk", m.Disk, "cause", cause)
	})
}

// recordLoss truncates a volume to end, the length of its only copy. The catalog records the missing range as lost.
func (e *editor) recordLoss(ctx *runtime.Context, row *messages.VolumeRow, m *messages.VolumeMember, end uint64) {
	// A verified copy was complete once, so the catalog shortens its volume only with Outdated. That says that the disk
	// has since returned with older content, for example from a snapshot.
	e.edit(ctx, row.Id, "truncate a volume", &messages.Command{Kind: &messages.Command_TruncateVolume{
		TruncateVolume: &messages.TruncateVolume{
			Volume: row.Id, Generation: row.Generation, Disk: m.Disk, ReplicaGen: m.ReplicaGen, End: end,
			Outdated: m.Verified,
		},
	}}, func(ctx *runtime.Context) {
		if end < row.CommittedEnd { // no file refers to the bytes beyond that
			ctx.Log().Error("a part of a volume is lost with the only disk that held it", "volume", row.Id,
				"disk", m.Disk, "from", end, "to", row.CommittedEnd)
		}
		// The copy is complete now, so the planner forgets its failures and need not pause.
		e.report(ctx, &messages.StepReport{Volume: row.Id, Disk: m.Disk, Succeeded: true})
	})
}

// clipText shortens a text to fit into a row.
func clipText(s string) string { return model.Truncate(s, 500) }

// drop orders a disk to delete a copy that no row lists, or to quarantine it if setAside is true. The caller has
// checked that no content depends on a copy that is deleted. Checked tells the disk so; compare dropUnchecked.
// replicaGen names the copy, so that a delayed order cannot delete a newer copy of the same volume.
func (e *editor) drop(ctx *runtime.Context, disk string, volume, replicaGen uint64, setAside bool, cause string) {
	ctx.Request(e.diskActor(ctx, disk), &messages.DropCopy{
		Header: e.header(), Volume: volume, ReplicaGen: replicaGen, SetAside: setAside, Cause: clipText(cause),
		Checked: true,
	})
}

// dropUnchecked is drop for a copy that may have records which the catalog never knew. Usually those were never
// committed. But on a disk that a takeover had left behind, the old master may have moved live records there, so such a
// disk quarantines the copy.
func (e *editor) dropUnchecked(ctx *runtime.Context, disk string, volume, replicaGen uint64, cause string) {
	ctx.Request(e.diskActor(ctx, disk),
		&messages.DropCopy{Header: e.header(), Volume: volume, ReplicaGen: replicaGen, Cause: cause})
}

func (e *editor) onDropped(ctx *runtime.Context, m *messages.DropCopyReply) {
	if m.Error != nil {
		ctx.Log().Warn("a copy that is not needed could not be deleted", "volume", m.Volume, "disk", m.Disk,
			"error", m.Error.Message)
		return
	}
	// The disk's last report of free space is outdated now. A rebalance waits for the next one.
	e.report(ctx, &messages.StepReport{Disk: m.Disk, UsageChanged: true})
}

func (e *editor) report(ctx *runtime.Context, m *messages.StepReport) {
	ctx.Request(ctx.Runtime().Local(messages.RepairPath), m)
}

// remote reports whether the current message has no sender, or one on another node. The messages of jobs.proto are
// valid only within the master's node, but the transport would deliver them, so each handler checks this.
func remote(ctx *runtime.Context) bool { return ctx.Sender().GetAddress() != ctx.Self().Address }

func (e *editor) diskActor(ctx *runtime.Context, disk string) *actor.PID {
	return runtime.DiskActor(ctx.Runtime(), disk)
}

// header carries the epoch with every order to a disk.
func (e *editor) header() *messages.Header {
	return &messages.Header{EpochGeneration: e.cfg.Generation, EpochTerm: e.cfg.Term}
}
