package license

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func facts(id string, issued, expires int64) *messages.LicenseRow {
	return &messages.LicenseRow{
		Id: id, Customer: "c", Level: string(Enterprise), IssuedUnixMs: issued, ExpiresUnixMs: expires,
	}
}

func set(l *messages.LicenseRow, at int64) *messages.SetLicense {
	return &messages.SetLicense{License: l, AtUnixMs: at}
}

func TestClock_ALicenceExpiresWhenTheLogIsToldSoAndStaysExpired(t *testing.T) {
	row, changed, expired := Install(nil, set(facts("a", 100, 1000), 150), 7)
	require.True(t, changed)
	require.False(t, expired)
	assert.Equal(t, Enterprise, Of(row).Level())
	assert.EqualValues(t, 7, row.InstalledAt)

	row = Note(row, 999)
	assert.Equal(t, Enterprise, Of(row).Level(), "a moment before the end")
	row = Note(row, 1000)
	assert.True(t, row.Expired)
	assert.Equal(t, Free, Of(row).Level())
	assert.EqualValues(t, 1, Of(row).MaxWorkers())
	assert.Nil(t, Note(row, 500), "time does not go back")
	assert.True(t, Note(row, 2000).Expired)
}

func TestClock_MovedBackRevivesNothing(t *testing.T) {
	row, _, _ := Install(nil, set(facts("a", 100, 1000), 150), 1)
	row = Note(row, 5000)
	same, changed, expired := Install(row, set(facts("a", 100, 1000), 200), 2)
	assert.False(t, changed)
	assert.True(t, expired, "the same again, by a clock that was moved back")
	assert.Equal(t, row, same)
	_, _, expired = Install(row, set(facts("older", 50, 3000), 200), 2)
	assert.True(t, expired, "an older one that had ended by the time that was seen")
	next, changed, _ := Install(row, set(facts("longer", 90, 9000), 200), 2)
	require.True(t, changed)
	assert.EqualValues(t, 5000, next.SeenUnixMs, "what was seen stays seen")
	assert.True(t, Note(next, 9000).Expired)
	_, _, expired = Install(next, set(facts("a", 100, 1000), 200), 3)
	assert.True(t, expired, "an older licence in between does not make the first one a newer one")
}

func TestClock_ThatWasWrongIsPutRightByALicenceIssuedLater(t *testing.T) {
	row, _, _ := Install(nil, set(facts("a", 100, 1000), 150), 1)
	row = Note(row, 1<<50) // a clock decades ahead
	require.True(t, row.Expired)
	next, changed, expired := Install(row, set(facts("b", 300, 2000), 310), 2)
	require.True(t, changed)
	require.False(t, expired)
	assert.EqualValues(t, 310, next.SeenUnixMs)
	assert.Equal(t, Enterprise, Of(next).Level())
	// It has told the time: the first one is older now, and cannot do that again.
	_, _, expired = Install(Note(next, 1500), set(facts("a", 100, 1000), 150), 3)
	assert.True(t, expired)
}

func TestInstall_OnlyANewerOneWhenThatIsAskedFor(t *testing.T) {
	row, _, _ := Install(nil, set(facts("a", 100, 1000), 150), 1)
	ifNewer := func(l *messages.LicenseRow) bool {
		_, changed, _ := Install(row, &messages.SetLicense{License: l, AtUnixMs: 200, IfNewer: true}, 2)
		return changed
	}
	assert.False(t, ifNewer(facts("a", 100, 1000)))
	assert.False(t, ifNewer(facts("b", 99, 9000)))
	assert.True(t, ifNewer(facts("b", 101, 1000)))
	_, changed, _ := Install(row, set(facts("b", 99, 9000), 200), 2)
	assert.True(t, changed, "an operator may install whatever is valid")
}

func TestNoteDue_HourlyAndAtTheEnd(t *testing.T) {
	row, _, _ := Install(nil, set(facts("a", 0, 10*time.Hour.Milliseconds()), 1), 1)
	at := func(d time.Duration) bool { return NoteDue(row, time.UnixMilli(d.Milliseconds())) }
	assert.False(t, at(time.Minute))
	assert.True(t, at(NoteEvery+time.Second))
	for hour := range 10 { // as a cluster that runs is told
		row = Note(row, (time.Duration(hour)*time.Hour + 30*time.Minute).Milliseconds())
	}
	assert.False(t, at(9*time.Hour+59*time.Minute))
	assert.True(t, at(10*time.Hour))
	assert.False(t, at(time.Hour), "a clock that was moved back has nothing to tell")
	row = Note(row, 10*time.Hour.Milliseconds())
	assert.False(t, at(100*time.Hour), "an expired one is left alone")
	assert.False(t, NoteDue(nil, time.UnixMilli(1)))
}

