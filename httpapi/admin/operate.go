package admin

import (
	"github.com/valyala/fasthttp"

	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// StartRebalance answers POST /cluster/rebalance
// {"dry_run"?, "bandwidth_limit_bytes_per_second"?}: 202 with the job, and a dry run
// 200 with the plan.
func StartRebalance(c *request.Call) error {
	obj, err := c.ReadOptionalObject("dry_run", parse.BandwidthField)
	if err != nil {
		return err
	}
	dryRun, err := obj.Flag("dry_run")
	if err != nil {
		return err
	}
	limit, err := obj.Count(parse.BandwidthField)
	if err != nil {
		return err
	}
	reply, err := request.Operate[*messages.StartJobReply](c,
		&messages.StartRebalance{BytesPerSecond: limit, DryRun: dryRun})
	if err != nil {
		return err
	}
	return answerStarted(c, fasthttp.StatusAccepted, dryRun, reply)
}

// ListRebalances answers GET /cluster/rebalance: the running rebalance and the recorded ones, newest first.
func ListRebalances(c *request.Call) error {
	reply, _, err := jobs(c, 0, messages.JobKind_REBALANCE)
	if err != nil {
		return err
	}
	out := api.RebalanceList{
		Jobs: newJobs(reply.Jobs, func(row *messages.JobRow) bool {
			return row.GetKind() == messages.JobKind_REBALANCE
		}),
	}
	for i := range out.Jobs {
		if j := &out.Jobs[i]; out.Current == nil && j.EndedAt == nil {
			out.Current = j
		}
	}
	return c.AnswerValue(out)
}

// StartDrain answers POST /cluster/workers/{id}/drain?dry_run=: 202 with the job, and
// a dry run 200 with the plan.
func StartDrain(c *request.Call) error {
	id, err := workerID(c)
	if err != nil {
		return err
	}
	dryRun, err := parse.HasFlag(c.Query, "dry_run")
	if err != nil {
		return err
	}
	reply, err := request.Operate[*messages.StartJobReply](c, &messages.DrainWorker{Node: id, DryRun: dryRun})
	if err != nil {
		return err
	}
	return answerStarted(c, fasthttp.StatusAccepted, dryRun, reply)
}

// CancelDrain answers DELETE /cluster/workers/{id}/drain: 200 with the job as it is then, or 204 when there is no
// record of a job.
func CancelDrain(c *request.Call) error {
	id, err := workerID(c)
	if err != nil {
		return err
	}
	reply, err := request.Operate[*messages.StartJobReply](c, &messages.DrainWorker{Node: id, Cancel: true})
	if err != nil {
		return err
	}
	if reply.Job == nil {
		c.HTTP.Response.SetStatusCode(fasthttp.StatusNoContent)
		return nil
	}
	return answerStarted(c, fasthttp.StatusOK, false, reply)
}

// StartJob returns the handler of a request {"bandwidth_limit_bytes_per_second"?} that starts a job: 202 with the job.
// order makes the request to the master, of which limit is 0 if none is given.
func StartJob(order func(limit uint64) messages.Headed) func(*request.Call) error {
	return func(c *request.Call) error {
		obj, err := c.ReadOptionalObject(parse.BandwidthField)
		if err != nil {
			return err
		}
		limit, err := obj.Count(parse.BandwidthField)
		if err != nil {
			return err
		}
		reply, err := request.Operate[*messages.StartJobReply](c, order(limit))
		if err != nil {
			return err
		}
		return answerStarted(c, fasthttp.StatusAccepted, false, reply)
	}
}
