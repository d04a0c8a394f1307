package member

import (
	"time"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// settingsAgain is how often the worker gets unchanged settings again: it may have been restarted since.
const settingsAgain = 10 * time.Second

// sentSettings is what the worker got last, and when.
type sentSettings struct {
	version uint64
	at      time.Time
}

// passSettings sends the cluster's settings to the worker of this node.
func (m *Member) passSettings(ctx *runtime.Context, row *messages.ClusterRow) {
	now := ctx.Now()
	version := row.GetSettings().GetVersion()
	if row == nil ||
		(version == m.settings.version && !m.settings.at.IsZero() && now.Sub(m.settings.at) < settingsAgain) {
		return
	}
	m.settings = sentSettings{version: version, at: now}
	ctx.Send(ctx.Runtime().Local(messages.WorkerPath), &messages.SettingsChanged{Settings: row.Settings})
}
