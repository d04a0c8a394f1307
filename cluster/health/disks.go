package health

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	// MaxDisks limits the disk rows of a worker.
	MaxDisks = 512
	// keptRemoved is how many removed disks of a worker keep their rows.
	keptRemoved = 64
	// maxTextBytes limits the path and the cause in a row.
	maxTextBytes = 500
)

// EmptyDataDir is the cause for a data directory that volumes name, but that has started without them.
const EmptyDataDir = "the data directory has no volumes any more"

// DiskGrace returns how long a worker must report a disk as failing or missing before that is logged. It is just
// under one heartbeat interval, so that the next heartbeat can end it.
func DiskGrace(heartbeat time.Duration) time.Duration { return min(heartbeat*9/10, 30*time.Second) }

// DiskInput is a worker's newest report, and what the catalog has about the worker.
type DiskInput struct {
	Node    string
	Row     *messages.WorkerRow
	Volumes map[string]uint64 // by disk
	Report  *messages.WorkerReport
	At      time.Time // when the report arrived
	Grace   time.Duration
}

// DiskWatch compares the reports of one worker with its row. The zero value is ready.
type DiskWatch struct {
	faultySince map[string]time.Time // of the disks that the log has as healthy
	incarnation uint64
}

// Changes returns the command that brings the row up to date, or nil if none is due. Only a report can end the grace,
// so the disks of a worker that has stopped do not change.
func (w *DiskWatch) Changes(in DiskInput) *messages.ChangeDisks {
	// A report counts only if it is from the start of the worker that the log knows.
	if in.Report.Incarnation != in.Row.Incarnation || in.Row.State == messages.WorkerState_LEFT {
		return nil
	}
	if w.faultySince == nil || w.incarnation != in.Row.Incarnation {
		*w = DiskWatch{make(map[string]time.Time), in.Row.Incarnation}
	}
	change := &messages.ChangeDisks{Node: in.Node, Disks: in.added(), Forget: in.oldestRemoved()}
	for _, old := range in.Row.ContentDisks(in.Node) {
		next := in.observed(old)
		if w.inGrace(&in, old, next) || next == nil {
			// The path cannot wait, because this command makes the log forget where the other disk was.
			if path := in.vacatedPath(old); path != old.Path && old.State < messages.DiskState_DISK_REPLACED {
				moved := proto.CloneOf(old)
				moved.Path = path
				change.Disks = append(change.Disks, moved)
			}
			continue
		}
		// A missing disk that the worker still reports is expected back, and keeps its row even without volumes.
		unwanted := old.State == messages.DiskState_DISK_REPLACED ||
			(old.State == messages.DiskState_DISK_MISSING && ReportOf(in.Report, old.Id) == nil)
		switch {
		// A worker whose only disk is its data directory has no disk rows, and ContentDisks makes one up, without a
		// path. A different path or type is no reason to log a row for it.
		case next.State != old.State || next.Unreadable != old.Unreadable,
			len(in.Row.Disks) > 0 && (next.Path != old.Path || next.DiskType != old.DiskType):
			change.Disks = append(change.Disks, next)
		case unwanted && in.Volumes[old.Id] == 0:
			change.Forget = append(change.Forget, old.Id)
		}
	}
	if len(change.Disks)+len(change.Forget) == 0 {
		return nil
	}
	return change
}

// inGrace reports whether a healthy disk has been faulty for less than the grace.
func (w *DiskWatch) inGrace(in *DiskInput, old, next *messages.DiskRow) bool {
	if old.State != messages.DiskState_DISK_HEALTHY || next.GetState() == messages.DiskState_DISK_HEALTHY {
		delete(w.faultySince, old.Id)
		return false
	}
	if _, known := w.faultySince[old.Id]; !known {
		w.faultySince[old.Id] = in.At
	}
	return in.At.Sub(w.faultySince[old.Id]) < in.Grace
}

// ReportOf returns the report of a content disk, or nil.
func ReportOf(r *messages.WorkerReport, disk string) *messages.CapacityReport {
	if disk == messages.NodeOf(disk) && !r.GetDataDir().GetMetadataOnly() {
		return r.GetDataDir()
	}
	for _, d := range r.GetDisks() {
		if d.GetDisk() == disk {
			return d
		}
	}
	return nil
}

