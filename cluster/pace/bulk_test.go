package pace

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
)

func TestBulk_PausesInProportionToWorkWhileAnotherTenantWrites(t *testing.T) {
	const ms = time.Millisecond
	var b Bulk
	now := time.Unix(1000, 0)
	for _, step := range []struct {
		why    string
		after  time.Duration
		tenant string
		bulk   bool
		rows   uint64
		pause  time.Duration
	}{
		{"the archive writes", 0, model.SystemTenant, false, 5, 0},
		{"the master writes", 0, "", false, 5, 0},
		{"a tenant is alone", 0, "a", true, 50_000, 0},
		{"not a bulk command", 0, "b", false, 50_000, 0},
		{"little work", 0, "a", true, 100, 0},
		{"a short step", 0, "a", true, 500, 5 * ms},
		{"a burst", time.Second, "a", true, 160_450, 5 * ms},
		{"a long entry", 0, "a", true, 10_500, 1005 * ms},
		{"another node adds to the debt", 5 * ms, "a", true, 10_500, 2005 * ms},
		{"each tenant has its own debt", 0, "b", true, 500, 5 * ms},
		{"the debt is limited", 0, "a", true, 1 << 30, time.Minute},
		{"alone again", 2 * time.Minute, "a", true, 50_000, 0},
	} {
		now = now.Add(step.after)
		b.Prune(now)
		assert.Equal(t, step.pause, b.Applied(now, step.tenant, step.bulk, step.rows), step.why)
	}
	assert.Empty(t, b.paidAt)
}
