package admin

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/names"
	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// roleUnknown is the role of every worker while there is no master.
const roleUnknown = "unknown"

// masterTimeout bounds how long a request that changes nothing waits for a master, if this node knows of none. An
// election takes less.
const masterTimeout = time.Second

// askMaster sends a read-only request to the master. If there is no master, it fails quickly with no_master and the
// reason. If the gateway falls back to the local catalog instead, askMaster marks the response as unchecked.
func askMaster[R any](c *request.Call, ask func(context.Context) (R, error)) (R, error) {
	ready, why := c.Env.Gateway.Ready()
	timeout := c.Env.Config.RequestTimeout
	if !ready {
		timeout = min(timeout, masterTimeout)
	}
	reply, err := ask(c.Within(timeout))
	// Only a node that knew of no master reports a timeout as no_master. Callers fall back to the local catalog on that
	// code alone (lastKnown), so a master that is merely slow does not cause a stale answer.
	if code := model.CodeOf(err); !ready &&
		(code == model.CodeDeadlineExceeded || code == model.CodeUnavailable ||
			errors.Is(err, context.DeadlineExceeded)) {
		if why == "" {
			why = "there is no master"
		}
		err = model.Errorf(model.CodeNoMaster, "ask the master", "%s", why)
	}
	c.MarkIfUnchecked(reply)
	return reply, err
}

// lookUp is askMaster for an operator's request that changes nothing.
func lookUp[R messages.Answer](c *request.Call, query messages.Headed) (R, error) {
	return askMaster(c, func(ctx context.Context) (R, error) { return request.Ask[R](ctx, c.Env.Gateway, query) })
}

// lastKnown returns the state in this node's catalog after a request to the master has failed with err, and marks the
// response as unchecked. It returns err if that is not no_master, or if the local catalog knows no workers.
func lastKnown(c *request.Call, err error, volumesOn ...string) (*messages.ClusterStatusReply, error) {
	if model.CodeOf(err) != model.CodeNoMaster {
		return nil, err
	}
	status, unknown := c.Env.Gateway.Status(c.Context(), volumesOn...)
	if unknown != nil || len(status.Workers) == 0 {
		return nil, err
	}
	c.SetConsistencyHeader(true)
	return status, nil
}

// notKnownHere returns no_master for an item that the local catalog lacks. The catalog may be stale, so not_found could
// be wrong.
func notKnownHere(what string, noMaster error) error {
	return model.Errorf(model.CodeNoMaster, "ask the master",
		"this node knows of no %s, and cannot ask: %s", what, parse.MessageOf(noMaster))
}

// workers asks the master for all workers, or for the one named. Without a master, it uses the local catalog.
func workers(c *request.Call, id string) (*messages.ListWorkersReply, error) {
	reply, err := lookUp[*messages.ListWorkersReply](c, &messages.ListWorkers{Node: id})
	if err == nil {
		return reply, nil
	}
	noMaster := err
	status, err := lastKnown(c, noMaster, id)
	if err != nil {
		return nil, err
	}
	last := &messages.ListWorkersReply{Unchecked: true}
	hosts := names.HostsOf(status.WorkerNodes, status.Workers).ByNode()
	for i, node := range status.WorkerNodes {
		if i >= len(status.Workers) || (id != "" && node != id) {
			continue
		}
		// Only the master knows roles and ranks. newWorker shows a negative rank as null.
		info := &messages.WorkerInfo{Node: node, Row: status.Workers[i], Role: roleUnknown, CandidateRank: -1}
		info.HostName = hosts[node]
		info.Maintenance = status.Cluster.MaintenanceOf(info.Row.HostID(node))
		if counts := status.VolumeTotals.GetByWorker(); i < len(counts) {
			info.VolumeCount = counts[i]
		}
		for _, d := range info.Row.ContentDisks(node) {
			count := status.VolumeTotals.GetByDisk()[d.Id]
			info.Disks = append(info.Disks, &messages.DiskInfo{Row: d, VolumeCount: count})
		}
		onNode := func(m *messages.VolumeMember) bool { return messages.NodeOf(m.Disk) == node }
		for _, v := range status.Volumes {
			if slices.ContainsFunc(v.Members, onNode) {
				info.Volumes = append(info.Volumes, v)
			}
		}
		last.Workers = append(last.Workers, info)
	}
	if id != "" && len(last.Workers) == 0 {
		return nil, notKnownHere("worker "+strconv.Quote(parse.Clip(id)), noMaster)
	}
	return last, nil
}

// jobs is like workers, for all jobs of a kind or the one with an id.
func jobs(
	c *request.Call, id uint64, kind messages.JobKind,
) (reply *messages.ListJobsReply, unchecked bool, err error) {
	reply, err = lookUp[*messages.ListJobsReply](c, &messages.ListJobs{Id: id, Kind: kind})
	if err == nil {
		return reply, false, nil
	}
	noMaster := err
	status, err := lastKnown(c, noMaster)
	if err != nil {
		return nil, false, err
	}
	last := &messages.ListJobsReply{}
	for _, row := range status.Jobs {
		if (id == 0 || row.Id == id) && (kind == 0 || row.Kind == kind) {
			last.Jobs = append(last.Jobs, &messages.JobInfo{Row: row})
		}
	}
	if id != 0 && len(last.Jobs) == 0 {
		return nil, false, notKnownHere("job "+strconv.FormatUint(id, 10), noMaster)
	}
	return last, true, nil
}

// forgetMaster replaces the master in a no_master status with a warning.
func forgetMaster(a *api.ClusterStatus) {
	if a.State != "no_master" || a.Master == nil {
		return
	}
	render.AddWarnings(a, warning.StatusStale.Newf(
		"the last master was %s, and workers, capacity and files are as this node last knew them", a.Master.WorkerID))
	a.Master = nil
}
