package catalog_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"sort"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	day  = 24 * time.Hour
	year = 365 * day
)

// clockModel writes one file under a clock that may be wrong, and knows the true time of each write. Times count from
// 1970. The n-th write has n bytes.
type clockModel struct {
	*rig
	now, wrongBy, nextExpire time.Duration
	writes                   []time.Duration
}

func newClockModel(r *rig) *clockModel {
	m := &clockModel{rig: r, now: 56 * year}
	m.log(versioning("/", enabled))
	m.write()
	return m
}

func (m *clockModel) log(cmd *messages.Command) {
	m.index++
	res, err := m.c.Apply(m.index, dated((m.now+m.wrongBy).Milliseconds(), cmd))
	require.NoError(m.t, err)
	require.Empty(m.t, res.Code, res.Message)
}

// write writes the file in the middle of two seconds, and returns their end.
func (m *clockModel) write() time.Duration {
	m.run(time.Second)
	m.writes = append(m.writes, m.now)
	m.log(m.put("/f", uint64(len(m.writes))))
	m.run(time.Second)
	return m.now
}

func (m *clockModel) run(d time.Duration) {
	end := m.now + d
	for m.nextExpire <= end {
		m.now = max(m.now, m.nextExpire)
		m.log(expire())
		m.nextExpire = m.now + m.c.ExpireAfter()
	}
	m.now = end
}

// restart starts a new master after some downtime.
func (m *clockModel) restart(down, wrongBy time.Duration) {
	m.now, m.wrongBy = m.now+down, wrongBy
	m.log(masterStarted("n-1", m.index))
}

// writtenBy returns how many writes had happened at a true time.
func (m *clockModel) writtenBy(at time.Duration) int {
	return sort.Search(len(m.writes), func(i int) bool { return m.writes[i] > at })
}

// read returns the write that a moment shows, or -1 if the moment is refused.
func (m *clockModel) read(atUnixUs int64) int {
	page := m.moment("/", atUnixUs)
	if err := page.Error.Err("list"); err != nil {
		require.Equal(m.t, model.CodeConflict, model.CodeOf(err))
		return -1
	}
	if len(page.Files) == 0 {
		return 0
	}
	return int(page.Files[0].Row.SizeBytes)
}

func (m *clockModel) requireAnswered(at time.Duration) {
	m.t.Helper()
	require.Equal(m.t, m.writtenBy(at), m.read(at.Microseconds()), "a certain moment must be answered")
}

// requireTrue requires that a moment is refused, or shows the file of a true time that is at most slack away.
func (m *clockModel) requireTrue(at, slack time.Duration) {
	m.t.Helper()
	if got := m.read(at.Microseconds()); got >= 0 && (got < m.writtenBy(at-slack) || got > m.writtenBy(at+slack)) {
		m.t.Fatalf("the moment of %s ago shows write %d in place of %d", m.now-at, got, m.writtenBy(at))
	}
}

func TestMoment_IsTrueOrRefusedWhateverTheClockShows(t *testing.T) {
	for seed := range uint64(60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { playClocks(t, rand.New(rand.NewPCG(seed, 26))) })
	}
}

// playClocks plays up to three periods with a wrong clock, and checks all moments during and after each.
func playClocks(t *testing.T, random *rand.Rand) {
	pick := func(of ...time.Duration) time.Duration { return of[random.IntN(len(of))] }
	m, named := newClockModel(newRig(t)), map[int64]int{}
	var right, wrong []time.Duration // moments, by the state of the clock
	work := func(writes int) (moments []time.Duration) {
		for i := range writes {
			if i > 0 {
				m.run(pick(0, 10*time.Second, 10*time.Minute))
			}
			moments = append(moments, m.now, m.write())
			named[m.moment("/", math.MaxInt64).AtUnixUs] = len(m.writes)
		}
		return moments[1:]
	}
	check := func(moments []time.Duration, slack time.Duration) {
		for _, at := range moments {
			m.requireTrue(at, slack)
		}
		for at, write := range named {
			require.Equal(t, write, m.read(at), "a named moment has changed")
		}
	}
	right = work(6)
	var slack time.Duration
	for round := range 1 + random.IntN(3) {
		back := pick(-1, 1) < 0
		by := pick(10*time.Second, 50*time.Second, 5*time.Minute, time.Hour, 30*day, 10*year)
		if back {
			by = -by
		}
		set := func(wrongBy time.Duration) {
			if m.wrongBy = wrongBy; random.IntN(2) == 0 {
				m.restart(2*time.Second, wrongBy)
			} else if by.Abs() < time.Minute {
				slack = time.Minute // such a step forward looks like an idle master
			}
		}
		t.Log("the clock is wrong by", by, "from write", len(m.writes)+1)
		set(by)
		during := work(1 + 12*random.IntN(2))
		check(right, slack)
		if by.Abs() > day && round == 0 {
			check(during, 0)
		}
		set(0)
		after := work(6)
		right, wrong = append(right, after...), append(wrong, during...)
		check(right, slack)
		check(wrong, slack)
		if by.Abs() > day && round == 0 {
			for _, at := range after {
				m.requireAnswered(at)
			}
		}
	}
	require.Empty(t, m.c.Verify())
}

func TestMoment_IsAnsweredInDowntimeAndAfterManyMasters(t *testing.T) {
	m := newClockModel(newRig(t))
	night := m.now + 5*time.Hour
	m.restart(10*time.Hour, 0)
	first := m.write()
	for i := range 1100 { // more than the catalog keeps apart
		m.restart(2*time.Second, time.Duration(i%3)*time.Millisecond)
	}
	for _, at := range []time.Duration{night, first, m.write()} {
		m.requireAnswered(at)
	}
}

func TestMoment_ASmallStepBackSparesDistantMoments(t *testing.T) {
	m := newClockModel(newRig(t))
	m.restart(time.Minute, 0)
	before := m.write()
	m.run(3 * time.Hour)
	m.write()
	m.wrongBy = -5 * time.Second
	m.write()
	m.run(3 * time.Hour)
	after := m.write() + time.Minute
	m.run(time.Hour)
	m.restart(time.Minute, m.wrongBy)
	m.requireAnswered(before)
	m.requireAnswered(after)
}

// rigOf returns the catalog of a cluster with one node and one volume.
func rigOf(t *testing.T, cluster string) *rig {
	r, boot := emptyRig(t), bootstrap()
	boot.GetBootstrap().ClusterId = cluster
	r.mustDo(boot)
	r.mustDo(createVolume(model.TierCritical, "n-1"))
	r.mustDo(register("n-1", nil))
	return r
}