// observed returns a disk's row according to the report, or nil if the report cannot change it.
func (in *DiskInput) observed(old *messages.DiskRow) *messages.DiskRow {
	r := ReportOf(in.Report, old.Id)
	next := &messages.DiskRow{Id: old.Id, Path: old.Path, DiskType: old.DiskType}
	atItsPath := func(o *messages.CapacityReport) bool { return in.attached(o) && clip(o.Path) == next.Path }
	if old.State != messages.DiskState_DISK_REPLACED {
		next.Path = in.vacatedPath(old)
	}
	switch {
	case old.State == messages.DiskState_DISK_REMOVED:
		return nil
	// The data directory had a row as a content disk, but the worker now runs without content there.
	case old.Id == in.Node && in.Row.MetadataOnly:
		next.State = messages.DiskState_DISK_REPLACED
		next.Cause = EmptyDataDir
	// A disk is not missing just because the worker is still opening its disks. The disk with the id of the node is its
	// data directory.
	case r == nil && (in.Report.Opening || old.Id == in.Node):
		return nil
	case r != nil && !r.Missing:
		return rowOf(old, r)
	case old.State == messages.DiskState_DISK_REPLACED || slices.ContainsFunc(in.Report.Disks, atItsPath):
		next.State = messages.DiskState_DISK_REPLACED
		next.Cause = "another disk is at its path"
	default:
		next.State = messages.DiskState_DISK_MISSING
		next.Cause = cmp.Or(clip(r.GetFailing()), "its worker was started without it")
	}
	return next
}

// vacatedPath returns the path at which a new disk would replace one that is gone. That is its own path, unless
// another disk of the worker has moved there, as when device names shift. It is then the path which that disk has left.
func (in *DiskInput) vacatedPath(gone *messages.DiskRow) string {
	path := gone.Path
	for range in.Report.Disks { // each disk may have moved up by one
		i := slices.IndexFunc(in.Report.Disks, func(r *messages.CapacityReport) bool {
			was := in.Row.Disk(r.Disk)
			return in.attached(r) && clip(r.Path) == path && was != nil && was.Path != path
		})
		if i < 0 {
			break
		}
		path = in.Row.Disk(in.Report.Disks[i].Disk).Path
	}
	return path
}

// attached reports whether r is about a disk that the worker has, other than its data directory. The id of a disk
// begins with that of its node.
func (in *DiskInput) attached(r *messages.CapacityReport) bool {
	return messages.NodeOf(r.GetDisk()) == in.Node && r.Disk != in.Node && !r.Missing
}

// added returns rows for the attached disks that have none, within MaxDisks.
func (in *DiskInput) added() (rows []*messages.DiskRow) {
	for _, r := range in.Report.Disks {
		if in.attached(r) && in.Row.Disk(r.Disk) == nil && len(in.Row.Disks)+len(rows) < MaxDisks {
			rows = append(rows, rowOf(&messages.DiskRow{Id: r.Disk}, r))
		}
	}
	return rows
}

// oldestRemoved returns the removed disks beyond keptRemoved that neither the worker nor a volume names.
func (in *DiskInput) oldestRemoved() (ids []string) {
	var removed []*messages.DiskRow
	for _, d := range in.Row.Disks {
		if d.State == messages.DiskState_DISK_REMOVED && ReportOf(in.Report, d.Id) == nil && in.Volumes[d.Id] == 0 {
			removed = append(removed, d)
		}
	}
	slices.SortFunc(removed, func(a, b *messages.DiskRow) int { return cmp.Compare(a.ChangedAt, b.ChangedAt) })
	for _, d := range removed[:max(0, len(removed)-keptRemoved)] {
		ids = append(ids, d.Id)
	}
	return ids
}

func rowOf(old *messages.DiskRow, r *messages.CapacityReport) *messages.DiskRow {
	d := &messages.DiskRow{Id: old.Id, Path: cmp.Or(clip(r.Path), old.Path), DiskType: cmp.Or(r.DiskType, old.DiskType)}
	if r.Failing != "" {
		d.State = messages.DiskState_DISK_FAILED
		d.Cause = clip(r.Failing)
		d.Unreadable = r.Unreadable
	}
	return d
}

func clip(s string) string { return model.Truncate(s, maxTextBytes) }

// Unmounted reports whether most disks of a worker are missing, and at least two. That suggests a fault of its mounts
// or its controller, so the storm brake counts the worker as missing. since is when the last one was logged.
func Unmounted(row *messages.WorkerRow) (since time.Time, unmounted bool) {
	missing := 0
	attached := 0
	newest := int64(0)
	for _, d := range row.Disks {
		if d.State == messages.DiskState_DISK_MISSING {
			missing++
			newest = max(newest, d.ChangedUnixMs)
		} else if d.State < messages.DiskState_DISK_MISSING {
			attached++
		}
	}
	return time.UnixMilli(newest), missing >= 2 && missing > attached
}
