package worker

import (
	"cmp"
	"slices"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// onMasterReady reports to a new master immediately.
func (w *Worker) onMasterReady(ctx *runtime.Context, m *messages.MasterReady) {
	if epoch := (model.Epoch{Generation: m.EpochGeneration, Term: m.EpochTerm}); w.masterEpoch.Less(epoch) {
		w.follow(m.Address, epoch)
		w.reportDue = true
		w.report(ctx)
	}
}

// follow directs the reports to a master, unless a newer one is known.
func (w *Worker) follow(address string, epoch model.Epoch) {
	if address != "" && !epoch.Less(w.masterEpoch) {
		w.master = address
		w.masterEpoch = epoch
	}
}

// onDiskReport stores a report. Those of the data directory set the pace of the worker's own.
func (w *Worker) onDiskReport(ctx *runtime.Context, m *messages.DiskReport) {
	from := w.dataDir
	d := w.disk(m.Capacity.GetDisk())
	epoch := model.Epoch{Generation: m.EpochGeneration, Term: m.EpochTerm}
	switch {
	// The worker is stopping or restarting.
	case from == nil:
		return
	// The disk id of the data directory is the id of the node.
	case m.Capacity.GetDisk() == string(ctx.Runtime().Node()):
		w.dataDirReport = m.Capacity
		w.reportDue = true
	// A report with another attachment is a late one from an earlier use of the disk, and is ignored.
	case d != nil && d.at != nil && d.child != nil && d.attachment == m.Capacity.Attachment:
		w.reportDue = w.reportDue || m.Urgent || d.report == nil
		from = d.child
		d.report = m.Capacity
		// save copies this to node.yaml, so that disks that are opened later reject earlier masters, too.
		if w.diskEpoch.Less(epoch) {
			w.diskEpoch = epoch
		}
	default:
		return
	}
	// The child has started or restarted since its last report, and so lacks the cluster's settings.
	if from.needsSettings.Swap(false) && w.settings != nil {
		ctx.Send(from.pid, w.settings)
	}
	w.follow(m.Master, epoch)
	if w.reportDue {
		w.reconcile(ctx)
	}
}

// report sends the state of all disks, if that is due.
func (w *Worker) report(ctx *runtime.Context) {
	untried := slices.ContainsFunc(w.mounts, func(m *mount) bool { return !m.tried && m.listed() })
	// Opening tells the master that a disk that is absent from the report may still appear, and is not missing.
	opening := untried || slices.ContainsFunc(w.disks, func(d *disk) bool { return d.at != nil && d.report == nil })
	// Report immediately when all paths have been tried for the first time.
	if !opening && !w.started.Swap(true) {
		w.reportDue = true
	}
	// The data directory's report has the fields that concern the whole node, so nothing is sent before its first.
	if !w.reportDue || w.dataDirReport == nil {
		return
	}
	w.reportDue = false
	r := &messages.WorkerReport{DataDir: w.dataDirReport, Opening: opening, Incarnation: ctx.Runtime().Incarnation()}
	for _, d := range w.disks {
		switch {
		case d.Removed:
		// This includes a closed disk that is still at its path, with the report that release has left.
		case d.report != nil && !d.absent:
			r.Disks = append(r.Disks, d.report)
		case d.at == nil && w.Started(): // before, it may still be found at any path
			r.Disks = append(r.Disks, &messages.CapacityReport{
				Disk: d.ID, Path: d.Path, DiskType: cmp.Or(d.report.GetDiskType(), w.row(d.ID).GetDiskType()),
				Missing: true, Unreadable: true, Failing: w.whyMissing(d),
			})
		}
	}
	if warnings := w.warnings(); len(warnings) > 0 {
		// The stored report is reused and may have been sent, so the warnings go into a copy.
		r.DataDir = proto.CloneOf(r.DataDir)
		warning.AddTo(r.DataDir, warnings)
	}
	if w.master != "" {
		ctx.Send(actor.NewPID(w.master, messages.CoordinatorPath), r)
	}
	ctx.Send(ctx.Runtime().Local(messages.MemberPath), r)
}

func (w *Worker) whyMissing(d *disk) string {
	m := w.mount(d.Path)
	if m == nil || !m.listed() {
		return "the node was started without --disk " + d.Path
	}
	return cmp.Or(text(m.problem), d.report.GetFailing(), "it is no longer at "+d.Path)
}

// warnings names the paths that cannot be used, and the first two that share a device.
func (w *Worker) warnings() (out []*messages.Warning) {
	for _, m := range w.mounts {
		// A removed disk usually stays mounted, so its refusal is expected.
		if m.problem != nil && m.listed() && !w.lastDiskAt(m.Path).Removed {
			out = append(out, warning.DiskRefused.Newf("%s", text(m.problem)))
		}
	}
	// DirDevice is empty unless the data directory holds volumes, so only then does it count as a disk here.
	pathOn := map[string]string{w.cfg.DirDevice: w.cfg.DirPath}
	for _, d := range w.disks {
		if d.at == nil || d.at.handle.hardware.Device == "" {
			continue
		}
		device := d.at.handle.hardware.Device
		if other, shared := pathOn[device]; shared {
			return append(out, warning.DisksShareDevice.Newf("%s and %s are on the same device, so they share its "+
				"speed and fail together; check that each disk is mounted", other, d.Path))
		}
		pathOn[device] = d.Path
	}
	return out
}
