package worker

import (
	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/disks"
	"tiercel/messages"
)

// adoption is the state of the question whether the disk at a path may be adopted.
type adoption struct {
	disk   string                       // that was found at the path
	asked  bool                         // a master was asked about it
	answer *messages.CheckAdoptionReply // the newest one; nil: none yet
}

// checkAdoption asks the master whether this node may adopt a disk: give it a new id, and keep its volumes. That
// concerns a disk of another node of the cluster, or a removed one that an operator has just added again. The reply
// arrives later, so each call applies the answer to an earlier one, and sets known.Adoptable if that was yes. It asks
// at each examination, because the disk's node may be removed at any time. It returns false if it has ended the
// attempt. Otherwise the caller continues with disks.Decide, which refuses such a disk unless it is adoptable.
func (w *Worker) checkAdoption(ctx *runtime.Context, m *mount, label disks.Label, known *disks.Known) bool {
	requested := m.adding != nil
	if !disks.MayNeedAdoption(label, *known, requested) {
		return true
	}
	justFound := m.adoption.disk != label.Disk
	if justFound {
		m.adoption = adoption{disk: label.Disk}
	}
	justAsked := w.master != "" && !m.adoption.asked
	if w.master != "" {
		m.adoption.asked = true
		ctx.Request(actor.NewPID(w.master, messages.MembershipPath),
			&messages.CheckAdoption{Header: &messages.Header{}, Disk: label.Disk, Requested: requested})
	}
	switch answer := m.adoption.answer; {
	case justFound, justAsked: // report no problem before a master has had time to answer
		w.endAttempt(ctx, m, nil)
		return false
	case answer == nil: // there is no master, or it is of 0.1.0, so the disk is refused
	case answer.Error != nil:
		w.endAttempt(ctx, m, Explain(m.Path, answer.Error.Err(op)))
		return false
	default:
		known.Adoptable = true
	}
	return true
}

// onAdoptionChecked stores an answer, and examines the path again if the answer is new.
func (w *Worker) onAdoptionChecked(ctx *runtime.Context, r *messages.CheckAdoptionReply) {
	for _, m := range w.mounts {
		if m.adoption.disk != r.Disk {
			continue
		}
		// Only the first answer, or a permission after a refusal, counts as new. Each examination asks again, so
		// examining after every answer would be a busy loop.
		if before := m.adoption.answer; before == nil || (before.Error != nil && r.Error == nil) {
			m.nextAt = ctx.Now()
		}
		m.adoption.answer = r
	}
	w.reconcile(ctx)
}
