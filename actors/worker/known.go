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

// This file decides which paths (w.mounts) and disks (w.disks) the node remembers, and keeps them in node.yaml. The
// node must remember a disk to report it as missing or to refuse it after its removal. It must remember the file system
// that was mounted at a path to tell an empty new disk from a bare mount point.

// listing says whether the worker examines a path, and why.
//
//	unlisted ──▶ configured   at the start of the process, if the path is given with --disk
//	added    ──▶ configured   likewise
//	unlisted ──▶ added        by AddDisk
//	added    ──▶ unlisted     if that request fails, or when the disk at the path is removed
//
// node.yaml stores only whether a path is added. A configured path is therefore unlisted after a start without it.
type listing uint8

const (
	unlisted   listing = iota // not examined; remembered only while a known disk was last opened there
	configured                // in the configuration of this process
	added                     // added to the running node by an operator; it stays listed across restarts
)

// setListing changes the listing of a path, together with its form in node.yaml.
func (m *mount) setListing(l listing) {
	m.listing = l
	m.Added = l == added
}

// listed reports whether the worker examines the path.
func (m *mount) listed() bool { return m.listing != unlisted }

// load fills the State from node.yaml and the configuration, once for each process. The configuration comes second, so
// that its disk type and capacity win.
func (w *Worker) load() {
	node := w.cfg.Dir.Identity()
	for _, stored := range node.Mounts {
		m := &mount{Mount: stored, recorded: true}
		if stored.Added {
			m.setListing(added)
		}
		w.mounts = append(w.mounts, m)
	}
	for _, given := range w.cfg.Mounts {
		w.listPath(given, configured)
	}
	for _, stored := range node.Disks {
		w.disks = append(w.disks, &disk{KnownDisk: stored})
	}
	w.loaded = true
}

// listPath makes the worker examine a path, and returns its mount. A path that is already known keeps the record of the
// file system that was mounted there.
func (w *Worker) listPath(given Mount, l listing) *mount {
	m := w.mount(given.Path)
	if m == nil {
		m = &mount{}
		w.mounts = append(w.mounts, m)
	}
	m.Path = given.Path
	m.DiskType = given.DiskType
	m.CapacityBytes = given.CapacityBytes
	m.setListing(l)
	return m
}

// addition is an AddDisk request that waits for its reply.
type addition struct {
	replyTo *actor.PID
	header  *messages.Header
	newPath bool // the path is listed only because of this request, so a failure unlists it again
}

// onAddDisk lists a path. The reply follows when its disk is open and recorded in node.yaml, or when the attempt fails.
// A repeated request returns the same disk.
func (w *Worker) onAddDisk(ctx *runtime.Context, req *messages.AddDisk) {
	given := Mount{Path: path.Clean(req.Path), DiskType: req.DiskType, CapacityBytes: req.CapacityBytes}
	m := w.mount(given.Path)
	if err := w.checkAddition(given, m); err != nil {
		ctx.Reply(&messages.AddDiskReply{Header: messages.ReplyHeader(req.Header), Error: messages.FromError(err)})
		return
	}

	// A retry replaces the request that waits, and takes over its duty to unlist the path after a failure.
	newPath := m == nil || !m.listed() || (m.adding != nil && m.adding.newPath)
	if newPath {
		m = w.listPath(given, added)
	}

	// While a removed disk's node is in the cluster, the master allows its adoption only at an operator's request. An
	// answer from before this request is therefore outdated, but a retry must not discard the answer that it waits for.
	if m.adding == nil {
		m.adoption = adoption{}
	}
	m.adding = &addition{replyTo: ctx.Sender(), header: req.Header, newPath: newPath}
	m.nextAt = ctx.Now() // examine the path without the usual pause

	// startChild normally sends the reply. If the disk at the path has already reported, its actor may never be started
	// again, so the reply is sent here. That includes a disk that has failed since, but is still there.
	d := w.disk(w.lastDiskAt(m.Path).ID)
	if d != nil && d.report != nil && !d.absent && !d.Removed {
		m.answerAddition(ctx, d.ID, nil)
	}
	w.reconcile(ctx)
}

