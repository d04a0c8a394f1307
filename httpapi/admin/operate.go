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
	f := c.ReadOptionalObject("dry_run", parse.BandwidthField)
	order := &messages.StartRebalance{DryRun: f.Flag("dry_run"), BytesPerSecond: f.Count(parse.BandwidthField)}
	c.AuditRoutine = order.DryRun
	return startJob(c, order, order.DryRun, f.Err)
}

// StartScrub answers POST /cluster/scrub {"bandwidth_limit_bytes_per_second"?}: 202 with the job.
func StartScrub(c *request.Call) error {
	f := c.ReadOptionalObject(parse.BandwidthField)
	order := &messages.StartScrub{BytesPerSecond: f.Count(parse.BandwidthField)}
	return startJob(c, order, false, f.Err)
}

// startJob sends an order to the master, unless the request was invalid.
func startJob(c *request.Call, order messages.Headed, dryRun bool, invalid error) error {
	if invalid != nil {
		return invalid
	}
	reply, err := request.Operate[*messages.StartJobReply](c, order)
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
		// A paused rebalance has not ended, so it is the current one, too.
		if j := &out.Jobs[i]; out.Current == nil && j.EndedAt == nil {
			out.Current = j
		}
	}
	return c.AnswerValue(out)
}

// StartDrain answers POST /cluster/workers/{id}/drain?dry_run=: 202 with the job, and
// a dry run 200 with the plan.
func StartDrain(c *request.Call) error { return startDrain(c, workerOrDisk) }

// StartDiskDrain answers POST /cluster/disks/{id}/drain like StartDrain.
func StartDiskDrain(c *request.Call) error { return startDrain(c, oneDisk) }

// CancelDrain answers DELETE /cluster/workers/{id}/drain: 200 with the job as it is then, or 204 when there is no
// record of a job.
func CancelDrain(c *request.Call) error { return cancelDrain(c, workerOrDisk) }

// CancelDiskDrain answers DELETE /cluster/disks/{id}/drain like CancelDrain.
func CancelDiskDrain(c *request.Call) error { return cancelDrain(c, oneDisk) }

func startDrain(c *request.Call, find selector) error {
	node, disk, err := find(c)
	if err != nil {
		return err
	}
	dryRun, err := c.DryRun()
	return startJob(c, &messages.DrainWorker{Node: node, Disk: disk, DryRun: dryRun}, dryRun, err)
}

func cancelDrain(c *request.Call, find selector) error {
	node, disk, err := find(c)
	if err != nil {
		return err
	}
	order := &messages.DrainWorker{Node: node, Disk: disk, Cancel: true}
	reply, err := request.Operate[*messages.StartJobReply](c, order)
	if err != nil {
		return err
	}
	if reply.Job == nil {
		return c.AnswerEmpty(nil)
	}
	return answerStarted(c, fasthttp.StatusOK, false, reply)
}
