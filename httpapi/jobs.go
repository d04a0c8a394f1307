package httpapi

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

func newJob(j *messages.JobInfo) api.Job {
	row := j.GetRow()
	a := api.Job{
		JobID: strconv.FormatUint(row.GetId(), 10), Kind: strings.ToLower(row.GetKind().String()),
		State:   strings.ToLower(row.GetState().String()),
		Subject: row.GetSubject(), Tier: int(row.GetTier()), Cause: row.GetCause(), EtaSeconds: known(j.EtaSeconds),
		BytesPerSecond: j.BytesPerSecond,
		Progress: api.Progress{
			DoneBytes: int64(row.GetDoneBytes()), TotalBytes: int64(row.GetTotalBytes()),
			DoneItems: int64(row.GetDoneItems()), TotalItems: int64(row.GetTotalItems()),
		},
		Blockers: append([]string{}, row.GetBlockers()...), Quarantined: []api.Quarantine{}, Moves: newMoves(j.Moves),
		CreatedAt: moment(row.GetCreatedUnixMs()), ChangedAt: moment(row.GetChangedUnixMs()),
		EndedAt: moment(row.GetEndedUnixMs()),
	}
	a.Progress.Percent = percent(row)
	if row.GetBytesPerSecond() > 0 {
		a.Limit = new(int64(row.BytesPerSecond))
	}
	for _, q := range row.GetQuarantined() {
		a.Quarantined = append(a.Quarantined, api.Quarantine{
			VolumeID: q.Volume, Reason: q.Reason, Since: moment(q.SinceUnixMs),
		})
	}
	return a
}

// percent returns a job's progress by bytes, or by items if it has no bytes. Only a finished job has 100.
func percent(row *messages.JobRow) float64 {
	done, total := row.GetDoneBytes(), row.GetTotalBytes()
	if total == 0 {
		done, total = row.GetDoneItems(), row.GetTotalItems()
	}
	switch {
	case row.GetState() == messages.JobState_DONE:
		return 100
	case total == 0:
		return 0
	}
	return min(99.9, math.Floor(float64(done)/float64(total)*1000)/10)
}

func newMoves(moves []*messages.PlannedMove) []api.Move {
	out := make([]api.Move, 0, len(moves))
	for _, m := range moves {
		out = append(out, api.Move{VolumeID: m.Volume, From: m.From, To: m.To, Bytes: int64(m.Bytes), Why: m.Why})
	}
	return out
}

// known returns nil for a duration that is not known.
func known(seconds float64) *float64 {
	if seconds <= 0 {
		return nil
	}
	return &seconds
}

// moment converts Unix milliseconds to a timestamp, or returns nil for 0.
func moment(unixMs int64) *api.Timestamp {
	if unixMs == 0 {
		return nil
	}
	return new(timestamp(unixMs))
}

// newJobs returns the jobs that are wanted, the newest first.
func newJobs(jobs []*messages.JobInfo, wanted func(*messages.JobRow) bool) []api.Job {
	out := []api.Job{}
	jobs = slices.Clone(jobs)
	slices.SortFunc(jobs, func(a, b *messages.JobInfo) int {
		return cmp.Compare(b.GetRow().GetId(), a.GetRow().GetId())
	})
	for _, j := range jobs {
		if wanted(j.GetRow()) {
			out = append(out, newJob(j))
		}
	}
	return out
}

// listJobs answers GET /cluster/jobs?kind=&state=.
func (c *call) listJobs() error {
	kind, err := enumOf("kind", c.params["kind"], messages.JobKind_value, messages.JobKind_name)
	if err != nil {
		return err
	}
	state, err := enumOf("state", c.params["state"], messages.JobState_value, messages.JobState_name)
	if err != nil {
		return err
	}
	reply, unchecked, err := c.jobs(0, messages.JobKind(kind))
	if err != nil {
		return err
	}
	return c.answerValue(api.JobList{Unchecked: unchecked, Jobs: newJobs(reply.Jobs, func(row *messages.JobRow) bool {
		return (kind == 0 || int32(row.GetKind()) == kind) && (state == 0 || int32(row.GetState()) == state)
	})})
}

// enumOf reads a lower-case name of an enumeration; 0 for none.
func enumOf(name, text string, values map[string]int32, names map[int32]string) (int32, error) {
	if text == "" {
		return 0, nil
	}
	if v := values[strings.ToUpper(text)]; v != 0 && text == strings.ToLower(text) {
		return v, nil
	}
	var all []string
	for i := int32(1); names[i] != ""; i++ {
		all = append(all, strings.ToLower(names[i]))
	}
	return 0, badQuery("%s=%q is not known%s", name, clip(text), suggest(text, all))
}

// jobID is the segment of the path that names a job.
func (c *call) jobID() (uint64, error) {
	text, _ := c.ctx.UserValue("id").(string)
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil || strconv.FormatUint(id, 10) != text || id == 0 {
		return 0, badTarget("the job id %q is not a number from 1; /cluster/jobs lists them", clip(text))
	}
	return id, nil
}

// answerOneJob answers with the only job of a reply.
func (c *call) answerOneJob(id uint64, reply *messages.ListJobsReply, unchecked bool, err error) error {
	if err != nil {
		return err
	}
	if len(reply.Jobs) != 1 {
		return model.Errorf(model.CodeNotFound, "show job", "there is no job %d; /cluster/jobs lists them", id)
	}
	a := newJob(reply.Jobs[0])
	a.Unchecked = unchecked
	return c.answerValue(a)
}

// showJob answers GET /cluster/jobs/{id}.
func (c *call) showJob() error {
	id, err := c.jobID()
	if err != nil {
		return err
	}
	reply, unchecked, err := c.jobs(id, 0)
	return c.answerOneJob(id, reply, unchecked, err)
}

// pauseJob answers POST /cluster/jobs/{id}/pause.
func (c *call) pauseJob() error { return c.changeJob(messages.JobState_PAUSED) }

// resumeJob answers POST /cluster/jobs/{id}/resume.
func (c *call) resumeJob() error { return c.changeJob(messages.JobState_RUNNING) }

// cancelJob answers POST /cluster/jobs/{id}/cancel.
func (c *call) cancelJob() error { return c.changeJob(messages.JobState_CANCELLED) }

func (c *call) changeJob(to messages.JobState) error {
	id, err := c.jobID()
	if err != nil {
		return err
	}
	reply, err := operate[*messages.ListJobsReply](c, &messages.ChangeJob{Id: id, To: to})
	return c.answerOneJob(id, reply, false, err)
}

// answerStarted answers 202 with the job, or 200 with the plan when there is none: a
// dry run, or nothing to do.
func (c *call) answerStarted(status int, dryRun bool, reply *messages.StartJobReply) error {
	if reply.Job != nil && !dryRun {
		a := newJob(reply.Job)
		a.Warnings = reply.Warnings
		return c.answerValueAs(status, a)
	}
	return c.answerValueAs(fasthttp.StatusOK, api.Plan{
		DryRun: dryRun, Plan: newMoves(reply.Plan), PlanBytes: int64(reply.PlanBytes),
		PlanItems:       int64(reply.PlanItems),
		EstimateSeconds: known(reply.EstimateSeconds), Blockers: append([]string{}, reply.Blockers...),
		Warnings: append([]string{}, reply.Warnings...),
	})
}
