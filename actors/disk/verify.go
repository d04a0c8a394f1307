package disk

import (
	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// verifyRequest is a VerifyCopy order and its sender.
type verifyRequest struct {
	to *actor.PID
	m  *messages.VerifyCopy
}

// verifyCopy reads and verifies a copy. The master orders this before it drops another copy of the volume.
func (d *Disk) verifyCopy(ctx *runtime.Context, to *actor.PID, m *messages.VerifyCopy) {
	req := &verifyRequest{to, m}
	if err := d.sealedHere(m); err != nil {
		d.verified(ctx, req, err)
		return
	}
	c := d.verifying[m.Volume]
	switch {
	case c != nil && c.req.m.ReplicaGen == m.ReplicaGen && c.req.m.Generation == m.Generation:
		c.req = req // a retry; the reply follows when the check ends
		return
	case c != nil: // an earlier copy of the volume is still being read
		d.verified(ctx, req, model.Errorf(model.CodeOverloaded, "verify copy",
			"an earlier copy of volume %d is being read; order it again later", m.Volume))
		return
	case len(d.verifying) >= maxVerifying.Get(ctx) || d.cfg.Budget.used[usedVerifies].Load() >= nodeCopies:
		d.verified(ctx, req, model.Errorf(model.CodeOverloaded, "verify copy",
			"%d copies are being read; order it again later", d.cfg.Budget.used[usedVerifies].Load()))
		return
	}
	c = &check{by: byOrder, volume: m.Volume, req: req}
	d.verifying[m.Volume] = c
	d.openCheck(ctx, c)
}

// sealedHere returns nil if the local copy is the sealed copy that m names, and otherwise an error with the difference.
func (d *Disk) sealedHere(m *messages.VerifyCopy) error {
	state, here := d.cfg.Volumes.State(model.VolumeID(m.Volume))
	switch {
	case !here:
		return model.Errorf(model.CodeConflict, "verify copy", "there is no copy of volume %d", m.Volume)
	case state.Damage != "":
		return model.Errorf(model.CodeCorrupt, "verify copy", "%s", state.Damage)
	// A longer copy passes: it has all bytes of the sealed volume.
	case !state.Sealed || state.Generation != m.Generation || state.ReplicaGen != m.ReplicaGen ||
		state.End < m.SealedEnd:
		return model.Errorf(model.CodeConflict, "verify copy",
			"the copy of volume %d is of generation %d and replica generation %d, sealed: %v, and ends at byte %d; "+
				"it should be sealed as %d and %d at byte %d",
			m.Volume, state.Generation, state.ReplicaGen, state.Sealed, state.End, m.Generation,
			m.ReplicaGen, m.SealedEnd)
	}
	return nil
}

// endVerify replies with the result. It checks the copy's state again, which may have changed during the read.
func (d *Disk) endVerify(ctx *runtime.Context, m *checkEnded) {
	req := m.check.req
	delete(d.verifying, m.check.volume)
	err := m.err
	switch {
	case m.cause != "":
		err = model.Errorf(model.CodeCorrupt, "verify copy", "%s", m.cause)
	case m.gone:
		err = model.Errorf(model.CodeUnavailable, "verify copy",
			"the copy of volume %d could not be opened", req.m.Volume)
	case err == nil:
		err = d.sealedHere(req.m)
	}
	d.verified(ctx, req, err)
}

// verified replies to a VerifyCopy order. err is nil if the copy is intact.
func (d *Disk) verified(ctx *runtime.Context, req *verifyRequest, err error) {
	ctx.Send(req.to, &messages.VerifyCopyReply{
		Header: messages.ReplyHeader(req.m.Header), Volume: req.m.Volume, ReplicaGen: req.m.ReplicaGen,
		Disk: d.cfg.ID, Error: messages.FromError(err),
	})
}
