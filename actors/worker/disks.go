package worker

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/volume"
)

const (
	// unreadableFor is how long an unreadable disk stays open, so that it can recover from a short hang.
	unreadableFor = 5 * time.Second
	// A failed disk stays closed for firstRest. The time doubles if it fails again within relapseWithin.
	firstRest     = 5 * time.Second
	maxRelapses   = 9
	relapseWithin = 24 * time.Hour
)

// disk is a disk that the node knows.
type disk struct {
	datadir.KnownDisk
	at         *mount // nil unless it is open
	child      *child // may still be stopping after the release
	attachment uint64
	report     *messages.CapacityReport // the newest, also after the release; nil before the first
	absent     bool                     // it is known not to be at its path
	unused     bool                     // it has failed or is draining, and the log has no volume on it
	readableAt time.Time                // when it last counted as readable

	restUntil time.Time
	restOn    string // the id of the mount on which it failed
	relapses  int

	saving  *job[struct{}]  // of disk.yaml
	saved   []datadir.Mount // what the last attempt stored there
	savedAt time.Time
	// minIncarnation, if not 0, is an incarnation for disk.yaml above that of a clone, so that the clone stays refused
	// without the disk.
	minIncarnation uint64
}

// inUse reports whether the disk is open, or its actor is still stopping.
func (d *disk) inUse() bool { return d.at != nil || d.child != nil }

func (s *State) search(id string) (int, bool) {
	return slices.BinarySearchFunc(s.disks, id, func(d *disk, id string) int { return cmp.Compare(d.ID, id) })
}

func (s *State) disk(id string) *disk {
	if i, ok := s.search(id); ok {
		return s.disks[i]
	}
	return nil
}

// lastDiskAt returns a disk that was last opened at a path, preferably an open one, or the zero value.
func (s *State) lastDiskAt(path string) (last datadir.KnownDisk) {
	for _, d := range s.disks {
		if d.Path == path && (d.at != nil || last.ID == "") {
			last = d.KnownDisk
		}
	}
	return last
}

// row returns what the log says about a disk, or nil.
func (s *State) row(id string) *messages.DiskRow {
	if i := slices.IndexFunc(s.rows, func(r *messages.DiskRow) bool { return r.Id == id }); i >= 0 {
		return s.rows[i]
	}
	return nil
}

func (s *State) isRemoved(id string) bool {
	d := s.disk(id)
	return (d != nil && d.Removed) || s.row(id).GetState() == messages.DiskState_DISK_REMOVED
}

// noteAbsent records that no disk other than present is at a path. A disk that comes back may have been repaired.
func (w *Worker) noteAbsent(path, present string) {
	for _, d := range w.disks {
		if d.Path == path && d.ID != present && !d.absent {
			d.absent = true
			d.restUntil = time.Time{}
			w.reportDue = true
		}
	}
}

// mustWait reports whether a disk that was found through h must stay closed for now. That is so while the actor or the
// files of its previous use are still closing. It is so for a drained disk that has not left its path, which would
// otherwise be opened again before the operator can unmount it. And it is so during the rest after a failure, unless
// the disk has been mounted anew.
func (w *Worker) mustWait(ctx *runtime.Context, d *disk, h *handle) bool {
	return d.child != nil || slices.ContainsFunc(w.closing, func(old *handle) bool { return old.id == d.ID }) ||
		(d.unused && !d.absent && w.row(d.ID).GetDraining()) ||
		(ctx.Now().Before(d.restUntil) && h.mountID == d.restOn)
}

// attach records the disk that was opened at a mount.
func (w *Worker) attach(ctx *runtime.Context, m *mount) {
	file := m.handle.disk.Identity()
	i, known := w.search(file.DiskID)
	if !known {
		w.disks = slices.Insert(w.disks, i, &disk{})
	}
	d := w.disks[i]
	w.attachments++
	// Only the history of failures carries over, so that a relapse prolongs the next rest. The incarnation of the
	// process in the upper half keeps attachments distinct across restarts.
	*d = disk{
		KnownDisk: datadir.KnownDisk{ID: file.DiskID, Path: m.Path, Incarnation: file.Incarnation},
		at:        m, attachment: ctx.Runtime().Incarnation()<<32 + w.attachments, readableAt: ctx.Now(),
		restUntil: d.restUntil, relapses: d.relapses,
	}
}

