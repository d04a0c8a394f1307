package placement

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	rules "tiercel/cluster/placement"
	"tiercel/messages"
)

func TestExplainCoded_CountsASlowDiskOnlyIfItKeepsCoding(t *testing.T) {
	scheme := model.SchemeOf(2, 1)
	cluster := &messages.ClusterRow{ReplicationFactor: 2, License: &messages.LicenseRow{Level: "enterprise"}}
	for _, keepsCoding := range []bool{true, false} {
		disks := make([]rules.Disk, scheme.Fragments())
		for i := range disks {
			disks[i] = rules.Disk{
				ID: fmt.Sprintf("n-%d", i), State: messages.WorkerState_HEALTHY, Reached: true, Known: true,
				Total: 1 << 40, Free: 1 << 40, Writable: 1 << 40,
			}
		}
		disks[0].Slow = "it is slow"
		disks[0].KeepsCoding = keepsCoding
		rules.AssignGroups(len(disks), func(i int) *rules.Disk { return &disks[i] })

		write := &messages.ExplainPlacement{Tier: uint32(model.TierImportant), Erasure: uint32(scheme)}
		members, fallback := explainCoded(nil, write, cluster, disks, nil)
		assert.Equal(t, keepsCoding, fallback == "", fallback)
		assert.Equal(t, keepsCoding, len(members) == scheme.Fragments())
	}
}
