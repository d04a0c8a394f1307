package manage

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/settings"
)

func TestDefaultOf_IsFormattedForAPerson(t *testing.T) {
	for want, setting := range map[string]settings.Setting{
		"8.0 MiB/s":    {Key: "scrub_bytes_per_second", Default: uint64(8 << 20)},
		"0 (no limit)": {Key: "background_bytes_per_second", Default: uint64(0)},
		"1.0 KiB":      {Key: "volume_bytes", Default: uint64(1024)},
		"60":           {Key: "keep_seconds", Default: uint64(60)},
		"0.8":          {Key: "used_share", Default: 0.8},
		"true":         {Key: "automatic", Default: true},
	} {
		assert.Equal(t, want, defaultOf(setting))
	}
}
