package credit

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/internal/env"
)

func TestCredit_LargeRequestsCannotTakeTheReserves(t *testing.T) {
	const kib = 1 << 10
	for _, c := range []struct {
		name        string
		holds, asks int64 // sizes of requests, -1: unknown
		served      bool
	}{
		{"8 KiB competing with large ones", 65 * kib, 8 * kib, true},
		{"64 KiB competing with large ones", 65 * kib, 64 * kib, true},
		{"unknown competing with large ones", 65 * kib, -1, true},
		{"large competing with large ones", 65 * kib, 65 * kib, false},
		{"8 KiB competing with some of 64 KiB", 64 * kib, 8 * kib, true},
		{"8 KiB competing with some of unknown length", -1, 8 * kib, true},
		{"64 KiB competing with some of unknown length", -1, 64 * kib, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			credit := New(env.Live{}, 1600, 0)
			for owner, ok := 0, true; ok; owner++ {
				_, ok = credit.Try(strconv.Itoa(owner), For(c.holds), 1)
			}
			_, served := credit.Try("a", For(c.asks), 1)
			assert.Equal(t, c.served, served)
		})
	}
}

func TestCredit_GivesBackWhereItWasTaken(t *testing.T) {
	c := New(env.Live{}, 16, 0)
	taken := map[Part]int{}
	for i := range 15 {
		from, ok := c.Try(strconv.Itoa(i), Small, 1)
		assert.True(t, ok)
		assert.Equal(t, i == 14, from == Small, "the reserve is used last")
		taken[from]++
	}
	assert.Equal(t, map[Part]int{Shared: 14, Small: 1}, taken)
	c.Release("14", Small, 1)
	_, ok := c.Try("a", Shared, 1)
	assert.False(t, ok, "a large request")
	from, ok := c.Try("a", Small, 1)
	assert.True(t, ok)
	assert.Equal(t, Small, from)
}

func TestCredit_TheSharedPartIsNeverSmallerThanTheLargestRequestsNeed(t *testing.T) {
	_, ok := New(env.Live{}, 32, 32).Try("a", Shared, 32)
	assert.True(t, ok, "the reserves come on top")
}
