package credit

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/internal/env"
)

func TestPool_APrincipalLeavesRoomForItsTenantAndATenantForOthers(t *testing.T) {
	p := NewPool(env.Live{}, 80)
	fill := func(tenant, principal string) (n int64) {
		for p.Try(Owner(tenant, principal), 1) {
			n++
		}
		return n
	}
	assert.Equal(t, []int64{60, 10, 0, 7}, []int64{fill("a", "1"), fill("a", "2"), fill("a", "3"), fill("b", "1")})
	p.Release(Owner("a", "1"), 60)
	assert.Positive(t, fill("a", "3"))
}

func TestRate_LimitsAPrincipalBelowItsTenant(t *testing.T) {
	r, now := Rate{Burst: 10 * time.Second}, time.Unix(1, 0)
	use := func(tenant, principal string) (n int) {
		for owner := Owner(tenant, principal); n < 99 && r.Allows(now, owner); n++ {
			r.Charge(now, owner, time.Second)
		}
		return n
	}
	assert.Equal(t, []int{10, 10, 0, 10}, []int{use("a", "1"), use("a", "2"), use("a", "3"), use("b", "1")})
	assert.Equal(t, 99, use("c", ""), "without authentication")
	now = now.Add(3 * time.Second)
	assert.Equal(t, 3, use("a", "1"))
	for i := range 100 {
		now = now.Add(time.Minute)
		use("a", strconv.Itoa(i))
	}
	assert.Less(t, len(r.paidAt), 20)
}
