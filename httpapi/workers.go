package httpapi

import (
	"encoding/json"
	"net/url"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

var volumeStates = map[messages.VolumeState]string{
	messages.VolumeState_OPEN: "open", messages.VolumeState_SEALED: "sealed", messages.VolumeState_RETIRING: "retiring",
}

func newWorker(w *messages.WorkerInfo, whole bool) api.Worker {
	row := w.GetRow()
	a := api.Worker{
		WorkerID: w.Node, Address: row.GetAddress(), State: messages.StateName(row.GetState()),
		MissedHeartbeats: int(w.Missed), DiskType: row.GetDiskType(),
		DC: row.GetDc(), Rack: row.GetRack(), Host: row.GetHost(), Volumes: int(w.VolumeCount), Role: w.Role,
		Draining: w.Draining || row.GetDraining(), Version: row.GetVersion(),
		WorkerReport: newWorkerReport(w.Capacity),
	}
	if url := row.GetHttp(); url != "" {
		a.HTTPAddress = &url
	}
	a.SilentSince = moment(silentSince(w))
	a.LastHeartbeatAt = moment(w.LastHeartbeatUnixMs)
	if c := w.Capacity; c != nil {
		if c.IoLoadKnown {
			a.IOLoad = &c.IoLoad
		}
		if c.Failing != "" {
			a.DiskError = &c.Failing
		}
	}
	if w.Role != roleUnknown {
		a.LagBytes, a.LagMs = new(int64(w.LagBytes)), &w.LagMs
	}
	if w.LatencyMs > 0 {
		a.LatencyMs = &w.LatencyMs
	}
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
			if m.Node == w.Node {
				out.Primary, out.Verified = i == 0, m.Verified
			}
		}
		a.VolumeList = append(a.VolumeList, out)
	}
	for _, t := range row.GetTransitions() {
		a.Transitions = append(a.Transitions, api.WorkerTransition{
			From: messages.StateName(t.From), To: messages.StateName(t.To), MissedHeartbeats: int(t.Missed),
			Cause: t.Cause, At: timestamp(t.AtUnixMs),
		})
	}
	return a
}

// silentSince returns the time of the last heartbeat of a worker that is not healthy or, if this master has received
// none, when it ceased to be healthy. It is 0 for healthy workers, and if neither is known.
func silentSince(w *messages.WorkerInfo) int64 {
	row := w.GetRow()
	switch {
	case row.GetState() < messages.WorkerState_DEGRADED || row.GetState() == messages.WorkerState_LEFT:
		return 0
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

func timestamp(unixMs int64) api.Timestamp {
	return api.Timestamp(time.UnixMilli(unixMs).UTC().Format("2006-01-02T15:04:05.000Z07:00"))
}

// answerValue writes a value as the JSON answer.
func (c *call) answerValue(v any) error { return c.answerValueAs(fasthttp.StatusOK, v) }

func (c *call) answerValueAs(status int, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return model.Errorf(model.CodeInternal, "answer", "the answer cannot be written: %w", err)
	}
	c.scratch = append(append(c.scratch[:0], body...), '\n')
	c.answerJSON(status)
	return nil
}

// listWorkers answers GET /cluster/workers.
func (c *call) listWorkers() error {
	reply, err := c.workers("")
	if err != nil {
		return err
	}
	out := api.WorkerList{Workers: []api.Worker{}, Unchecked: reply.Unchecked}
	for _, w := range reply.Workers {
		out.Workers = append(out.Workers, newWorker(w, false))
	}
	return c.answerValue(out)
}

// workerID is the segment of the path that names a worker.
func (c *call) workerID() (string, error) {
	text, _ := c.ctx.UserValue("id").(string)
	id, err := url.PathUnescape(text)
	if err != nil || id == "" || len(id) > 128 {
		return "", badTarget("the worker id %q is not valid; /cluster/workers lists them", clip(text))
	}
	return id, nil
}

// showWorker answers GET /cluster/workers/{id}.
func (c *call) showWorker() error {
	id, err := c.workerID()
	if err != nil {
		return err
	}
	reply, err := c.workers(id)
	if err != nil {
		return err
	}
	if len(reply.Workers) != 1 {
		return model.Errorf(model.CodeNotFound, "show worker", "there is no worker %q", clip(id))
	}
	a := newWorker(reply.Workers[0], true)
	a.Unchecked = reply.Unchecked
	return c.answerValue(a)
}

// removeWorker answers DELETE /cluster/workers/{id}?force=true: 204.
func (c *call) removeWorker() error {
	id, err := c.workerID()
	if err != nil {
		return err
	}
	force := c.params["force"]
	if force != "" && force != "true" && force != "false" {
		return model.Errorf(model.CodeInvalidArgument, "remove worker",
			"force must be true or false, not %q", clip(force))
	}
	if _, err := operate[*messages.RemoveNodeReply](c,
		&messages.RemoveNode{Node: id, Forced: force == "true"}); err != nil {
		return err
	}
	c.ctx.Response.SetStatusCode(fasthttp.StatusNoContent)
	return nil
}

// showMaster answers GET /cluster/master.
func (c *call) showMaster() error {
	m, err := lookUp[*messages.DescribeMasterReply](c, &messages.DescribeMaster{})
	if err != nil {
		return err
	}
	out := api.Master{
		WorkerID: m.Node, Address: m.Address, Epoch: epochOf(m.EpochGeneration, m.EpochTerm),
		Since: moment(m.SinceUnixMs), Promoted: m.Promoted,
		Candidates: []api.Candidate{},
	}
	for _, k := range m.Candidates {
		out.Candidates = append(out.Candidates, api.Candidate{
			WorkerID: k.Node, Rank: int(k.Rank), Score: k.Score, Terms: k.Terms, Refusal: k.Refusal,
		})
	}
	return c.answerValue(out)
}

func epochOf(generation, term uint64) string {
	return model.Epoch{Generation: generation, Term: term}.String()
}

// promote answers POST /cluster/master/promote {"worker_id"}.
func (c *call) promote() error {
	obj, err := c.readObject("worker_id")
	if err != nil {
		return err
	}
	id, err := obj.text("worker_id")
	if err != nil {
		return err
	}
	if id == "" || len(id) > 128 {
		return badJSON("the field \"worker_id\" must name a worker; /cluster/workers lists them")
	}
	m, err := operate[*messages.PromoteWorkerReply](c, &messages.PromoteWorker{Node: id})
	if err != nil {
		return err
	}
	return c.answerValue(api.Promotion{
		WorkerID: m.Node, Epoch: epochOf(m.EpochGeneration, m.EpochTerm), Already: m.Already,
	})
}

// releaseBrake answers POST /cluster/storm-brake/release: 204.
func (c *call) releaseBrake() error {
	if _, err := operate[*messages.ReleaseBrakeReply](c, &messages.ReleaseBrake{}); err != nil {
		return err
	}
	c.ctx.Response.SetStatusCode(fasthttp.StatusNoContent)
	return nil
}

// setConsistencyHeader marks an answer that no quorum has confirmed.
func (c *call) setConsistencyHeader(unchecked bool) {
	if unchecked {
		c.ctx.Response.Header.Set("X-Storage-Consistency", "unchecked")
	}
}
