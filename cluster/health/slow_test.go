package health

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

const ms = time.Millisecond

func speeds(of ...time.Duration) []DiskSpeed {
	out := make([]DiskSpeed, len(of))
	for i, sync := range of {
		out[i] = DiskSpeed{Node: fmt.Sprint("n-", i+1), DiskType: "ssd", Sync: sync}
	}
	return out
}

func hdd(d []DiskSpeed, which ...int) []DiskSpeed {
	for _, i := range which {
		d[i].DiskType = "hdd"
	}
	return d
}

func TestSlowDisks_AreMuchSlowerThanTheirPeers(t *testing.T) {
	for _, c := range []struct {
		what  string
		disks []DiskSpeed
		want  []string
	}{
		{"all are fast", speeds(1*ms, 2*ms, 1*ms, 3*ms, 1*ms), nil},
		{"one of five is slow", speeds(1*ms, 2*ms, 100*ms, 3*ms, 1*ms), []string{"n-3"}},
		{"two of five are slow", speeds(100*ms, 2*ms, 100*ms, 3*ms, 1*ms), []string{"n-1", "n-3"}},
		{"all are equally slow", speeds(400*ms, 500*ms, 300*ms, 400*ms, 450*ms), nil},
		{"most are slow", speeds(400*ms, 500*ms, 300*ms, 2*ms, 1*ms), nil},
		{"one is much slower than others that are slow", speeds(60*ms, 50*ms, 900*ms), []string{"n-3"}},
		{"ten times slower, and fast enough", speeds(1*ms, 1*ms, 10*ms), nil},
		{"one of two", speeds(1*ms, 100*ms), []string{"n-2"}},
		{"one alone has no peers", speeds(900 * ms), nil},
		{"what is not known is neither slow nor a peer", speeds(0, 0, 900*ms), nil},
		{"hard disks are compared with hard disks", hdd(speeds(1*ms, 1*ms, 1*ms, 80*ms, 70*ms, 60*ms), 3, 4, 5), nil},
		{"one other hard disk is no measure", hdd(speeds(1*ms, 1*ms, 1*ms, 20*ms, 90*ms), 3, 4), []string{"n-5"}},
		{"a slow one among them", hdd(speeds(1*ms, 1*ms, 1*ms, 20*ms, 600*ms, 20*ms), 3, 4, 5), []string{"n-5"}},
	} {
		var s SlowDisks
		s.Update(speeds(1*ms, 1*ms, 1*ms, 1*ms, 1*ms, 1*ms)[:len(c.disks)], time.Unix(0, 0))
		var slow []string
		for at := time.Duration(0); at <= slowAfter; at += time.Second {
			for _, d := range c.disks {
				assert.Empty(t, s.Reason(d.Node), "%s: not immediately", c.what)
			}
			s.Update(c.disks, time.Unix(0, 0).Add(at))
		}
		for _, d := range c.disks {
			if s.Reason(d.Node) != "" {
				slow = append(slow, d.Node)
			}
		}
		assert.Equal(t, c.want, slow, c.what)
	}
	var s SlowDisks
	s.Update(speeds(1*ms, 1*ms, 104321*time.Microsecond), time.Unix(0, 0))
	assert.Equal(t,
		"making a write durable takes 100ms, on the other disks 1ms", s.Reason("n-3"), "a new master sees it, too")
}

// changes plays one disk that changes its speed, and returns the seconds at which the
// judgement changed.
func changes(span int, speed func(second int) time.Duration) (at []int) {
	var s SlowDisks
	slow := false
	for second := range span {
		s.Update(speeds(1*ms, 1*ms, 1*ms, speed(second)), time.Unix(int64(second), 0))
		if now := s.Reason("n-4") != ""; now != slow {
			slow, at = now, append(at, second)
		}
	}
	return at
}

func TestSlowDisks_ComeBackAfterAWhileAndDoNotFlap(t *testing.T) {
	assert.Equal(t, []int{13, 50}, changes(200, func(second int) time.Duration {
		if second >= 10 && second < 20 {
			return 100 * ms
		}
		return ms
	}), "30 s after it was fast again")
	assert.Empty(t, changes(1000, func(second int) time.Duration {
		if second%10 >= 8 {
			return time.Second
		}
		return ms
	}), "a moment is no judgement")
	assert.Equal(t, []int{0}, changes(1000, func(second int) time.Duration {
		if second%20 < 10 {
			return 100 * ms
		}
		return ms
	}), "one that is slow every other moment stays out")
	assert.Equal(t, []int{0}, changes(1000, func(second int) time.Duration {
		if second < 10 {
			return 100 * ms
		}
		return 40 * ms
	}), "a little better is not good")
	relapses := changes(2000, func(second int) time.Duration {
		if second%100 < 10 {
			return 100 * ms
		}
		return ms
	})
	assert.Less(t, len(relapses), 10, "each relapse makes the wait longer: %v", relapses)
}

func TestSlowDisks_ATimeWithoutMeasurementsIsNoTimeOfSlowness(t *testing.T) {
	assert.Empty(t, changes(1000, func(second int) time.Duration {
		switch second % 100 {
		case 50, 99:
			return time.Second
		case 0, 1, 2:
			return ms
		}
		return 0 // nothing was written, or no heartbeat came
	}))
}

