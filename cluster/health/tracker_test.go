package health

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

const interval = time.Second

var begin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// run ticks four times an interval and applies what it says, as the log would.
func run(t *Tracker, from, to time.Duration, each func(at time.Duration)) (out []string) {
	for at := from; at <= to; at += interval / 4 {
		if each != nil {
			each(at)
		}
		for _, tr := range t.Tick(begin.Add(at)) {
			out = append(out, fmt.Sprintf("%v %s %v>%v %d", at, tr.Node, tr.From, tr.To, tr.Missed))
			t.Follow(tr.Node, tr.To, begin.Add(at))
		}
	}
	return out
}

func TestTracker_StepsAtExactlyThreeFiveAndTenMissedIntervals(t *testing.T) {
	tr := NewTracker(interval, begin)
	tr.Follow("a", messages.WorkerState_HEALTHY, begin)
	tr.RecordHeartbeat("a", begin)
	assert.Equal(t,
		[]string{"3s a HEALTHY>DEGRADED 3", "5s a DEGRADED>UNREACHABLE 5", "10s a UNREACHABLE>DECOMMISSIONED 10"},
		run(tr, 0, 20*time.Second, nil))
}

func TestTracker_TwoMissedIntervalsAreNothing(t *testing.T) {
	tr := NewTracker(interval, begin)
	tr.Follow("a", messages.WorkerState_HEALTHY, begin)
	assert.Empty(t, run(tr, 0, 30*time.Second, func(at time.Duration) {
		if at%(2750*time.Millisecond) == 0 {
			tr.RecordHeartbeat("a", begin.Add(at))
		}
	}))
}

func TestTracker_ANewMasterGoesOnFromTheLoggedStateAfterOneIntervalOfGrace(t *testing.T) {
	for state, want := range map[messages.WorkerState][]string{
		messages.WorkerState_HEALTHY: {"4s a HEALTHY>DEGRADED 3", "6s a DEGRADED>UNREACHABLE 5",
			"11s a UNREACHABLE>DECOMMISSIONED 10"},
		messages.WorkerState_DEGRADED:    {"3s a DEGRADED>UNREACHABLE 5", "8s a UNREACHABLE>DECOMMISSIONED 10"},
		messages.WorkerState_UNREACHABLE: {"6s a UNREACHABLE>DECOMMISSIONED 10"},
	} {
		tr := NewTracker(interval, begin)
		tr.Follow("a", state, begin)
		assert.Equal(t, want, run(tr, 0, 20*time.Second, nil), state)
	}
}

func TestTracker_ComesBackAfterSeveralHeartbeatsInARow(t *testing.T) {
	tr := NewTracker(interval, begin)
	tr.Follow("a", messages.WorkerState_UNREACHABLE, begin)
	beats := map[time.Duration]bool{
		time.Second: true, 4 * time.Second: true, 5 * time.Second: true, 6 * time.Second: true,
	}
	assert.Equal(t, []string{"6s a UNREACHABLE>HEALTHY 0"}, run(tr, 0, 7*time.Second, func(at time.Duration) {
		if beats[at] {
			tr.RecordHeartbeat("a", begin.Add(at))
		}
	}), "the one before the gap does not count")
}

func TestTracker_AReadmittedWorkerIsHealthyAtOnceAndFailsAgainAtThreeFiveAndTen(t *testing.T) {
	for _, state := range []messages.WorkerState{
		messages.WorkerState_DEGRADED, messages.WorkerState_UNREACHABLE, messages.WorkerState_DECOMMISSIONED,
	} {
		tr := NewTracker(interval, begin)
		tr.Follow("a", state, begin)
		tr.Readmit([]string{"a", "unknown"}, begin)
		assert.Equal(t, []string{
			fmt.Sprintf("0s a %v>HEALTHY 0", state),
			"3s a HEALTHY>DEGRADED 3", "5s a DEGRADED>UNREACHABLE 5", "10s a UNREACHABLE>DECOMMISSIONED 10",
		}, run(tr, 0, 20*time.Second, func(at time.Duration) {
			if at == 2*time.Second {
				tr.Readmit([]string{"a"}, begin.Add(at)) // a late repeat changes nothing for a healthy worker
			}
		}))
		tr.RecordHeartbeat("a", begin.Add(20*time.Second))
		assert.Empty(t, tr.Tick(begin.Add(20*time.Second)), "the next return has its probation again")
	}
}

func TestTracker_TimeInWhichItStoodStillDoesNotCount(t *testing.T) {
	tr := NewTracker(interval, begin)
	tr.Follow("a", messages.WorkerState_HEALTHY, begin)
	tr.RecordHeartbeat("a", begin)
	assert.Empty(t, run(tr, 0, time.Second, nil))
	assert.Empty(t, tr.Tick(begin.Add(21*time.Second)), "20 s of SIGSTOP")
	assert.Equal(t, []string{"23s a HEALTHY>DEGRADED 3"}, run(tr, 21*time.Second+interval/4, 24*time.Second, nil))
}

