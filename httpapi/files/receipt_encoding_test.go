package files

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/fixtures"
	"tiercel/messages"
)

func TestReceipt_WantsNoMoreCopiesThanAPerHostRuleAsksFor(t *testing.T) {
	scheme, err := model.SchemeOf(4, 2).WithPerHost(2)
	require.NoError(t, err)
	v := fixtures.OpenVolume(1, 1, "a.1", "a.2", "b.1", "b.2", "c.1", "c.2")
	v.Erasure = uint32(scheme)
	for i, m := range v.Members {
		m.Fragment = uint32(i)
	}
	r := Receipt{path: "/a", row: &messages.FileRow{Tier: 1}, wanted: 3, volumes: []*messages.VolumeRow{v}}
	assert.Contains(t, string(r.Append(nil)), `"copies_wanted":2,"copies_durable":2`)
	r.away = []string{"c.2"}
	assert.Contains(t, string(r.Append(nil)), `"copies_wanted":2,"copies_durable":1`)
}
