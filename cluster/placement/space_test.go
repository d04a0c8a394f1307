package placement_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/placement"
	"tiercel/messages"
)

func TestWorkerOf_ALicenceLimitsPlacementByTypeButNotByFailureDomain(t *testing.T) {
	row := &messages.WorkerRow{DiskType: "nvme", Dc: "east", Rack: "r", Host: "h", State: messages.WorkerState_HEALTHY}
	for level, want := range map[string][2]string{
		"": {"", "east"}, "standard": {"", "east"}, "professional": {"nvme", "east"}, "enterprise": {"nvme", "east"},
	} {
		w := placement.DiskOf("w", row, nil, &messages.ClusterRow{License: &messages.LicenseRow{Level: level}})
		assert.Equal(t, want, [2]string{w.DiskType, w.DC}, level)
		assert.Equal(t, "h", w.Host, "%s: two copies are never on one host", level)
		expired := &messages.ClusterRow{License: &messages.LicenseRow{Level: level, Expired: true}}
		assert.Equal(t, w, placement.DiskOf("w", row, nil, expired), "%s: an expiry changes no placement", level)
	}
}
