package admin

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

func newJob(j *messages.JobInfo) api.Job {
	row := j.GetRow()
	a := api.Job{
		JobID: strconv.FormatUint(row.GetId(), 10), Kind: strings.ToLower(row.GetKind().String()),
		State:   strings.ToLower(row.GetState().String()),
		Subject: messages.NodeOf(row.GetSubject()), Tier: int(row.GetTier()), Cause: row.GetCause(),
		EtaSeconds: known(j.EtaSeconds), BytesPerSecond: j.BytesPerSecond,
		Progress: api.Progress{
			DoneBytes: int64(row.GetDoneBytes()), TotalBytes: int64(row.GetTotalBytes()),
			DoneItems: int64(row.GetDoneItems()), TotalItems: int64(row.GetTotalItems()),
		},
		Blockers: append([]string{}, row.GetBlockers()...), Quarantined: []api.Quarantine{}, Moves: newMoves(j.Moves),
		CreatedAt: render.OptionalTimestamp(row.GetCreatedUnixMs()),
		ChangedAt: render.OptionalTimestamp(row.GetChangedUnixMs()),
		EndedAt:   render.OptionalTimestamp(row.GetEndedUnixMs()),
	}
	a.Progress.Percent = percent(row)
	// The subject is then the id of a disk, and a.Subject has only its worker.
	if row.GetOneDisk() {
		a.DiskID = row.Subject
	}
	if row.GetBytesPerSecond() > 0 {
		a.Limit = new(int64(row.BytesPerSecond))
	}
	for _, q := range row.GetQuarantined() {
		a.Quarantined = append(a.Quarantined, api.Quarantine{
			VolumeID: q.Volume, Reason: q.Reason, Since: render.OptionalTimestamp(q.SinceUnixMs),
		})
	}
	return a
}

// percent returns a job's progress by bytes, or by items if it has no bytes. Only a finished job has 100.
func percent(row *messages.JobRow) float64 {
	done := row.GetDoneBytes()
	total := row.GetTotalBytes()
	if total == 0 {
		done = row.GetDoneItems()
		total = row.GetTotalItems()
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
		out = append(out, api.Move{
			VolumeID: m.Volume, From: messages.NodeOf(m.From), To: messages.NodeOf(m.To), Bytes: int64(m.Bytes),
			Why: m.Why, FromDiskID: m.From, ToDiskID: m.To,
		})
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

// ListJobs answers GET /cluster/jobs?kind=&state=.
func ListJobs(c *request.Call) error {
	kind, err := enumOf("kind", c.Params["kind"], messages.JobKind_value, messages.JobKind_name)
	if err != nil {
		return err
	}
	state, err := enumOf("state", c.Params["state"], messages.JobState_value, messages.JobState_name)
	if err != nil {
		return err
	}
	reply, unchecked, err := jobs(c, 0, messages.JobKind(kind))
	if err != nil {
		return err
	}
	return c.AnswerValue(api.JobList{Unchecked: unchecked, Jobs: newJobs(reply.Jobs, func(row *messages.JobRow) bool {
		return (kind == 0 || int32(row.GetKind()) == kind) && (state == 0 || int32(row.GetState()) == state)
	})})
}

// enumOf reads a lower-case name of an enumeration; 0 for none.
func enumOf(name, text string, values map[string]int32, names map[int32]string) (int32, error) {
	if text == "" {
		return 0, nil
	}
	// The value 0 is protobuf's "unspecified", which a client cannot name.
	if v := values[strings.ToUpper(text)]; v != 0 && text == strings.ToLower(text) {
		return v, nil
	}
	var all []string
	for i := int32(1); names[i] != ""; i++ {
		all = append(all, strings.ToLower(names[i]))
	}
	return 0, parse.BadQuery("%s=%q is not known%s", name, parse.Clip(text), parse.Suggest(text, all))
}

// jobID is the segment of the path that names a job.
func jobID(c *request.Call) (uint64, error) {
	text, _ := c.HTTP.UserValue("id").(string)
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil || strconv.FormatUint(id, 10) != text || id == 0 {
		return 0, parse.BadTarget("the job id %q is not a number from 1; /cluster/jobs lists them", parse.Clip(text))
	}
	return id, nil
}

// answerOneJob answers with the only job of a reply.
func answerOneJob(c *request.Call, id uint64, reply *messages.ListJobsReply, unchecked bool, err error) error {
	if err != nil {
		return err
	}
	if len(reply.Jobs) != 1 {
		return model.Errorf(model.CodeNotFound, "show job", "there is no job %d; /cluster/jobs lists them", id)
	}
	a := newJob(reply.Jobs[0])
	a.Unchecked = unchecked
	return c.AnswerValue(a)
}

// ShowJob answers GET /cluster/jobs/{id}.
func ShowJob(c *request.Call) error {
	id, err := jobID(c)
	if err != nil {
		return err
	}
	reply, unchecked, err := jobs(c, id, 0)
	return answerOneJob(c, id, reply, unchecked, err)
}

// PauseJob answers POST /cluster/jobs/{id}/pause.
func PauseJob(c *request.Call) error { return changeJob(c, messages.JobState_PAUSED) }

// ResumeJob answers POST /cluster/jobs/{id}/resume.
func ResumeJob(c *request.Call) error { return changeJob(c, messages.JobState_RUNNING) }

// CancelJob answers POST /cluster/jobs/{id}/cancel.
func CancelJob(c *request.Call) error { return changeJob(c, messages.JobState_CANCELLED) }

func changeJob(c *request.Call, to messages.JobState) error {
	id, err := jobID(c)
	if err != nil {
		return err
	}
	reply, err := request.Operate[*messages.ListJobsReply](c, &messages.ChangeJob{Id: id, To: to})
	return answerOneJob(c, id, reply, false, err)
}

// answerStarted answers 202 with the job, or 200 with the plan when there is none: a
// dry run, or nothing to do.
func answerStarted(c *request.Call, status int, dryRun bool, reply *messages.StartJobReply) error {
	if reply.Job != nil && !dryRun {
		a := newJob(reply.Job)
		a.Warnings = reply.Warnings
		return c.AnswerValueAs(status, a)
	}
	return c.AnswerValueAs(fasthttp.StatusOK, api.Plan{
		DryRun: dryRun, Plan: newMoves(reply.Plan), PlanBytes: int64(reply.PlanBytes),
		PlanItems:       int64(reply.PlanItems),
		EstimateSeconds: known(reply.EstimateSeconds), Blockers: append([]string{}, reply.Blockers...),
		Warnings: append([]string{}, reply.Warnings...),
	})
}
