package monitor

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/httpapi/api"
)

func TestPrintWorkers_SaysHowFarTheirCopiesAreBehind(t *testing.T) {
	var out strings.Builder
	behind, equal := int64(3<<19), int64(0)
	printWorkers(&out, workersOf([]api.Worker{
		{WorkerID: "n-1", State: "healthy", LagBytes: &behind, LagMs: new(int64(1250)),
			WorkerReport: api.WorkerReport{TotalBytes: &behind}},
		{WorkerID: "n-2", State: "degraded", MissedHeartbeats: 3, LagBytes: &equal}, {WorkerID: "n-3"},
		{WorkerID: "n-4", State: "healthy", LagBytes: &equal},
	}))
	assert.Regexp(t, `n-1 +healthy .* 1\.5 MiB, 1\.2 s `, out.String())
	assert.Regexp(t, `n-2 +degraded \(3 missed\) .* none `, out.String())
	assert.Regexp(t, `n-3 .* unknown `, out.String())
	assert.Regexp(t, `n-4 +healthy, has not reported yet .* none `, out.String(),
		"its row says so, and nothing has come from it")
}

func TestWorkers_ShowsSilenceAndTellsACrashFromAPlannedRemoval(t *testing.T) {
	since := api.Timestamp("2026-01-01T00:00:00Z")
	for want, w := range map[string]api.Worker{
		"healthy, no heartbeat for 37 s":                 {State: "healthy", SilentSince: &since},
		"unreachable (unplanned), no heartbeat for 37 s": {State: "unreachable", SilentSince: &since},
		"unreachable, no heartbeat for 37 s":             {State: "unreachable", SilentSince: &since, Draining: true},
		"degraded, recovering":                           {State: "degraded", LastHeartbeatAt: &since},
		"left (removed by an operator)":                  {State: "left"},
	} {
		assert.Equal(t, want, (&worker{Worker: w}).condition(since.Time().Add(37*time.Second)))
	}
}
