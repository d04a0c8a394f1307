package admin

import (
	"maps"
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/httpapi/files"
	"tiercel/httpapi/links"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// Status answers GET /cluster/status. A missing or silent master is reported in the status.
func Status(c *request.Call) error {
	reply, err := c.Env.Gateway.Status(c.Context())
	if err == nil {
		err = reply.GetError().Err("status")
	}
	var a *api.ClusterStatus
	if err != nil {
		e := render.ClientError(err)
		switch e.Code {
		case model.CodeNoMaster, model.CodeStaleEpoch, model.CodeUnavailable, model.CodeDeadlineExceeded:
			a = &api.ClusterStatus{State: "no_master"}
			render.AddWarnings(a, warning.NoMaster.Newf("%s", e.Message))
		default:
			return err
		}
	} else {
		c.Env.LearnNames(reply)
		a = NewStatus(reply)
		admin := request.NeedManage.Check(c.Who) == nil // only an admin may read all tenants
		a.Space = SpaceOf(reply.Space, admin)
		learnAffected(c, a, admin)
		learnDebt(c, a, reply)
		learnArchive(c, a, reply)
		learnForecast(c, a)
		links.Warn(c.Env, a)
	}
	if more := c.Env.Config.Warnings; more != nil {
		render.AddWarnings(a, more()...)
	}
	nameUnknown(a)
	return c.AnswerValue(a)
}

// NewStatus returns the JSON form of the cluster's status.
func NewStatus(r *messages.ClusterStatusReply) *api.ClusterStatus {
	cluster := r.GetCluster()
	a := &api.ClusterStatus{ClusterID: cluster.GetClusterId(), State: r.State, Warnings: []api.Warning{}}
	render.AddWarnings(a, r.Warnings...)
	if cluster != nil {
		// cluster.Term is from the catalog, which may lag. The gateway sets RaftTerm to the term that the master has
		// last announced.
		a.Epoch = model.Epoch{Generation: cluster.Generation, Term: max(cluster.Term, r.RaftTerm)}.String()
		a.ClusterVersion = int(cluster.ClusterVersion)
		addBackups(a, cluster)
	}
	if a.State == "" {
		a.State = "no_master"
		if r.Ready {
			a.State = "healthy"
		}
	}
	a.Master = masterOf(r)
	if len(r.Workers) > 0 {
		a.Workers = WorkersOf(r)
	}
	if len(r.Capacity) > 0 {
		a.Capacity = CapacityOf(r.Capacity)
	}
	// The state of a disk depends on that of its worker, which is not known without a master.
	if len(r.Workers) > 0 && a.State != "no_master" {
		a.Disks = CountDisks(r)
	}
	a.Files = filesOf(r)
	if !r.Unchecked && len(r.VolumeTotals.GetByScheme()) > 0 { // without a master, the states of workers are outdated
		a.Encoding = new(EncodingOf(r))
	}
	a.License = newLicense(r.License)
	a.Unchecked = r.Unchecked
	if cluster != nil {
		a.Replication = debtOfTotals(r)
		a.StormBrake = &api.StormBrake{
			Engaged: cluster.Brake.GetEngaged(), WouldMoveBytes: int64(cluster.Brake.GetWouldMoveBytes()),
		}
		if reason := cluster.Brake.GetReason(); reason != "" && cluster.Brake.Engaged {
			a.StormBrake.Reason = &reason
		}
	}
	if r.VolumeTotals != nil {
		a.Encryption = KeysOf(r)
	}
	setClusterState(a)
	// Without a master, the catalog still names the last one. It must not be shown as the present one.
	forgetMaster(a)
	return a
}

func masterOf(r *messages.ClusterStatusReply) *api.StatusMaster {
	id := r.GetCluster().GetMaster()
	if id == "" {
		return nil
	}
	m := &api.StatusMaster{WorkerID: id, Since: timeOf(r.Cluster.MasterSinceUnixMs)}
	for i, node := range r.WorkerNodes {
		if node == id && i < len(r.Workers) {
			m.Address = r.Workers[i].Address
		}
	}
	return m
}

// WorkersOf counts workers by their logged states; those that left do not count.
func WorkersOf(r *messages.ClusterStatusReply) *api.StatusWorkers {
	var healthy, degraded, unreachable, decommissioned int
	w := &api.StatusWorkers{
		Healthy: &healthy, Degraded: &degraded, Unreachable: &unreachable, Decommissioned: &decommissioned,
	}
	for _, row := range r.Workers {
		switch row.State {
		case messages.WorkerState_LEFT:
			continue
		case messages.WorkerState_DEGRADED:
			degraded++
		case messages.WorkerState_UNREACHABLE:
			unreachable++
		case messages.WorkerState_DECOMMISSIONED:
			decommissioned++
		default:
			healthy++
		}
		w.Total++
		if row.Draining {
			w.Draining++
		}
	}
	return w
}

// setClusterState sets the state to degraded if a worker is not healthy, or a disk is full while copies are missing.
// Without a master nobody counts heartbeats, so the states of the workers are unknown.
func setClusterState(a *api.ClusterStatus) {
	switch w := a.Workers; {
	case w == nil:
	case a.State == "no_master":
		a.Workers = &api.StatusWorkers{Total: w.Total, Draining: w.Draining}
	case a.State == "healthy" && (*w.Healthy < w.Total || fullWithDebt(a)):
		a.State = "degraded"
	}
}

func fullWithDebt(a *api.ClusterStatus) bool {
	full := slices.ContainsFunc(a.Warnings, func(w api.Warning) bool { return w.Code == warning.DiskFull.Code })
	return full && a.Replication != nil && !maps.Equal(a.Replication.DebtBytes, noDebt())
}

// CapacityOf sums the reports, in total and by disk type.
func CapacityOf(reports []*messages.CapacityReport) *api.StatusCapacity {
	c := &api.StatusCapacity{ByDiskType: make(map[string]*api.DiskCapacity)}
	for _, r := range reports {
		c.TotalBytes += int64(r.TotalBytes)
		c.UsedBytes += int64(r.UsedBytes)
		c.FreeBytes += int64(r.FreeBytes)
		// In these sums, WritableBytes is the room for tier 1 and FreeBytes that for tier 3, which may use less of a
		// disk.
		c.ReservedBytes += max(0, int64(r.WritableBytes)-int64(r.FreeBytes))
		d := c.ByDiskType[r.DiskType]
		if d == nil {
			d = new(api.DiskCapacity)
			c.ByDiskType[r.DiskType] = d
		}
		d.TotalBytes += int64(r.TotalBytes)
		d.UsedBytes += int64(r.UsedBytes)
		d.FreeBytes += int64(r.FreeBytes)
	}
	return c
}

// filesOf sums the tenants; raw bytes are what the members' volume files hold.
func filesOf(r *messages.ClusterStatusReply) *api.StatusFiles {
	if len(r.Totals) == 0 {
		return nil
	}
	f := new(api.StatusFiles)
	for _, t := range r.Totals {
		f.Count += t.Files
		f.LogicalBytes += t.UsedBytes
	}
	f.RawBytes = r.VolumeTotals.GetRawBytes()
	return f
}

// EncodingOf returns how the live content is stored.
func EncodingOf(r *messages.ClusterStatusReply) (a api.StatusEncoding) {
	for _, s := range r.VolumeTotals.GetByScheme() {
		a.Schemes = append(a.Schemes, api.SchemeUse{
			Erasure: model.Scheme(s.Erasure).String(), SurvivesLosses: int(s.Tolerates), ContentBytes: s.ContentBytes,
			DiskBytes: s.DiskBytes, PerHost: files.PerHost(s.Erasure),
		})
	}
	for _, job := range r.Jobs {
		if job.Kind == messages.JobKind_CONVERSION && job.Active() {
			a.UnconvertedBytes += max(0, int64(job.TotalBytes)-int64(job.DoneBytes))
		}
	}
	return a
}

// nameUnknown sets a.Unknown to the names of the parts that are null, because this node does not know them.
func nameUnknown(a *api.ClusterStatus) {
	a.Unknown = []string{}
	for _, part := range []struct {
		name    string
		unknown bool
	}{
		{"master", a.Master == nil},
		{"workers", a.Workers == nil},
		{"workers.healthy", a.Workers != nil && a.Workers.Healthy == nil},
		{"capacity", a.Capacity == nil},
		{"files", a.Files == nil},
		{"replication", a.Replication == nil},
		{"replication.oldest_debt_seconds", a.Replication != nil && a.Replication.OldestDebtSeconds == nil},
		{"storm_brake", a.StormBrake == nil},
		{"license", a.License == nil},
	} {
		if part.unknown {
			a.Unknown = append(a.Unknown, part.name)
		}
	}
}