// checkAddition returns an error unless an operator may add a path. m is the mount that the node already has for that
// path, or nil.
func (w *Worker) checkAddition(given Mount, m *mount) error {
	switch {
	case !slices.Contains([]string{"", "nvme", "ssd", "hdd"}, given.DiskType):
		return model.Errorf(model.CodeInvalidArgument, op, "the disk type must be nvme, ssd or hdd")
	case given.CapacityBytes != 0 && given.CapacityBytes < disks.MinCapacityBytes:
		return model.Errorf(model.CodeInvalidArgument, op, "the capacity must be at least %d MiB",
			disks.MinCapacityBytes>>20)
	case m != nil && m.listed() && (m.DiskType != given.DiskType || m.CapacityBytes != given.CapacityBytes):
		return model.Errorf(model.CodeConflict, op,
			"%s is already a disk of this node, with another type or capacity; change these with --disk", m.Path)
	}

	// The path must not overlap the data directory or another listed path.
	var others []string
	for _, other := range w.mounts {
		if other != m && other.listed() {
			others = append(others, other.Path)
		}
	}
	return disks.CheckPath(given.Path, w.cfg.DirPath, others)
}

// answerAddition replies to the AddDisk that waits for this path, if there is one. After an error, a new path is
// unlisted again. Otherwise the node would later format a disk that is mounted there, although the operator was told
// no.
func (m *mount) answerAddition(ctx *runtime.Context, diskID string, err error) {
	request := m.adding
	if request == nil {
		return
	}
	m.adding = nil
	if err != nil && request.newPath {
		m.setListing(unlisted)
	}
	ctx.Send(request.replyTo, &messages.AddDiskReply{
		Header: messages.ReplyHeader(request.header), Disk: diskID, Error: messages.FromError(err),
	})
}

// forget drops the disks and paths that the node no longer has to remember. Each step enables the next: the removal of
// a disk unlists its added path, an unlisted path lets the removed disk go, and then the path has no disk left.
func (w *Worker) forget() {
	for i := len(w.disks) - 1; i >= 0; i-- { // backwards, because it deletes
		d := w.disks[i]
		if d.inUse() {
			continue
		}
		if d.Removed {
			w.unlistPathOf(d)
		}
		if w.mayForget(d) {
			w.disks = slices.Delete(w.disks, i, i+1)
		}
	}

	// An unlisted path stays while a disk was last opened there. If it is listed again, its bare mount point is then
	// still recognized.
	w.mounts = slices.DeleteFunc(w.mounts, func(m *mount) bool {
		hasDisk := w.lastDiskAt(m.Path).ID != ""
		return !m.listed() && !m.active() && !hasDisk
	})
}

// active reports whether the path is being examined or opened, or has an open disk.
func (m *mount) active() bool { return m.handle != nil }

// unlistPathOf undoes the AddDisk of a disk that was removed, unless another disk has taken its path or an attempt in
// progress may still find one there. A configured path stays listed, because only the operator changes the
// configuration.
func (w *Worker) unlistPathOf(removed *disk) {
	m := w.mount(removed.Path)
	if m != nil && m.listing == added && !m.active() && !w.hasCurrentDisk(removed.Path) {
		m.setListing(unlisted)
	}
}

// hasCurrentDisk reports whether a disk that is not removed was last opened at a path.
func (w *Worker) hasCurrentDisk(path string) bool {
	return slices.ContainsFunc(w.disks, func(d *disk) bool { return d.Path == path && !d.Removed })
}

// mayForget reports whether the node no longer needs its record of a closed disk.
func (w *Worker) mayForget(d *disk) bool {
	if d.Removed {
		// A removed disk usually stays mounted. While its path is listed and has no other disk, this record keeps a
		// restarted node from opening it again: the rows of the log are not stored, and arrive only later.
		m := w.mount(d.Path)
		if m == nil || !m.listed() || w.hasCurrentDisk(d.Path) {
			return true
		}
	}
	// Any other disk may return, and is reported as missing until it is both gone from its path and replaced.
	return d.absent && w.isReplaced(d)
}

