package admin

import (
	"cmp"
	"net/url"
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/names"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// maxWorkerBytes limits the name of a worker with its suffix.
const maxWorkerBytes = 160

var volumeStates = map[messages.VolumeState]string{
	messages.VolumeState_OPEN: "open", messages.VolumeState_SEALED: "sealed", messages.VolumeState_RETIRING: "retiring",
}

// newWorker returns the JSON form of a worker. whole adds its volumes and the history of its states.
func newWorker(w *messages.WorkerInfo, whole bool) api.Worker {
	row := w.GetRow()
	a := api.Worker{
		WorkerID: w.Node, Address: row.GetAddress(), State: messages.StateName(row.GetState()),
		MissedHeartbeats: int(w.Missed), DiskType: row.GetDiskType(),
		DC: row.GetDc(), Rack: row.GetRack(), Volumes: int(w.VolumeCount), Role: w.Role,
		Host:     cmp.Or(w.HostName, row.GetHostname(), row.GetHost()),
		Draining: w.Draining || row.GetDraining(), Version: row.GetVersion(),
		WorkerReport: newWorkerReport(w.Capacity), Disks: DisksOf(w),
	}
	if url := row.GetHttp(); url != "" {
		a.HTTPAddress = &url
	}
	a.SilentSince = render.OptionalTimestamp(silentSince(w))
	a.MaintenanceUntil = render.OptionalTimestamp(w.Maintenance.GetUntilUnixMs())
	a.LastHeartbeatAt = render.OptionalTimestamp(w.LastHeartbeatUnixMs)
	if c := w.Capacity; c != nil {
		if c.IoLoadKnown {
			a.IOLoad = &c.IoLoad
		}
		if c.Failing != "" {
			a.DiskError = &c.Failing
		}
	}
	// Only the master knows the lag. Without one it is null, not 0.
	if w.Role != roleUnknown {
		a.LagBytes = new(int64(w.LagBytes))
		a.LagMs = &w.LagMs
	}
	if w.LatencyMs > 0 {
		a.LatencyMs = &w.LatencyMs
	}
	// The rank is the worker's place among the candidates for the next master. It is negative if there is none.
	if w.CandidateRank >= 0 {
		a.CandidateRank = new(int(w.CandidateRank))
	}
	if !whole {
		return a
	}
	for _, v := range w.Volumes {
		out := api.WorkerVolume{
			VolumeID: v.Id, Tier: int(v.Tier), State: volumeStates[v.State], LiveBytes: v.LiveBytes,
			TotalBytes: int64(max(v.CommittedEnd, v.SealedEnd)),
		}
		for i, m := range v.Members {
			if messages.NodeOf(m.Disk) == w.Node {
				out.DiskID = m.Disk
				out.Primary = i == 0
				out.Verified = m.Verified
				a.VolumeList = append(a.VolumeList, out)
			}
		}
	}
	for _, t := range row.GetTransitions() {
		a.Transitions = append(a.Transitions, api.WorkerTransition{
			From: messages.StateName(t.From), To: messages.StateName(t.To), MissedHeartbeats: int(t.Missed),
			Cause: t.Cause, At: render.Timestamp(t.AtUnixMs),
		})
	}
	return a
}

// silentSince returns the time of the last heartbeat of a worker that is silent or not healthy. If this master has
// received none, it is when the worker ceased to be healthy, or else when the master started. It is 0 for others.
func silentSince(w *messages.WorkerInfo) int64 {
	row := w.GetRow()
	switch {
	case row.GetState() == messages.WorkerState_LEFT:
		return 0
	// The log still has the worker as healthy. The gateway sets this field only if its reports are overdue.
	case row.GetState() < messages.WorkerState_DEGRADED:
		return w.SilentSinceUnixMs
	case w.LastHeartbeatUnixMs != 0:
		return w.LastHeartbeatUnixMs
	}
	for _, t := range slices.Backward(row.GetTransitions()) {
		if t.From == messages.WorkerState_HEALTHY {
			return t.AtUnixMs
		}
	}
	return 0
}

// ListWorkers answers GET /cluster/workers.
func ListWorkers(c *request.Call) error {
	reply, err := workers(c, "")
	if err != nil {
		return err
	}
	out := api.WorkerList{Workers: []api.Worker{}, Unchecked: reply.Unchecked}
	for _, w := range reply.Workers {
		out.Workers = append(out.Workers, newWorker(w, false))
	}
	return c.AnswerValue(out)
}

// workerID returns the id of the worker that the path names.
func workerID(c *request.Call) (string, error) {
	text, _ := c.HTTP.UserValue("id").(string)
	word, err := url.PathUnescape(text)
	if err != nil || word == "" || len(word) > maxWorkerBytes {
		return "", parse.BadTarget("the worker %q is not valid; /cluster/workers lists them", parse.Clip(text))
	}
	return resolve(c, word)
}

// resolve returns the id for a worker's name or id. It never uses cached names: a name may have moved to another node.
func resolve(c *request.Call, word string) (string, error) {
	if names.ID.FindString(word) == word { // also if it is empty
		return word, nil
	}
	reply, err := askMaster(c, c.Env.Gateway.Cluster)
	if err != nil {
		if reply, err = lastKnown(c, err); err != nil {
			return "", err
		}
	}
	return c.Env.LearnNames(reply).Resolve(word)
}

// ShowWorker answers GET /cluster/workers/{id}.
func ShowWorker(c *request.Call) error {
	id, err := workerID(c)
	if err != nil {
		return err
	}
	reply, err := workers(c, id)
	if err != nil {
		return err
	}
	if len(reply.Workers) != 1 {
		return model.Errorf(model.CodeNotFound, "show worker", "there is no worker %q", parse.Clip(id))
	}
	a := newWorker(reply.Workers[0], true)
	a.Unchecked = reply.Unchecked
	return c.AnswerValue(a)
}

// RemoveWorker answers DELETE /cluster/workers/{id}?force=true&risk_quorum=true: 204.
func RemoveWorker(c *request.Call) error {
	id, err := workerID(c)
	if err != nil {
		return err
	}
	return remove(c, id, "")
}

// remove removes a worker, or only its disk if one is given.
func remove(c *request.Call, node, disk string) error {
	for _, name := range []string{"force", "risk_quorum"} {
		if value := c.Params[name]; value != "" && value != "true" && value != "false" {
			return model.Errorf(model.CodeInvalidArgument, "remove",
				"%s must be true or false, not %q", name, parse.Clip(value))
		}
	}
	_, err := request.Operate[*messages.RemoveNodeReply](c, &messages.RemoveNode{
		Node: node, Disk: disk, Forced: c.Params["force"] == "true", RiskQuorum: c.Params["risk_quorum"] == "true",
	})
	// The removal is committed. Nodes also store it outside of the log, or a recovery there could undo it, so the
	// response warns of those that have not.
	if self := c.Env.Config.Node; err == nil && disk == "" && self != nil {
		c.WarnUnstored("removal", self.AwaitRemoval(c.Context(), model.NodeID(node)))
	}
	return c.AnswerEmpty(err)
}

// ShowMaster answers GET /cluster/master.
func ShowMaster(c *request.Call) error {
	m, err := lookUp[*messages.DescribeMasterReply](c, &messages.DescribeMaster{})
	if err != nil {
		return err
	}
	out := api.Master{
		WorkerID: m.Node, Address: m.Address, Epoch: epochOf(m.EpochGeneration, m.EpochTerm),
		Since: render.OptionalTimestamp(m.SinceUnixMs), Promoted: m.Promoted,
		Candidates: []api.Candidate{},
	}
	for _, k := range m.Candidates {
		out.Candidates = append(out.Candidates, api.Candidate{
			WorkerID: k.Node, Rank: int(k.Rank), Score: k.Score, Terms: k.Terms, Refusal: k.Refusal,
		})
	}
	return c.AnswerValue(out)
}

func epochOf(generation, term uint64) string {
	return model.Epoch{Generation: generation, Term: term}.String()
}

// Promote answers POST /cluster/master/promote {"worker_id"}.
func Promote(c *request.Call) error {
	f := c.ReadObject("worker_id")
	word := f.Text("worker_id")
	f.Require(word != "" && len(word) <= maxWorkerBytes,
		`the field "worker_id" must name a worker; /cluster/workers lists them`)
	if f.Err != nil {
		return f.Err
	}
	id, err := resolve(c, word)
	if err != nil {
		return err
	}
	m, err := request.Operate[*messages.PromoteWorkerReply](c, &messages.PromoteWorker{Node: id})
	if err != nil {
		return err
	}
	return c.AnswerValue(api.Promotion{
		WorkerID: m.Node, Epoch: epochOf(m.EpochGeneration, m.EpochTerm), Already: m.Already,
	})
}

// ReleaseBrake answers POST /cluster/storm-brake/release: 204.
func ReleaseBrake(c *request.Call) error {
	_, err := request.Operate[*messages.ReleaseBrakeReply](c, &messages.ReleaseBrake{})
	return c.AnswerEmpty(err)
}

// FinalizeUpgrade answers POST /cluster/upgrade/finalize.
func FinalizeUpgrade(c *request.Call) error {
	m, err := request.Operate[*messages.FinalizeUpgradeReply](c, &messages.FinalizeUpgrade{})
	if err != nil {
		return err
	}
	return c.AnswerValue(api.FinalizedUpgrade{ClusterVersion: int(m.Version), Already: !m.Raised})
}
