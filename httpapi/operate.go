package httpapi

import (
	"github.com/valyala/fasthttp"

	"tiercel/httpapi/api"
	"tiercel/messages"
)

const limitField = "bandwidth_limit_bytes_per_second"

// startRebalance answers POST /cluster/rebalance
// {"dry_run"?, "bandwidth_limit_bytes_per_second"?}: 202 with the job, and a dry run
// 200 with the plan.
func (c *call) startRebalance() error {
	obj, err := c.readOptionalObject("dry_run", limitField)
	if err != nil {
		return err
	}
	dryRun, err := obj.flag("dry_run")
	if err != nil {
		return err
	}
	limit, err := obj.count(limitField)
	if err != nil {
		return err
	}
	reply, err := operate[*messages.StartJobReply](c, &messages.StartRebalance{BytesPerSecond: limit, DryRun: dryRun})
	if err != nil {
		return err
	}
	return c.answerStarted(fasthttp.StatusAccepted, dryRun, reply)
}

// listRebalances answers GET /cluster/rebalance: the one under way, and all that are
// remembered, the newest first.
func (c *call) listRebalances() error {
	reply, _, err := c.jobs(0, messages.JobKind_REBALANCE)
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
	return c.answerValue(out)
}

// startDrain answers POST /cluster/workers/{id}/drain?dry_run=: 202 with the job, and
// a dry run 200 with the plan.
func (c *call) startDrain() error {
	id, err := c.workerID()
	if err != nil {
		return err
	}
	dryRun, err := hasFlag(c.query, "dry_run")
	if err != nil {
		return err
	}
	reply, err := operate[*messages.StartJobReply](c, &messages.DrainWorker{Node: id, DryRun: dryRun})
	if err != nil {
		return err
	}
	return c.answerStarted(fasthttp.StatusAccepted, dryRun, reply)
}

// cancelDrain answers DELETE /cluster/workers/{id}/drain: 200 with the job as it is then, or 204 when there is no
// record of a job.
func (c *call) cancelDrain() error {
	id, err := c.workerID()
	if err != nil {
		return err
	}
	reply, err := operate[*messages.StartJobReply](c, &messages.DrainWorker{Node: id, Cancel: true})
	if err != nil {
		return err
	}
	if reply.Job == nil {
		c.ctx.Response.SetStatusCode(fasthttp.StatusNoContent)
		return nil
	}
	return c.answerStarted(fasthttp.StatusOK, false, reply)
}

// startJob returns the handler of a request {"bandwidth_limit_bytes_per_second"?} that starts a job: 202 with the job.
// order makes the request to the master, of which limit is 0 if none is given.
func startJob(order func(limit uint64) messages.Headed) func(*call) error {
	return func(c *call) error {
		obj, err := c.readOptionalObject(limitField)
		if err != nil {
			return err
		}
		limit, err := obj.count(limitField)
		if err != nil {
			return err
		}
		reply, err := operate[*messages.StartJobReply](c, order(limit))
		if err != nil {
			return err
		}
		return c.answerStarted(fasthttp.StatusAccepted, false, reply)
	}
}
