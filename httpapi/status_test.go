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

func TestStatus_NamesPinnedFilesOnlyToAnAdminOfTheCluster(t *testing.T) {
	w := guarded(t, Config{})
	pin := &messages.SpaceReport_Pin{Kind: messages.PinKind_PIN_DOWNLOAD, Bytes: 5, Tenant: "acme", Path: "/secret"}
	pins := []*messages.SpaceReport_Pin{pin}
	w.gw.status = func() (*messages.ClusterStatusReply, error) {
		return &messages.ClusterStatusReply{Space: &messages.SpaceReport{DeadBytes: 9, ByKind: pins, Pins: pins}}, nil
	}
	status := func(token string) string {
		return string(w.do("GET", storageURL+"/cluster/status", nil, "Authorization: Bearer "+token).body)
	}
	assert.Contains(t, status("all-admin"), `"tenant":"acme","path":"/secret"`)
	assert.Contains(t, status("all-rw"), `{"backup":0,"download":5,"link":0},"pins":[{"kind":"download","bytes":5}]`)
}
