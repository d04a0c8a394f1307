package admin

import (
	"cmp"
	"net/url"
	"path"
	"slices"
	"sort"
	"strings"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/cluster/names"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// DisksOf returns the disks of a worker, sorted by path. It leaves out removed disks.
func DisksOf(w *messages.WorkerInfo) []api.Disk {
	disks := []api.Disk{}
	for _, d := range w.Disks {
		if removed(w.Row, d.Row) {
			continue
		}
		report := d.Capacity
		a := api.Disk{
			DiskID: d.Row.GetId(), Path: cmp.Or(report.GetPath(), d.Row.GetPath()), State: diskState(w.Row, d),
			DiskType: cmp.Or(d.Row.GetDiskType(), report.GetDiskType()), Volumes: int(d.VolumeCount),
		}
		if a.State == api.DiskFailed || a.State == api.DiskMissing {
			a.Cause = cmp.Or(report.GetFailing(), d.Row.GetCause())
		}
		// Without a report of the disk, as when there is no master, its sizes stay null.
		if report != nil && !report.Missing {
			sizes := newWorkerReport(report)
			a.TotalBytes = sizes.TotalBytes
			a.UsedBytes = sizes.UsedBytes
			a.FreeBytes = sizes.FreeBytes
			a.OldestCheckSeconds = new(int64(report.OldestCheckSeconds))
			if report.IoLoadKnown {
				a.IOLoad = &report.IoLoad
			}
		}
		disks = append(disks, a)
	}
	sort.SliceStable(disks, func(i, j int) bool { return disks[i].Path < disks[j].Path })
	return disks
}

func removed(worker *messages.WorkerRow, disk *messages.DiskRow) bool {
	return worker.GetState() == messages.WorkerState_LEFT || disk.GetState() == messages.DiskState_DISK_REMOVED
}

// diskState returns the state that users see. A fault shows as soon as it is reported, before it is in the log.
func diskState(worker *messages.WorkerRow, d *messages.DiskInfo) string {
	switch logged := d.Row.GetState(); {
	case d.Capacity.GetMissing(), logged == messages.DiskState_DISK_MISSING, logged == messages.DiskState_DISK_REPLACED:
		return api.DiskMissing
	case d.Capacity.GetFailing() != "", logged == messages.DiskState_DISK_FAILED:
		return api.DiskFailed
	case d.Row.GetDraining(), worker.GetDraining():
		return api.DiskDraining
	case d.Slow:
		return api.DiskSlow
	}
	return api.DiskHealthy
}

// CountDisks counts the disks of all workers by state.
func CountDisks(r *messages.ClusterStatusReply) *api.StatusDisks {
	a := new(api.StatusDisks)
	slow := map[string]bool{}
	for _, sum := range r.Capacity {
		a.OldestCheckSeconds = max(a.OldestCheckSeconds, int64(sum.OldestCheckSeconds))
		for _, text := range sum.SlowDisks {
			// The text is the id of a disk, followed by the reason.
			slow[names.ID.FindString(text)] = true
		}
	}
	counts := map[string]*int{
		api.DiskHealthy: &a.Healthy, api.DiskSlow: &a.Slow, api.DiskDraining: &a.Draining, api.DiskFailed: &a.Failed,
		api.DiskMissing: &a.Missing,
	}
	for i, node := range r.WorkerNodes {
		worker := r.Workers[i]
		for _, row := range worker.ContentDisks(node) {
			switch {
			case removed(worker, row):
				continue
			// The worker is unreachable or decommissioned, so the state of its disks is not known.
			case worker.State >= messages.WorkerState_UNREACHABLE:
				a.Offline++
			default:
				*counts[diskState(worker, &messages.DiskInfo{Row: row, Slow: slow[row.Id]})]++
			}
			a.Total++
		}
	}
	return a
}

// selector returns the worker that the request's path names, and the disk if it names only one of the worker's disks.
type selector func(*request.Call) (node, disk string, err error)

// workerOrDisk selects a worker by its name or id, or a disk by its id or as WORKER:PATH.
func workerOrDisk(c *request.Call) (node, disk string, err error) {
	text, _ := c.HTTP.UserValue("id").(string)
	word, _ := url.PathUnescape(text) // workerID reports the error
	if worker, dir, ok := strings.Cut(word, ":"); ok && worker != "" && len(worker) <= maxWorkerBytes {
		disk, err = diskAt(c, worker, dir)
		return messages.NodeOf(disk), disk, err
	}
	// The id of a disk is that of its node with a suffix.
	if node = messages.NodeOf(word); node != word && names.ID.FindString(word) == word {
		return node, word, nil
	}
	node, err = workerID(c)
	return node, "", err
}

// oneDisk is like workerOrDisk, but a worker stands for its data directory, whose disk id is the id of the node.
func oneDisk(c *request.Call) (node, disk string, err error) {
	node, disk, err = workerOrDisk(c)
	return node, cmp.Or(disk, node), err
}

// diskAt returns the id of a worker's disk at a path. It does not choose between a disk and its replacement.
func diskAt(c *request.Call, worker, dir string) (string, error) {
	node, err := resolve(c, worker)
	if err != nil {
		return "", err
	}
	reply, err := workers(c, node)
	if err != nil {
		return "", err
	}
	var ids []string
	for _, w := range reply.Workers {
		for _, d := range DisksOf(w) {
			if path.Clean(d.Path) == path.Clean(dir) {
				ids = append(ids, d.DiskID)
			}
		}
	}
	switch len(ids) {
	case 0:
		return "", model.Errorf(model.CodeNotFound, "find disk",
			"%s has no disk at %q; 'tiercel disks' lists the disks", node, parse.Clip(dir))
	case 1:
		return ids[0], nil
	}
	return "", model.Errorf(model.CodeInvalidArgument, "find disk",
		"%d disks of %s were last seen at %q; use an id from 'tiercel disks'", len(ids), node, parse.Clip(dir))
}

// AddDisk answers POST /cluster/workers/{id}/disks {"path", "disk_type"?, "capacity_bytes"?}: 201.
func AddDisk(c *request.Call) error {
	f := c.ReadObject("path", "disk_type", "capacity_bytes")
	add := &messages.AddDisk{
		Path: f.Text("path"), DiskType: f.Text("disk_type"), CapacityBytes: f.Count("capacity_bytes"),
	}
	f.Require(path.IsAbs(add.Path), `the field "path" must be an absolute path on the worker's host`)
	f.Require(slices.Contains([]string{"", "nvme", "ssd", "hdd"}, add.DiskType),
		`the field "disk_type" must be nvme, ssd or hdd`)
	if f.Err != nil {
		return f.Err
	}
	node, err := workerID(c)
	if err != nil {
		return err
	}
	if _, err := workers(c, node); err != nil { // a request to an unknown node would only time out
		return err
	}
	disk, err := c.Env.Gateway.AddDisk(c.Context(), node, add)
	if err != nil {
		return err
	}
	return c.AnswerValueAs(fasthttp.StatusCreated, api.AddedDisk{WorkerID: node, DiskID: disk})
}

// RemoveDisk answers DELETE /cluster/disks/{id}?force=true: 204.
func RemoveDisk(c *request.Call) error {
	node, disk, err := oneDisk(c)
	if err != nil {
		return err
	}
	return remove(c, node, disk)
}