func TestNote_TakesBackALeapOfTheClocksUntilItIsADayOld(t *testing.T) {
	const hour = int64(time.Hour / time.Millisecond)
	year := 365 * 24 * hour
	installed, _, _ := Install(nil, set(facts("a", hour, year), hour), 1)
	told := func(row *messages.LicenseRow, times ...int64) *messages.LicenseRow {
		for _, at := range times {
			if next := Note(row, at); next != nil {
				row = next
			}
		}
		return row
	}
	for _, c := range []struct {
		what    string
		times   []int64
		expired bool
		seen    int64
	}{
		{"decades ahead", []int64{2 * hour, 20 * year}, true, 20 * year},
		{"and right again", []int64{2 * hour, 20 * year, 2*hour + 1000}, false, 2*hour + 1000},
		{"and right again some hours later", []int64{2 * hour, 20 * year, 20*year + hour, 20*year + 2*hour, 5 * hour},
			false, 5 * hour},
		{"ahead twice", []int64{2 * hour, 20 * year, 30 * year, 3 * hour}, false, 3 * hour},
		{"two clocks that differ by a moment take nothing back", []int64{2 * hour, 20 * year, 20*year - 1000, 3 * hour},
			false, 3 * hour},
		{"back before what was seen without a leap", []int64{2 * hour, 3 * hour, 20 * year, 2 * hour}, true, 20 * year},
		{"back after a right leap: the cluster was off until after the end",
			append([]int64{2 * hour}, hourly(2*year, 26)...), true, 2*year + 25*hour},
		{"and that is believed after a day", append(append([]int64{2 * hour}, hourly(2*year, 26)...), 3*hour), true,
			2*year + 25*hour},
		{"ahead, then less, and right at last", []int64{2 * hour, 20 * year, 10 * year, 3 * hour}, false, 3 * hour},
		{"ahead, and then right after the end, for a day",
			append(append([]int64{2 * hour, 20 * year}, hourly(2*year, 26)...), 3*hour), true, 2*year + 25*hour},
		{"ended in time, and moved back", append(hourly(2*hour, 365*24), 10*hour), true, year + hour},
	} {
		row := told(installed, c.times...)
		assert.Equal(t, c.expired, row.Expired, c.what)
		assert.Equal(t, c.seen, row.SeenUnixMs, c.what)
	}
	ahead := told(installed, 2*hour, 20*year)
	assert.True(t, NoteDue(ahead, time.UnixMilli(3*hour)), "the correct time is recorded immediately")
	assert.False(t, NoteDue(ahead, time.UnixMilli(hour)))
	assert.True(t, NoteDue(ahead, time.UnixMilli(20*year+hour)), "a leap that was right must be believed in the end")
}

func TestTimeToNote_RightClocksReviveALicenceAtOnceWhateverTheySaidBefore(t *testing.T) {
	const year = 365 * 24 * time.Hour
	offsets := []time.Duration{-year, -90 * time.Second, 90 * time.Second, 65 * time.Minute, 36 * time.Hour, 20 * year}
	start := time.Unix(0, 0).Add(30 * year)
	installed, _, _ := Install(nil,
		set(facts("a", start.UnixMilli(), start.Add(year).UnixMilli()), start.UnixMilli()), 1)
	n := len(offsets)
	for i := range n * n * n {
		row, wrong := installed, []time.Duration{offsets[i%n], offsets[i/n%n], offsets[i/n/n], 0}
		for second, by := range wrong {
			now := start.Add(time.Duration(second)*time.Second + by)
			if at := TimeToNote(row, now); NoteDue(row, at) {
				row = Note(row, at.UnixMilli())
			}
			require.False(t, NoteDue(row, TimeToNote(row, now)), "%v: the log is told once", wrong)
			require.GreaterOrEqual(t, row.SeenUnixMs, start.UnixMilli(), "%v", wrong)
		}
		require.False(t, row.Expired, "it stays ended after clocks that were off by %v", wrong)
	}
}

// hourly are so many times from one on.
func hourly(from int64, count int) (out []int64) {
	for i := range count {
		out = append(out, from+int64(i)*time.Hour.Milliseconds())
	}
	return out
}

func TestDescribe_WarnsBeforeTheEndAndSaysWhatRemainsAfterIt(t *testing.T) {
	day := 24 * time.Hour
	row, _, _ := Install(nil, set(facts("l-1", 0, 100*day.Milliseconds()), 1), 1)
	at := func(d time.Duration, workers int) *messages.LicenseInfo {
		return Describe(row, workers, time.UnixMilli(d.Milliseconds()))
	}

	quiet := at(50*day, 5)
	assert.Equal(t, "enterprise", quiet.Level)
	assert.Equal(t, StateActive, quiet.State)
	assert.Empty(t, quiet.Warnings)
	assert.Len(t, quiet.Features, len(table))
	require.Len(t, at(88*day, 5).Warnings, 1)
	assert.Contains(t, at(88*day, 5).Warnings[0].Text, "expires on 1970-04-11T00:00:00Z, in 12 days")

	row.PeakWorkers = 5
	row = Note(row, 100*day.Milliseconds())
	after := at(101*day, 5)
	assert.Equal(t, "free", after.Level)
	assert.Equal(t, StateExpired, after.State)
	assert.EqualValues(t, 5, after.MaxWorkers)
	require.Len(t, after.Warnings, 1, "%v", after.Warnings)
	assert.Contains(t, after.Warnings[0].Text,
		"expired on 1970-04-11T00:00:00Z: "+AfterExpiry)

	early := at(100*day-5*time.Minute, 1)
	assert.Contains(t, early.Warnings[0].Text,
		"the clock of this node is 5 minutes behind the time that the licence l-1 counts by",
		"it ended by a clock that was ahead")

	alone := Describe(nil, 1, time.UnixMilli(0))
	assert.Equal(t, StateNone, alone.State)
	assert.Empty(t, alone.Warnings, "one node alone is complete without a licence")
}

func TestCountWorkers_ThoseThatLeftDoNotCount(t *testing.T) {
	rows := []*messages.WorkerRow{
		{State: messages.WorkerState_HEALTHY}, {State: messages.WorkerState_LEFT},
		{State: messages.WorkerState_DECOMMISSIONED},
	}
	assert.Equal(t, 2, CountWorkers(rows))
	assert.Nil(t, Of(nil).DenyTier(model.TierRebuildable))
}
