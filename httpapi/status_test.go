package httpapi

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

func TestStatus_CallsNoWorkerHealthyWithoutAMaster(t *testing.T) {
	a := newStatus(&messages.ClusterStatusReply{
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
		warn(a, kind.Newf("n-1"))
		setClusterState(a)
		return a.State
	}
	assert.Equal(t, "degraded", state(warning.DiskFull, 1))
	assert.Equal(t, "healthy", state(warning.DiskFull, 0))
	assert.Equal(t, "healthy", state(warning.DiskFilling, 1))
}