func TestSlowDisks_OldRelapsesAreForgotten(t *testing.T) {
	relapses := changes(4000, func(second int) time.Duration {
		switch {
		case second < 500 && second%100 < 10, second >= 3000 && second < 3010:
			return 100 * ms
		}
		return ms
	})
	assert.Equal(t, []int{3003, 3040}, relapses[len(relapses)-2:],
		"30 s after it was fast again, as for the first time")
}

func TestSlowDisks_AnOldMeasurementIsNone(t *testing.T) {
	var s SlowDisks
	disks := speeds(1*ms, 1*ms, 1*ms, 1*ms)
	s.Update(disks, time.Unix(0, 0))
	for second := range 100 {
		disks[3].Sync, disks[3].Age = 100*ms, time.Duration(max(0, second-2))*time.Second // it was heard for 2 s
		if second > 2 {
			disks[3].Age += measuredFor
		}
		s.Update(disks, time.Unix(int64(second), 0))
		assert.Empty(t, s.Reason("n-4"), "second %d", second)
	}
	old := speeds(100*ms, 1*ms, 1*ms)
	old[1].Age, old[2].Age = measuredFor, measuredFor
	s = SlowDisks{}
	s.Update(old, time.Unix(0, 0))
	assert.Empty(t, s.Reason("n-1"), "there is nothing to compare it with")
}

func TestSlowDisks_EachRelapseDoublesTheWaitUpToTenMinutes(t *testing.T) {
	var s SlowDisks
	now := time.Unix(0, 0)
	// until returns how long the fourth disk is measured at a speed before the judgement is slow or not.
	until := func(slow bool, sync time.Duration) time.Duration {
		for from := now; now.Sub(from) < time.Hour; now = now.Add(time.Second) {
			s.Update(speeds(1*ms, 1*ms, 1*ms, sync), now)
			if (s.Reason("n-4") != "") == slow {
				return now.Sub(from)
			}
		}
		return time.Hour
	}
	var waits []time.Duration
	for range 8 {
		until(true, 100*ms)
		waits = append(waits, until(false, 1*ms))
	}
	assert.Equal(t, []time.Duration{
		30 * time.Second, time.Minute, 2 * time.Minute, 4 * time.Minute, 8 * time.Minute, 10 * time.Minute,
		10 * time.Minute, 10 * time.Minute,
	}, waits)
}

func TestSlowDisks_AWorkerThatWasRemovedComesBackWithoutItsPast(t *testing.T) {
	var s SlowDisks
	disks := speeds(1*ms, 1*ms, 100*ms)
	s.Update(disks, time.Unix(0, 0))
	assert.NotEmpty(t, s.Reason("n-3"))
	s.Update(disks[:2], time.Unix(1, 0))
	disks[2].Sync = ms // a new disk under the old name
	s.Update(disks, time.Unix(2, 0))
	assert.Empty(t, s.Reason("n-3"))
}

func TestSlowDisks_LongSyncsAreExcusedByTheWorkDoneMeanwhile(t *testing.T) {
	for perPage, slow := range map[time.Duration]bool{ms / 10: false, 4 * ms: false, 6 * ms: true} {
		disks := speeds(time.Second, ms, ms)
		disks[0].PerPage, disks[1].PerPage, disks[2].PerPage = perPage, ms, ms
		var s SlowDisks
		s.Update(disks, time.Unix(100, 0))
		assert.Equal(t, slow, s.Reason("n-1") != "", perPage)
	}
}

func TestSlowDisks_AreComparedWithPeersThatWereMeasuredAtTheSameTime(t *testing.T) {
	for name, c := range map[string]struct {
		own, peers, peersAge, slowAfter time.Duration
	}{
		"the peers are fast now":       {200 * ms, ms, 0, slowAfter},
		"the peers were not measured":  {200 * ms, ms, 5 * time.Second, measuredFor},
		"the peers have just got slow": {200 * ms, 150 * ms, 0, measuredFor},
		"it has just recovered":        {ms, ms, 0, measuredFor},
	} {
		var s SlowDisks
		began, disks := time.Unix(100, 0), speeds(200*ms, ms, ms)
		s.Update(speeds(ms, ms, ms), began)
		disks[0].Latest = c.own
		for i := 1; i < len(disks); i++ {
			disks[i].Latest, disks[i].LatestAge = c.peers, c.peersAge
		}
		for _, after := range []time.Duration{0, c.slowAfter - ms, c.slowAfter} {
			s.Update(disks, began.Add(after))
			assert.Equal(t, after == c.slowAfter, s.Reason("n-1") != "", "%s, after %s", name, after)
		}
	}
}

func TestSlowDisks_StopCodingOnlyIfReplicasAreFaster(t *testing.T) {
	var s SlowDisks
	var keeps []bool
	for i, sync := range []time.Duration{100 * ms, 240 * ms, 300 * ms, 100 * ms, ms, ms, 100 * ms, 100 * ms} {
		s.Update(speeds(sync, ms, ms), time.Unix(int64(60*i), 0))
		keeps = append(keeps, s.KeepsCoding("n-1"))
	}
	assert.Equal(t, []bool{true, true, false, false, false, false, false, true}, keeps)
}
