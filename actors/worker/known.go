package worker

import (
	"path"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/disks"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
)

// load merges the configuration with the mounts and disks in node.yaml.
func (w *Worker) load() {
	node := w.cfg.Dir.Identity()
	for _, m := range node.Mounts {
		w.mounts = append(w.mounts, &mount{Mount: m, recorded: true, unlisted: !m.Added})
	}
	for _, given := range w.cfg.Mounts {
		w.list(given).Added = false
	}
	for _, d := range node.Disks {
		w.disks = append(w.disks, &disk{KnownDisk: d})
	}
	w.loaded = true
}

// list makes the worker examine a path.
func (w *Worker) list(given Mount) *mount {
	m := w.mount(given.Path)
	if m == nil {
		m = &mount{}
		w.mounts = append(w.mounts, m)
	}
	m.Path, m.DiskType, m.CapacityBytes, m.unlisted = given.Path, given.DiskType, given.CapacityBytes, false
	return m
}

// addition is an AddDisk that waits for its reply.
type addition struct {
	to      *actor.PID
	header  *messages.Header
	newPath bool
}

// onAddDisk replies when the disk is open and recorded. A repeated request returns the same disk.
func (w *Worker) onAddDisk(ctx *runtime.Context, req *messages.AddDisk) {
	given := Mount{Path: path.Clean(req.Path), DiskType: req.DiskType, CapacityBytes: req.CapacityBytes}
	m := w.mount(given.Path)
	if err := w.checkAddition(given, m); err != nil {
		ctx.Reply(&messages.AddDiskReply{Header: messages.ReplyHeader(req.Header), Error: messages.FromError(err)})
		return
	}
	a := &addition{to: ctx.Sender(), header: req.Header}
	a.newPath = m == nil || m.unlisted || m.adding != nil && m.adding.newPath
	if a.newPath {
		m = w.list(given)
		m.Added = true
	}
	if m.adding == nil {
		m.adoption = adoption{} // the request may change the master's answer
	}
	m.adding, m.nextAt = a, ctx.Now()
	if d := w.disk(w.lastAt(m.Path).ID); d != nil && d.report != nil && !d.absent && !d.Removed {
		m.answer(ctx, d.ID, nil)
	}
	w.reconcile(ctx)
}

func (w *Worker) checkAddition(given Mount, m *mount) error {
	switch {
	case !slices.Contains([]string{"", "nvme", "ssd", "hdd"}, given.DiskType):
		return model.Errorf(model.CodeInvalidArgument, op, "the disk type must be nvme, ssd or hdd")
	case given.CapacityBytes != 0 && given.CapacityBytes < disks.MinCapacityBytes:
		return model.Errorf(model.CodeInvalidArgument, op, "the capacity must be at least %d MiB",
			disks.MinCapacityBytes>>20)
	case m != nil && !m.unlisted && (m.DiskType != given.DiskType || m.CapacityBytes != given.CapacityBytes):
		return model.Errorf(model.CodeConflict, op,
			"%s is already a disk of this node, with another type or capacity; change these with --disk", m.Path)
	}
	var others []string
	for _, other := range w.mounts {
		if other != m && !other.unlisted {
			others = append(others, other.Path)
		}
	}
	return disks.CheckPath(given.Path, w.cfg.DirPath, others)
}

// answer replies to the AddDisk that waits, if any. An error undoes the addition.
func (m *mount) answer(ctx *runtime.Context, id string, err error) {
	a := m.adding
	if a == nil {
		return
	}
	m.adding = nil
	if err != nil && a.newPath {
		m.Added, m.unlisted = false, true
	}
	ctx.Send(a.to,
		&messages.AddDiskReply{Header: messages.ReplyHeader(a.header), Disk: id, Error: messages.FromError(err)})
}

// forget drops replaced and removed disks, and the paths that only they needed. A removed disk stays known while its
// path is in the configuration and has no other disk, so that a restart does not open it.
func (w *Worker) forget() {
	for i := len(w.disks) - 1; i >= 0; i-- {
		d := w.disks[i]
		if d.at != nil || d.child != nil {
			continue
		}
		m := w.mount(d.Path)
		succeeded := slices.ContainsFunc(w.disks, func(o *disk) bool { return o.Path == d.Path && !o.Removed })
		if d.Removed && m != nil && m.Added && m.handle == nil && !succeeded {
			m.Added, m.unlisted = false, true
		}
		if d.Removed && (m == nil || m.unlisted || succeeded) || d.absent && w.isReplaced(d) {
			w.disks = slices.Delete(w.disks, i, i+1)
		}
	}
	w.mounts = slices.DeleteFunc(w.mounts, func(m *mount) bool {
		return m.unlisted && m.handle == nil && w.lastAt(m.Path).ID == ""
	})
}

// isReplaced reports whether the log has another disk in place of d. It deletes the row of d after the repair.
func (w *Worker) isReplaced(d *disk) bool {
	if row := w.row(d.ID); row != nil {
		return row.State == messages.DiskState_DISK_REPLACED
	}
	return slices.ContainsFunc(w.rows, func(r *messages.DiskRow) bool { return r.Path == d.Path })
}

// save brings node.yaml up to date, and then the copies of the mounts on the disks.
func (w *Worker) save(ctx *runtime.Context) {
	if j := w.saving; j != nil {
		if !j.ended.Load() {
			return
		}
		w.saving = nil
		if j.err != nil {
			ctx.Log().Error("cannot record the disks in node.yaml; new disks are not used yet", "error", j.err)
			w.saveAt = ctx.Now().Add(examineEvery)
		}
	}
	var mounts []datadir.Mount
	var known []datadir.KnownDisk
	for _, m := range w.mounts {
		if m.recorded {
			mounts = append(mounts, m.Mount)
		}
	}
	for _, d := range w.disks {
		known = append(known, d.KnownDisk)
	}
	dir, node, epoch := w.cfg.Dir, w.cfg.Dir.Identity(), w.accepted
	if slices.Equal(mounts, node.Mounts) && slices.Equal(known, node.Disks) && !node.HighestEpoch.Less(epoch) {
		w.keepDiskFiles(ctx, mounts)
	} else if !ctx.Now().Before(w.saveAt) {
		w.saving = start(ctx, runtime.DataDevice(ctx.Runtime()), func() (struct{}, error) {
			return struct{}{}, dir.UpdateNode(func(n *datadir.NodeFile) {
				n.Mounts, n.Disks = mounts, known
				if n.HighestEpoch.Less(epoch) { // for disks that return with an older fence
					n.HighestEpoch = epoch
				}
			})
		})
	}
}

// keepFileEvery is how often disk.yaml is checked. Without it, the next start would refuse the disk.
const keepFileEvery = 10 * time.Second

// keepDiskFiles rewrites each disk.yaml that is damaged or out of date. The disk's actor reports disk errors.
func (w *Worker) keepDiskFiles(ctx *runtime.Context, mounts []datadir.Mount) {
	for _, d := range w.disks {
		due := !slices.Equal(d.saved, mounts) || ctx.Now().Sub(d.savedAt) >= keepFileEvery
		if due && d.at != nil && (d.saving == nil || d.saving.ended.Load()) {
			h, least := d.at.handle, d.outdates
			d.saved, d.savedAt = mounts, ctx.Now()
			d.saving = start(ctx, h, func() (struct{}, error) { return struct{}{}, h.disk.KeepFile(least) })
		}
	}
}
