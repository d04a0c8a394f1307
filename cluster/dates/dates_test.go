package dates

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func early(seconds int64) Date { return Date{Seconds: seconds, Early: true} }

func TestNext_RisesUnlessNoClientHasSeenThePreviousDate(t *testing.T) {
	const nowUnixMs = 100_900
	for name, c := range map[string]struct{ previous, want Date }{
		"a new name":                     {Date{}, Date{Seconds: 100}},
		"an earlier second":              {Date{Seconds: 99}, Date{Seconds: 100}},
		"the same second":                {Date{Seconds: 100}, early(101)},
		"a third change in one second":   {early(101), early(102)},
		"a fourth":                       {early(102), early(102)},
		"a command that was overtaken":   {early(103), early(103)},
		"the clock is 2 s behind":        {Date{Seconds: 102}, Date{Seconds: 103, Steps: 1}},
		"it is far behind an early date": {early(500), Date{Seconds: 501, Steps: 1}},
		"it is still behind":             {Date{Seconds: 501, Steps: 1}, Date{Seconds: 502, Steps: 2}},
		"all steps are used":             {Date{560, false, MaxSteps}, Date{560, false, MaxSteps + 1}},
		"the clock has caught up":        {Date{Seconds: 99, Steps: MaxSteps + 1}, Date{Seconds: 100}},
	} {
		assert.Equal(t, c.want, Next(c.previous, nowUnixMs), name)
	}
}

func TestListed_IsNotAfterTheArrivalOfTheContent(t *testing.T) {
	for name, c := range map[string]struct {
		writtenMs int64
		date      Date
		want      int64
	}{
		"a write":                        {100_900, Date{Seconds: 100}, 100},
		"a second write in one second":   {100_900, early(101), 100},
		"a third":                        {100_900, early(102), 100},
		"a move":                         {5_000, Date{Seconds: 100}, 100},
		"a third move in the second 100": {5_000, early(102), 100},
	} {
		row := &messages.FileRow{ModifiedUnixMs: c.writtenMs}
		Set(row, c.date)
		assert.Equal(t, c.want, Listed(row).Unix(), name)
	}
}

func TestDate_DecidesConditions(t *testing.T) {
	shared := Date{Seconds: 100, Steps: MaxSteps + 1}
	for _, c := range []struct {
		date               Date
		client             int64
		unchanged, matches bool
	}{
		{Date{Seconds: 100}, 99, false, false},
		{Date{Seconds: 100}, 100, true, true},
		{Date{Seconds: 100}, 101, true, false},
		{early(101), 100, false, false},
		{early(101), 101, true, true},
		{Date{Seconds: 100, Steps: MaxSteps}, 100, true, true},
		{shared, 100, false, false},
		{shared, 101, true, false},
	} {
		assert.Equal(t, c.unchanged, c.date.UnchangedSince(time.Unix(c.client, 0)), "%+v", c)
		assert.Equal(t, c.matches, c.date.Matches(time.Unix(c.client, 0)), "%+v", c)
	}
}

func TestNext_NeverConfirmsADateOfEarlierContent(t *testing.T) {
	for _, everyMs := range []int64{1, 70, 400, 999, 1000, 2500} {
		for _, backMs := range []int64{0, 10_000, 30 * 86_400_000} {
			var d Date
			var seen time.Time // the latest date that a client has got
			now := int64(1_800_000_000_000)
			for change := range 400 {
				if change == 100 {
					now -= backMs
				}
				d = Next(d, now)
				require.False(t, d.UnchangedSince(seen), "change %d, every %d ms, %d ms back", change, everyMs, backMs)
				now += everyMs
				shown := d.Shown(time.UnixMilli(now))
				if backMs == 0 {
					require.False(t, shown.After(time.UnixMilli(now)), "a date in the future")
					require.LessOrEqual(t, d.Seconds, now/1000+MaxLeadSeconds)
				}
				if shown.After(seen) {
					seen = shown
				}
			}
		}
	}
}

func TestSet_StoresOnlyADateThatTheWriteDoesNotImply(t *testing.T) {
	row := &messages.FileRow{ModifiedUnixMs: 100_900}
	for _, d := range []Date{{Seconds: 200}, early(100), {Seconds: 100}} {
		Set(row, d)
		assert.Equal(t, d, Of(row))
	}
	assert.Nil(t, row.Date)
	assert.Equal(t, early(7), Of(Through(early(7).Message(), row)))
	assert.Nil(t, row.Date, "Through changes a copy")
}

func TestBucket_CoversEveryDeletedPathInAFixedSize(t *testing.T) {
	const nowUnixMs = 100_000
	var b Bucket
	assert.Zero(t, b.Last(1, nowUnixMs))
	far := Date{Seconds: 9000, Steps: MaxSteps + 1}
	b = b.With(1, far, nowUnixMs).With(2, Date{Seconds: 50}, nowUnixMs).With(2, early(101), nowUnixMs)
	assert.Equal(t, far, b.Last(1, nowUnixMs))
	assert.Equal(t, early(101), b.Last(2, nowUnixMs))
	assert.Zero(t, b.Last(3, nowUnixMs), "other paths are not affected")

	for hash := range uint64(3 * bucketPaths) {
		b = b.With(10+hash, Date{Seconds: 60}, nowUnixMs)
	}
	assert.Len(t, b, (bucketPaths+1)*entryBytes)
	assert.Equal(t, early(101), b.Last(2, nowUnixMs), "an evicted path keeps its bound")
	assert.Equal(t, early(101), b.Last(3, nowUnixMs), "a date from a wrong clock does not spread")
}
