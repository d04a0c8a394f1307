package admin

import (
	"strconv"
	"time"

	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

var pinKinds = map[messages.PinKind]string{
	messages.PinKind_PIN_DOWNLOAD: api.PinDownload,
	messages.PinKind_PIN_LINK:     api.PinLink,
	messages.PinKind_PIN_BACKUP:   api.PinBackup,
	messages.PinKind_PIN_REPLAY:   api.PinReplay,
}

// SpaceOf returns nil without a report. The files that readers have pinned are named only if withPaths is set.
func SpaceOf(report *messages.SpaceReport, withPaths bool) *api.StatusSpace {
	if report == nil {
		return nil
	}
	s := &api.StatusSpace{
		DeadBytes: int64(report.DeadBytes), PinnedBytes: int64(report.PinnedBytes), Pins: []api.Pin{},
		PinnedBytesByKind: map[string]int64{api.PinDownload: 0, api.PinLink: 0, api.PinBackup: 0, api.PinReplay: 0},
		UnpurgedVolumes:   report.UnpurgedVolumes,
	}
	for _, p := range report.ByKind {
		if kind, known := pinKinds[p.Kind]; known {
			s.PinnedBytesByKind[kind] = int64(p.Bytes)
		}
	}
	for _, p := range report.Pins {
		pin := api.Pin{
			Kind: pinKinds[p.Kind], Bytes: int64(p.Bytes), BackupID: p.Id, Until: timeOf(p.UntilUnixMs),
			WorkerID: p.Node,
		}
		if withPaths {
			pin.Tenant = p.Tenant
			pin.Path = p.Path
		}
		s.Pins = append(s.Pins, pin)
	}
	return s
}

// ListBackups answers GET /cluster/backups with the backups that have a pin.
func ListBackups(c *request.Call) error {
	reply, err := askMaster(c, c.Env.Gateway.Cluster)
	if err != nil {
		return err
	}
	out := api.BackupList{Backups: []api.Backup{}}
	for _, pin := range reply.Cluster.GetPins() {
		out.Backups = append(out.Backups,
			api.Backup{ID: pin.Id, Index: pin.Snapshot, RestorableUntil: timeOf(pin.UntilUnixMs)})
	}
	return c.AnswerValue(out)
}

// ReleaseBackup answers DELETE /cluster/backups/{id}: 204.
func ReleaseBackup(c *request.Call) error {
	text, _ := c.HTTP.UserValue("id").(string)
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil || id == 0 {
		return parse.BadTarget("the backup id %q is not a number from 1; /cluster/backups lists them", parse.Clip(text))
	}
	_, err = request.Operate[*messages.ReleaseBackupReply](c, &messages.ReleaseBackup{Id: id})
	return c.AnswerEmpty(err)
}

// addBackups adds the last backup to a status, and warns of the lifecycle rules that a restore has paused.
func addBackups(a *api.ClusterStatus, cluster *messages.ClusterRow) {
	// The time is 0 if no backup has been recorded.
	if b := cluster.LastBackup; timeOf(b.GetAtUnixMs()) != nil {
		a.LastBackup = &api.LastBackup{
			ID: b.Id, Target: b.Target, At: *timeOf(b.AtUnixMs), Whole: b.Whole,
			AgeSeconds: max(0, time.Since(time.UnixMilli(b.AtUnixMs)).Round(time.Second).Seconds()),
		}
	}
	if len(cluster.Paused) > 0 {
		render.AddWarnings(a, warning.LifecyclePaused.Newf("lifecycle rules are paused where a restore "+
			"has written; review the rules, then run 'tiercel storage lifecycle resume'"))
	}
}