func TestTracker_ShowsNoHeartbeatAsMissedThatIsOnItsWay(t *testing.T) {
	tr := NewTracker(interval, begin)
	tr.Follow("a", messages.WorkerState_HEALTHY, begin)
	tr.RecordHeartbeat("a", begin)
	shown := func(after time.Duration) int { return tr.Shown("a", nil, begin.Add(after), begin.Add(after)) }
	for after, want := range map[time.Duration]int{
		interval: 0, interval + interval/3: 0, interval + interval/2: 1, 2 * interval: 2, 3*interval + interval/3: 3,
	} {
		assert.Equal(t, want, shown(after), after)
	}
	assert.Zero(t, tr.Shown("nobody", nil, begin, begin))
}

func TestTracker_TheCountOfADeadWorkerGoesOnUnderANewMaster(t *testing.T) {
	degraded := &messages.WorkerTransition{
		To: messages.WorkerState_DEGRADED, Missed: DegradedAt, AtUnixMs: begin.UnixMilli(),
	}
	elected := begin.Add(time.Minute)
	tr := NewTracker(interval, elected)
	tr.Follow("a", messages.WorkerState_DEGRADED, elected)
	assert.Equal(t, DegradedAt+60, tr.Shown("a", degraded, elected, elected))
	assert.Equal(t, DegradedAt+70, tr.Shown("a", degraded, elected.Add(10*interval), elected.Add(10*interval)))
	assert.Equal(t, DegradedAt, tr.Shown("a", degraded, elected, begin.Add(-time.Hour)),
		"by a clock that is behind it has missed no fewer")
	tr.RecordHeartbeat("a", elected.Add(10*interval))
	assert.Zero(t, tr.Shown("a", degraded, elected.Add(10*interval), elected.Add(10*interval)))
}

func TestLater_ANodeThatCouldNotListenBlamesNobody(t *testing.T) {
	assert.Equal(t, begin.Add(3*time.Second), Later(begin, 3*time.Second, begin.Add(5*time.Second)))
	assert.Equal(t, begin.Add(5*time.Second), Later(begin, 9*time.Second, begin.Add(5*time.Second)),
		"not later than now")
}

func TestTracker_ForgetsWhoHasLeft(t *testing.T) {
	tr := NewTracker(interval, begin)
	tr.Follow("a", messages.WorkerState_HEALTHY, begin)
	tr.Follow("a", messages.WorkerState_LEFT, begin)
	assert.Empty(t, run(tr, 0, 30*time.Second, nil))
}

func TestBrake_EngagesWhenManyGoMissingAtOnce(t *testing.T) {
	for _, c := range []struct {
		n, missing int
		engaged    bool
	}{
		{4, 4, false}, {5, 1, false}, {5, 2, true}, {6, 2, true}, {7, 2, false}, {7, 3, true}, {10, 3, false},
		{10, 4, true}, {100, 30, false}, {100, 31, true},
	} {
		b := Brake{Share: 0.3, Window: 10 * interval}
		var missing []string
		for i := range c.missing {
			missing = append(missing, fmt.Sprint(i))
		}
		engaged, reason := b.Update(missing, c.n, begin)
		assert.Equal(t, c.engaged, engaged, "%d of %d", c.missing, c.n)
		assert.Equal(t, c.engaged, reason != "")
	}
}

func TestBrake_HoldsUntilTheWorkersAreBackOrAnOperatorReleasesIt(t *testing.T) {
	b := Brake{Share: 0.3, Window: 10 * interval}
	held := func(at time.Duration, missing ...string) bool {
		engaged, _ := b.Update(missing, 6, begin.Add(at))
		return engaged
	}
	assert.False(t, held(0, "a"))
	assert.True(t, held(time.Second, "a", "b"))
	assert.True(t, held(time.Hour, "a", "b"), "time alone releases nothing")
	assert.False(t, held(time.Hour, "b"), "recovery does")
	assert.False(t, held(2*time.Hour, "b", "c"), "one now and one long ago are no storm")
	assert.True(t, held(3*time.Hour, "b", "c", "d", "e"))
	b.Release(begin.Add(3 * time.Hour))
	assert.False(t, held(3*time.Hour, "b", "c", "d", "e"), "an operator's word stands")
}

func TestTracker_InMaintenanceAWorkerIsNotDecommissionedAndReturnsWithOneHeartbeat(t *testing.T) {
	now := time.Unix(0, 0)
	tracker := NewTracker(time.Second, now)
	tracker.Follow("a", messages.WorkerState_UNREACHABLE, now)
	for range 2 * DecommissionedAt {
		tracker.Excuse("a", now)
		now = now.Add(time.Second)
		assert.Empty(t, tracker.Tick(now))
	}
	tracker.RecordHeartbeat("a", now)
	if due := tracker.Tick(now); assert.Len(t, due, 1) {
		assert.Equal(t, messages.WorkerState_HEALTHY, due[0].To)
	}
}
