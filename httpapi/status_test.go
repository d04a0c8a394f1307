package httpapi

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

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
	assert.Contains(t, status("all-rw"),
		`{"backup":0,"download":5,"link":0,"replay":0},"pins":[{"kind":"download","bytes":5}]`)
}
