package license

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// clocksAt are those of nodes a, b, c and so on, by seconds.
func clocksAt(seconds ...int64) (out []Clock) {
	for i, s := range seconds {
		out = append(out, Clock{Node: string(rune('a' + i)), Time: time.Unix(s, 0)})
	}
	return out
}

func TestCommonTime_OneWrongClockDecidesNothing(t *testing.T) {
	at := func(seconds ...int64) int64 { return CommonTime(clocksAt(seconds...)).Unix() }
	assert.EqualValues(t, 100, at(100))
	assert.EqualValues(t, 100, at(9000, 100), "of two the earlier one")
	assert.EqualValues(t, 101, at(9000, 100, 101))
	assert.EqualValues(t, 100, at(100, 1, 101))
	assert.EqualValues(t, 102, at(9000, 100, 102, 9000, 101), "two of five")
}

func TestWrongClocks_AreNamedWithTheirDifference(t *testing.T) {
	for _, c := range []struct {
		seconds []int64
		says    []string // the beginning of each warning
	}{
		{[]int64{100}, nil},
		{[]int64{100, 129, 71}, nil}, // as late as a heartbeat may be
		{[]int64{100, 9000, 101}, []string{"the clock of b is 2 hours ahead of most others: correct it"}},
		{[]int64{9000, 100, 9001}, []string{"the clock of b is 2 hours behind most others"}},
		{[]int64{9000, 9000, 9000, 100, 18000},
			[]string{"the clock of d is 2 hours behind", "the clock of e is 2 hours ahead"}},
		{[]int64{9000, 0}, []string{
			"the clocks of the nodes do not agree: b has 1970-01-01T00:00:00Z, a has 1970-01-01T02:30:00Z; " +
				"correct them",
		}},
		{[]int64{9000, 9000, 0, 0}, []string{"the clocks of the nodes do not agree: c has"}},
		{[]int64{0, 9000, 18000}, []string{"the clocks of the nodes do not agree: a has"}},
	} {
		got := WrongClocks(clocksAt(c.seconds...))
		if assert.Len(t, got, len(c.says), "%v: %v", c.seconds, got) {
			for i, says := range c.says {
				assert.True(t, strings.HasPrefix(got[i], says), "%v: %s", c.seconds, got[i])
			}
		}
	}
	assert.Empty(t, WrongClocks(nil))
}

func TestAgreedTime_WantsMostClocks(t *testing.T) {
	for known, agreed := range map[int]bool{1: false, 2: false, 3: true, 5: true} {
		_, got := AgreedTime(clocksAt(make([]int64, known)...), 5)
		assert.Equal(t, agreed, got, "%d of 5", known)
	}
	_, agreed := AgreedTime(clocksAt(100, 100), 4)
	assert.False(t, agreed, "half are not most")
}

func TestHeard_AClockGoesOnAfterItTold(t *testing.T) {
	assert.EqualValues(t, 130, EstimateClock("a", time.Unix(100, 0), 30*time.Second).Time.Unix())
}
