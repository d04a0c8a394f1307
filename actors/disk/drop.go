package disk

import (
	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/volume"
)

// dropped is the result of deleting a copy.
type dropped struct {
	to  *actor.PID
	req *messages.DropCopy
	err error
}

// dropCopy deletes the named copy or moves it to quarantine. It refuses if the copy is being settled with a newer
// replica generation. A copy that still accepts appends has missed its volume's seal, because the process was paused or
// cut off. Replica generations are never reused, so it is safe to fence and drop that copy too.
func (d *Disk) dropCopy(ctx *runtime.Context, to *actor.PID, m *messages.DropCopy) {
	// A settling of an older replica generation is not affected, because the order names another copy.
	switch s := d.settling[m.Volume]; {
	case s == nil:
	case s.req.ReplicaGen > m.ReplicaGen:
		d.onDropped(ctx, &dropped{to: to, req: m, err: model.Errorf(model.CodeConflict, "drop copy",
			"volume %d is being settled as replica generation %d; it stays", m.Volume, s.req.ReplicaGen)})
		return
	case s.req.ReplicaGen == m.ReplicaGen:
		d.endSettle(ctx, s, &settled{
			req: s.req, end: s.end,
			err: model.Errorf(model.CodeConflict, "settle volume", "the copy of volume %d is dropped", m.Volume),
		})
	}
	state, here := d.cfg.Volumes.State(model.VolumeID(m.Volume))
	named := here && state.ReplicaGen == m.ReplicaGen
	if named {
		d.closeVolume(ctx, m.Volume)
	}
	volumes := d.cfg.Volumes
	// The store refuses to drop a copy that still accepts appends. A broken copy, whose meta or header cannot be read,
	// accepts none.
	fence := named && !state.Fenced && !state.Broken
	// A copy on an adopted disk may be the only one of some records, so it is quarantined unless the master has ruled
	// that out (Checked). A master of release 0.1.0 never sets that field.
	setAside := m.SetAside || (d.cfg.Inherited && !m.Checked)
	d.changeCopy(ctx, m.Volume, func() any { return &dropped{to: to, req: m, err: drop(volumes, m, fence, setAside)} })
}

func drop(volumes *volume.Store, m *messages.DropCopy, fence, setAside bool) error {
	id := model.VolumeID(m.Volume)
	if fence { // a volume actor, even one from before a restart of the Disk, may still append
		if _, err := volumes.Fence(id); err != nil {
			return err
		}
	}
	if setAside {
		return volumes.SetAside(id, m.ReplicaGen, m.Cause)
	}
	return volumes.Drop(id, m.ReplicaGen)
}

func (d *Disk) onDropped(ctx *runtime.Context, m *dropped) {
	if m.err == nil {
		ctx.Log().Info("a copy was dropped", "volume", m.req.Volume, "replica_gen", m.req.ReplicaGen,
			"set_aside", m.req.SetAside, "cause", m.req.Cause)
		d.readCapacity(ctx, true) // report the freed space immediately
	}
	d.noteDisk(ctx, m.req.Volume, m.err)
	ctx.Send(m.to, &messages.DropCopyReply{
		Header: messages.ReplyHeader(m.req.Header), Volume: m.req.Volume, ReplicaGen: m.req.ReplicaGen,
		Disk: d.cfg.ID, Error: messages.FromError(m.err),
	})
}
