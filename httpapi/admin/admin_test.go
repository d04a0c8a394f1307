package admin

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/messages"
)

func TestPercent_CountsBytesElseItemsAndIsWholeOnlyAtTheEnd(t *testing.T) {
	const running, done = messages.JobState_RUNNING, messages.JobState_DONE
	for _, c := range []struct {
		row  *messages.JobRow
		want float64
	}{
		{&messages.JobRow{State: running}, 0},
		{&messages.JobRow{State: running, DoneItems: 1, TotalItems: 3}, 33.3},
		{&messages.JobRow{State: running, DoneBytes: 1, TotalBytes: 4, DoneItems: 3, TotalItems: 3}, 25},
		{&messages.JobRow{State: running, DoneBytes: 1 << 63, TotalBytes: 1 << 63}, 99.9},
		{&messages.JobRow{State: running, DoneBytes: 9, TotalBytes: 4}, 99.9},
		{&messages.JobRow{State: done, DoneBytes: 1, TotalBytes: 4}, 100},
		{&messages.JobRow{State: done}, 100},
	} {
		assert.InDelta(t, c.want, percent(c.row), 1e-9, c.row)
	}
}

func TestStatus_CallsNoWorkerHealthyWithoutAMaster(t *testing.T) {
	a := NewStatus(&messages.ClusterStatusReply{
		State: "no_master", Workers: []*messages.WorkerRow{{}, {Draining: true}},
	})
	assert.Equal(t, &api.StatusWorkers{Total: 2, Draining: 1}, a.Workers)
}

func TestStatus_IsDegradedWhileADiskIsFullAndCopiesAreMissing(t *testing.T) {
	state := func(kind warning.Kind, debt int64) string {
		a := &api.ClusterStatus{
			State: "healthy", Workers: &api.StatusWorkers{Total: 3, Healthy: new(3)},
			Replication: &api.StatusReplication{DebtBytes: noDebt()},
		}
		a.Replication.DebtBytes["1"] = debt
		render.AddWarnings(a, kind.Newf("n-1"))
		setClusterState(a)
		return a.State
	}
	assert.Equal(t, "degraded", state(warning.DiskFull, 1))
	assert.Equal(t, "healthy", state(warning.DiskFull, 0))
	assert.Equal(t, "healthy", state(warning.DiskFilling, 1))
}

func TestSuggestions_ReachKeysByTheirBranchesAndBeginnings(t *testing.T) {
	keys := settingKeys()
	for wrong, want := range map[string]string{
		"scrub_bytes": "scrub_bytes_per_second", "rebalanc": "rebalance", "placement.weigths": "placement.weights",
		"spread": "rebalance.spread",
	} {
		assert.Equal(t, `; did you mean "`+want+`"?`, parse.Suggest(wrong, keys), wrong)
	}
	assert.Contains(t, parse.Suggest("colour", keys), "known are")
}

func TestWorkers_ADiskThatTakesNothingNewSaysWhy(t *testing.T) {
	a := newWorker(&messages.WorkerInfo{Node: "n-1", Capacity: &messages.CapacityReport{Failing: "it hangs"}}, false)
	require.NotNil(t, a.DiskError)
	assert.Equal(t, "it hangs", *a.DiskError)
}
