package admin

import (
	"net/url"
	"time"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// maxHostBytes limits the name or label of a host.
const maxHostBytes = 256

// hostWord returns the name or label of the host in the path.
func hostWord(c *request.Call) (string, error) {
	text, _ := c.HTTP.UserValue("id").(string)
	word, err := url.PathUnescape(text)
	if err != nil || word == "" || len(word) > maxHostBytes || !utf8.ValidString(word) {
		return "", parse.BadTarget("the host %q is not valid; /cluster/workers lists them", parse.Clip(text))
	}
	return word, nil
}

func newMaintenance(h *messages.HostMaintenance) api.Maintenance {
	return api.Maintenance{
		Host: h.Name, Until: render.OptionalTimestamp(h.UntilUnixMs), Workers: int(h.Workers),
		WorkersUp: int(h.WorkersUp), SafeToStop: h.SafeToStop(), Blockers: append([]string{}, h.Blockers...),
		Pending: append([]string{}, h.Pending...), Warnings: append([]string{}, h.Warnings...),
	}
}

// ListMaintenance answers GET /cluster/maintenance.
func ListMaintenance(c *request.Call) error {
	reply, err := lookUp[*messages.MaintenanceReply](c, &messages.ListMaintenance{})
	if err != nil {
		return err
	}
	out := api.MaintenanceList{Hosts: []api.Maintenance{}}
	for _, h := range reply.Hosts {
		out.Hosts = append(out.Hosts, newMaintenance(h))
	}
	return c.AnswerValue(out)
}

// StartMaintenance answers POST /cluster/hosts/{id}/maintenance {"duration_seconds", "dry_run"?, "force"?}.
func StartMaintenance(c *request.Call) error {
	const maxSeconds = uint64(model.MaxMaintenance / time.Second)
	f := c.ReadObject("duration_seconds", "dry_run", "force")
	seconds := f.Count("duration_seconds")
	f.Require(seconds > 0 && seconds <= maxSeconds, `the field "duration_seconds" must be from 1 to %d`, maxSeconds)
	order := &messages.ChangeMaintenance{
		DurationMs: int64(seconds) * 1000, DryRun: f.Flag("dry_run"), Force: f.Flag("force"),
	}
	c.AuditRoutine = order.DryRun
	if f.Err != nil {
		return f.Err
	}
	return changeMaintenance(c, order)
}

// EndMaintenance answers DELETE /cluster/hosts/{id}/maintenance. An order without a duration ends the period.
func EndMaintenance(c *request.Call) error {
	return changeMaintenance(c, &messages.ChangeMaintenance{})
}

func changeMaintenance(c *request.Call, order *messages.ChangeMaintenance) (err error) {
	if order.Host, err = hostWord(c); err != nil {
		return err
	}
	reply, err := request.Operate[*messages.MaintenanceReply](c, order)
	if err != nil {
		return err
	}
	if len(reply.Hosts) != 1 {
		return model.Errorf(model.CodeNotFound, "maintenance", "there is no host %q", parse.Clip(order.Host))
	}
	return c.AnswerValue(newMaintenance(reply.Hosts[0]))
}

// StartHostDrain answers POST /cluster/hosts/{id}/drain?dry_run=: 202 with the jobs, and a dry run 200 with the plan.
func StartHostDrain(c *request.Call) error {
	dryRun, err := c.DryRun()
	if err != nil {
		return err
	}
	return drainHost(c, fasthttp.StatusAccepted, &messages.DrainHost{DryRun: dryRun})
}

// CancelHostDrain answers DELETE /cluster/hosts/{id}/drain: 200 with the jobs that were cancelled.
func CancelHostDrain(c *request.Call) error {
	return drainHost(c, fasthttp.StatusOK, &messages.DrainHost{Cancel: true})
}

func drainHost(c *request.Call, status int, order *messages.DrainHost) (err error) {
	// startJob starts nothing here: it returns err, or answers with the plan of the dry run.
	if order.Host, err = hostWord(c); err != nil || order.DryRun {
		return startJob(c, order, true, err)
	}
	reply, err := request.Operate[*messages.StartJobReply](c, order)
	if err != nil {
		return err
	}
	return c.AnswerValueAs(status, api.HostDrain{
		Jobs:     newJobs(reply.Jobs, func(*messages.JobRow) bool { return true }),
		Warnings: append([]string{}, reply.Warnings...),
	})
}
