package history

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

var midnight = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// add adds the steps from..to-1, each with one request.
func (h *History) add(from, to int) {
	for i := from; i < to; i++ {
		h.Add(&messages.HistoryPoint{
			AtUnixMs: midnight.Add(time.Duration(i) * Hour.Step).UnixMilli(), CoveredMs: 10_000, Files: int64(i),
			DebtBytes: []uint64{uint64(i % 7)}, Workers: 3, HealthyWorkers: uint32(2 + i%2),
			Traffic: []*messages.RequestCounts{{Durations: []uint64{1}}},
		})
	}
}

func TestHistory_SumsStepsUpInConstantSpace(t *testing.T) {
	var h History
	h.add(0, 9000)
	assert.Equal(t, []int{360, 288}, []int{len(h.hour), len(h.day)})
	p := newest(h.day)
	assert.EqualValues(t, 30, Requests(p.Traffic[0]))
	assert.EqualValues(t, 300_000, p.CoveredMs)
	assert.EqualValues(t, 8999, p.Files, "the newest")
	assert.EqualValues(t, 6, p.DebtBytes[0], "the worst")
	assert.EqualValues(t, 2, p.HealthyWorkers, "the worst")
}

func TestHistory_AFollowerGetsOverAWrongClockOfTheMaster(t *testing.T) {
	var master, follower History
	for _, c := range []struct{ from, to, recent int }{{0, 40, 40}, {90_000, 90_002, 2}, {42, 43, 41}} {
		master.add(c.from, c.to)
		follower.Follow(master.Answer(follower.Report(nil)))
		assert.Equal(t, master, follower)
		assert.Len(t, Hour.Recent(follower.hour), c.recent)
		assert.Nil(t, master.Answer(follower.Report(nil)))
	}
}

func TestQuantile_IsInTheBucketOfTheTrueValue(t *testing.T) {
	for d := 10 * time.Microsecond; d < 5*time.Minute; d += d / 7 {
		c := &messages.RequestCounts{Durations: make([]uint64, Buckets), LongestMicros: 3600e6}
		c.Durations[Bucket(d)], c.Durations[Bucket(time.Hour)] = 999, 1
		assert.InDelta(t, d, Quantile(c, 0.5), float64(unit+d/4+d/100))
		assert.Equal(t, Bucket(d), Bucket(Quantile(c, 0.99)))
		assert.Equal(t, time.Hour, Quantile(c, 1))
	}
}

func TestFullAt_SaysNothingWhenItCannotKnow(t *testing.T) {
	steady := func(i int) int { return 100 * i }
	for _, c := range []struct {
		what      string
		points    int
		used      func(step int) int
		free      int64
		age, want time.Duration // want 0: not known
	}{
		{"steady growth", 288, steady, 12_000, 0, 10 * time.Hour},
		{"an hour is enough", 12, steady, 12_000, 0, 10 * time.Hour},
		{"growth and one import", 288, func(i int) int { return steady(i) + i/200*1e9 }, 12_000, 0, 10 * time.Hour},
		{"less than an hour", 11, steady, 12_000, 0, 0},
		{"old points", 288, steady, 12_000, time.Hour, 0},
		{"only one import", 288, func(i int) int { return i / 200 * 1e6 }, 12_000, 0, 0},
		{"no growth and no space", 288, func(int) int { return 5 }, 0, 0, 0},
		{"it shrinks", 288, func(i int) int { return 999 - i }, 12_000, 0, 0},
		{"in a thousand years", 288, steady, 1 << 60, 0, 0},
	} {
		var day Series
		now := midnight
		for i := range c.points {
			now = now.Add(Day.Step)
			disks := []*messages.HistoryPoint_Disks{{Type: "ssd", UsedBytes: uint64(c.used(i))}}
			day = append(day, &messages.HistoryPoint{AtUnixMs: now.UnixMilli(), Disks: disks})
		}
		at, known := FullAt(day, "ssd", c.free, now.Add(c.age))
		if assert.Equal(t, c.want != 0, known, c.what) && known {
			assert.WithinDuration(t, now.Add(c.want), at, time.Second, c.what)
		}
	}
}

func TestHistory_ANewMasterAsksForOlderPointsUntilItHasAnHour(t *testing.T) {
	var master, follower, empty History
	follower.add(0, 60)
	assert.True(t, master.Answer(follower.Report(nil)).GetWantsOlder())
	master.add(60, 62)
	follower.Follow(master.Points())
	assert.False(t, master.Answer(empty.Report(nil)).GetWantsOlder())
	assert.True(t, master.Answer(follower.Report(nil)).GetWantsOlder())
	master.add(62, 63)
	master.Backfill(follower.Points())
	assert.Equal(t, []int{63, 3}, []int{len(master.hour), len(master.day)})
	assert.EqualValues(t, 62, newest(master.day).Files)
	master.add(63, 400)
	assert.False(t, master.Answer(follower.Report(nil)).GetWantsOlder())
}

func TestAddTraffic_SumsCountsAndKeepsTheLongest(t *testing.T) {
	more := []*messages.RequestCounts{{Errors: 1, Bytes: 10, LongestMicros: 7}}
	sum := AddTraffic(AddTraffic(nil, more), more)[0]
	assert.EqualValues(t, 2, sum.Errors)
	assert.EqualValues(t, 20, sum.Bytes)
	assert.EqualValues(t, 7, sum.LongestMicros)
	sum.Durations = []uint64{2}
	assert.Equal(t, 7*time.Microsecond, Quantile(sum, 0.99))
}

func TestFullAt_CountsOnlyTheDisksOfTheType(t *testing.T) {
	var day Series
	now := midnight
	for i := range uint64(leastPoints) {
		now = now.Add(Day.Step)
		disks := []*messages.HistoryPoint_Disks{{Type: "ssd", UsedBytes: 100 * i}, {Type: "hdd", UsedBytes: 400 * i}}
		day = append(day, &messages.HistoryPoint{AtUnixMs: now.UnixMilli(), Disks: disks})
	}
	for diskType, want := range map[string]time.Duration{"ssd": 10 * time.Hour, AllDisks: 2 * time.Hour} {
		at, _ := FullAt(day, diskType, 12_000, now)
		assert.WithinDuration(t, now.Add(want), at, time.Second, diskType)
	}
	_, known := FullAt(day, AllDisks, 12_000, midnight)
	assert.False(t, known, "the points are from the future")
}