// superviseDisk starts the actor of an open disk, or releases the disk.
func (w *Worker) superviseDisk(ctx *runtime.Context, d *disk) {
	d.Removed = w.isRemoved(d.ID)
	if d.at == nil {
		return
	}
	// disk.yaml can get a higher incarnation while the disk is open. node.yaml must follow, so that a clone with a
	// lower one is recognized as outdated.
	d.Incarnation = d.at.handle.disk.Identity().Incarnation
	// The disk's actor reports three grades of trouble: Failing (a reason; reads may still work), Unreadable (reads
	// fail or hang, too), and Missing (the disk has left its path). The report is nil until the actor's first.
	if !d.report.GetUnreadable() {
		d.readableAt = ctx.Now()
	}
	failing := d.report.GetFailing()
	draining := w.row(d.ID).GetDraining()
	// unused comes from the master, and is void once the disk works again or its drain is cancelled.
	d.unused = d.unused && (failing != "" || draining)
	switch {
	case d.Removed:
		w.release(ctx, d, "it was removed from the cluster")
	case d.report.GetMissing():
		d.absent = true
		w.release(ctx, d, failing)
	// A failing disk that can still be read stays open until the log has no volume on it, so that its content can be
	// saved.
	case ctx.Now().Sub(d.readableAt) > unreadableFor, failing != "" && d.unused:
		w.fail(ctx, d, failing)
	// Here unused means drained: the log has no volume on the disk. It stays open until its own report shows that it
	// has deleted the files, too.
	case d.unused && d.report != nil && d.report.Volumes == 0:
		w.release(ctx, d, "it is drained")
	case d.child == nil:
		w.startChild(ctx, d)
	}
}

// startChild starts the actor of an open disk, and answers a waiting AddDisk. It does nothing until node.yaml has the
// mount; a later reconcile calls it again. Otherwise the next start could format a bare mount point.
func (w *Worker) startChild(ctx *runtime.Context, d *disk) {
	m := d.at
	h := d.at.handle
	produce := w.cfg.Disk
	if !slices.Contains(w.cfg.Dir.Identity().Mounts, m.Mount) {
		return
	}
	opened := Opened{
		Mount:    Mount{Path: m.Path, DiskType: m.DiskType, CapacityBytes: m.CapacityBytes},
		Hardware: h.hardware, Disk: h.disk, Volumes: h.volumes, Device: h, Attachment: d.attachment,
	}
	w.cfg.Readers.Attach(d.ID, &volume.Disk{Store: h.volumes, Progress: h.Progress})
	d.child = spawn(ctx, d.ID, func() runtime.Actor { return produce(opened) }, runtime.StopWhenExhausted())
	m.answerAddition(ctx, d.ID, nil)
}

// onOwnInfo learns which disks the cluster no longer needs. A failed disk cannot tell, because it cannot delete copies.
func (w *Worker) onOwnInfo(m *messages.WorkerInfo) {
	w.rows = m.Row.GetDisks()
	for _, info := range m.Disks {
		if d := w.disk(info.Row.GetId()); d != nil {
			d.unused = info.VolumeCount == 0 && (info.Row.Draining || info.Row.State == messages.DiskState_DISK_FAILED)
		}
	}
}

// release stops the actor of an open disk and closes its files, so that it can be unmounted.
func (w *Worker) release(ctx *runtime.Context, d *disk, cause string) {
	ctx.Log().Warn("closing a disk", "disk", d.ID, "path", d.Path, "cause", cause)
	w.cfg.Readers.Detach(d.ID)
	if d.child != nil {
		ctx.Stop(d.child.pid)
	}
	// An open disk uses the handle of the attempt that opened it. This closes it, and has the path examined again.
	w.endAttempt(ctx, d.at, nil)
	// The worker keeps sending this report in place of the stopped actor. It changes a copy, because a message that was
	// sent must not change.
	d.report = proto.CloneOf(cmp.Or(d.report, &messages.CapacityReport{Disk: d.ID, Path: d.Path}))
	d.report.AcceptsWrites = false
	d.report.WritableBytes = 0
	d.at = nil
	w.reportDue = true
}

// fail releases a disk, reports it as unreadable, and lets it rest.
func (w *Worker) fail(ctx *runtime.Context, d *disk, cause string) {
	d.relapses = min(d.relapses+1, maxRelapses)
	// This also holds for the first failure, and after the disk was absent, because restUntil is zero then.
	if ctx.Now().Sub(d.restUntil) > relapseWithin {
		d.relapses = 0
	}
	d.restUntil = ctx.Now().Add(firstRest << d.relapses)
	d.restOn = d.at.handle.mountID
	w.release(ctx, d, cause)
	d.report.Failing = cause
	d.report.Unreadable = true
}

// onChildFailed fails a disk whose actor has used up its restarts. The runtime stops that actor, so release need not. A
// disk that was released before is left to onTerminated.
func (w *Worker) onChildFailed(ctx *runtime.Context, m *runtime.ChildFailed) {
	for _, d := range w.disks {
		if d.at != nil && d.child != nil && d.child.pid.Equal(m.Who) {
			d.child = nil
			w.fail(ctx, d, fmt.Sprintf("its actor has crashed repeatedly: %.200v", m.Reason))
		}
	}
}

func (w *Worker) onTerminated(ctx *runtime.Context, m *actor.Terminated) {
	for _, d := range w.disks {
		if d.child != nil && d.child.pid.Equal(m.Who) {
			d.child = nil
		}
	}
	w.reconcile(ctx)
}