// isReplaced reports whether the log has another disk in place of d.
func (w *Worker) isReplaced(d *disk) bool {
	if row := w.row(d.ID); row != nil {
		return row.State == messages.DiskState_DISK_REPLACED
	}
	// The log deletes the row of a replaced disk after the repair. But d also has no row if the rows have not arrived
	// yet, so only the row of another disk at its path proves a replacement.
	return slices.ContainsFunc(w.rows, func(r *messages.DiskRow) bool { return r.Path == d.Path })
}

// save starts to write node.yaml if it differs from the state. It never waits, and has at most one write in flight. The
// end of that write causes another reconcile, and so another call.
func (w *Worker) save(ctx *runtime.Context) {
	if write := w.nodeFileWrite; write != nil {
		if !write.ended.Load() {
			return
		}
		w.nodeFileWrite = nil
		if write.err != nil {
			ctx.Log().Error("cannot record the disks in node.yaml; new disks are not used yet", "error", write.err)
			w.retrySaveAt = ctx.Now().Add(examineEvery)
		}
	}

	// A path is stored only once it has had a disk, so a refused addition leaves no trace.
	var mounts []datadir.Mount
	for _, m := range w.mounts {
		if m.recorded {
			mounts = append(mounts, m.Mount)
		}
	}
	var known []datadir.KnownDisk
	for _, d := range w.disks {
		known = append(known, d.KnownDisk)
	}

	stored := w.cfg.Dir.Identity()
	// After a failed write the difference remains, so a later call writes again.
	upToDate := slices.Equal(mounts, stored.Mounts) && slices.Equal(known, stored.Disks) &&
		!stored.HighestEpoch.Less(w.diskEpoch)
	switch {
	case upToDate:
		w.refreshDiskFiles(ctx, mounts) // only now, because they copy the mounts from node.yaml
	case !ctx.Now().Before(w.retrySaveAt):
		w.writeNodeFile(ctx, mounts, known)
	}
}

// writeNodeFile starts the job that stores the mounts, the disks and the highest epoch in node.yaml.
func (w *Worker) writeNodeFile(ctx *runtime.Context, mounts []datadir.Mount, known []datadir.KnownDisk) {
	// The job runs outside the actor, and must not read w.
	dir := w.cfg.Dir
	epoch := w.diskEpoch
	w.nodeFileWrite = startJob(ctx, runtime.DataDevice(ctx.Runtime()), func() (struct{}, error) {
		return struct{}{}, dir.UpdateNode(func(n *datadir.NodeFile) {
			n.Mounts = mounts
			n.Disks = known
			// A disk that is opened later starts from this epoch. So even one that has been away, or returns with old
			// content, rejects the orders of earlier masters. Others raise the epoch too, and it must never fall.
			if n.HighestEpoch.Less(epoch) {
				n.HighestEpoch = epoch
			}
		})
	})
}

// checkDiskFileEvery is how often disk.yaml is checked for damage. Without that file, the next start would refuse the
// disk.
const checkDiskFileEvery = 10 * time.Second

// refreshDiskFiles starts a job for each open disk whose disk.yaml is due for a check. The job rewrites the file if it
// is damaged or out of date. Each disk has a copy of all mounts, from which a node that has lost its data directory
// finds the other disks. Errors are ignored here, because the disk's actor reports a failing disk.
func (w *Worker) refreshDiskFiles(ctx *runtime.Context, mounts []datadir.Mount) {
	for _, d := range w.disks {
		due := !slices.Equal(d.saved, mounts) || ctx.Now().Sub(d.savedAt) >= checkDiskFileEvery
		inFlight := d.saving != nil && !d.saving.ended.Load() // jobs must not pile up on a disk that hangs
		if !due || inFlight || d.at == nil {
			continue
		}
		d.saved = mounts
		d.savedAt = ctx.Now()

		h := d.at.handle
		// If a clone of the disk has appeared, this raises the incarnation in disk.yaml above that of the clone, which
		// then stays refused even without the original.
		minIncarnation := d.minIncarnation
		d.saving = startJob(ctx, h, func() (struct{}, error) { return struct{}{}, h.disk.KeepFile(minIncarnation) })
	}
}
