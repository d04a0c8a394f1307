package volumes_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/license"
	"tiercel/cluster/volumes"
	"tiercel/messages"
)

func TestArchiveApart_WhereTier1HasOneCopyOrMayStop(t *testing.T) {
	paid := &messages.LicenseRow{Id: "l", Level: string(license.Enterprise), ExpiresUnixMs: 1}
	for name, c := range map[string]struct {
		license    *messages.LicenseRow
		singleHost bool
		workers    int
		want       bool
	}{
		"one disk":                          {nil, false, 1, false},
		"a single host with one copy":       {nil, true, 1, true},
		"a single host with several copies": {paid, true, 1, true},
		"two workers with one copy":         {nil, false, 2, true},
		"two workers with several copies":   {paid, false, 2, false},
	} {
		cluster := &messages.ClusterRow{
			ReplicationFactor: 2, License: c.license, SingleHost: c.singleHost,
			Settings: &messages.Settings{AcrossDisks: true},
		}
		assert.Equal(t, c.want, volumes.ArchiveApart(cluster, c.workers), name)
	}
}
