package catalog_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/link"
	"tiercel/messages"
)

// linkedBothWays returns two clusters with a two-way link, and the true time in unix milliseconds.
func linkedBothWays(t *testing.T) (a, b *rig, now int64) {
	a, b = rigOf(t, "a"), rigOf(t, "b")
	for r, peer := range map[*rig]string{a: "b", b: "a"} {
		r.mustDo(createLink(&messages.LinkScope{
			Name: "dr", Id: 7, Tenant: "default", Prefixes: []string{"/m/"}, TwoWay: true, Founder: "a",
		}, peer))
	}
	return a, b, (56 * year).Milliseconds()
}

func TestLink_TheLaterWriteWinsAfterAClockThatWasAhead(t *testing.T) {
	for _, ahead := range []time.Duration{5 * time.Minute, time.Hour, 30 * day, 10 * year} {
		for _, path := range []string{"/m/other", "/m/same"} {
			a, b, now := linkedBothWays(t)
			a.mustDo(dated(now+ahead.Milliseconds(), a.put("/m/same", 10)))
			ship(a, b)
			for _, sites := range [][2]*rig{{a, b}, {b, a}, {b, a}, {a, b}} {
				early, late := sites[0], sites[1]
				for range 3 { // the number of writes must not count
					now += 100
					early.mustDo(dated(now, early.put(path, 20)))
				}
				now += 100
				late.mustDo(dated(now, late.put(path, 30)))
				kept := early.fresh(0).Entries[0].Row.SizeBytes
				conflicts := len(early.filesAndConflicts())
				ship(early, late)
				ship(late, early)
				for _, r := range sites {
					assert.Contains(t, r.filesAndConflicts(), path+"=30", "the later write has lost (%s)", ahead)
				}
				assert.Len(t, early.filesAndConflicts(), conflicts+1)
				assert.Contains(t, early.filesAndConflicts(), fmt.Sprint("/lost+found/conflicts/dr", path, "=", kept))
			}
		}
	}
}

func TestLink_KeepsATombstoneWhileItLiesInTheFuture(t *testing.T) {
	a, b, now := linkedBothWays(t)
	a.mustDo(dated(now, a.put("/m/f", 10)))
	a.mustDo(dated(now+year.Milliseconds(), deleteFile("/m/f", nil)))
	ship(a, b)
	for range 92 * 24 {
		a.index, now = a.index+1, now+time.Hour.Milliseconds()
		_, _ = a.c.Apply(a.index, dated(now, a.expire(time.Hour)))
	}
	a.mustDo(dated(now, a.put("/m/f", 20)))
	ship(a, b)
	assert.Equal(t, []string{"/m/f=20"}, b.filesAndConflicts())
}

func TestLink_ClaimsNothingWhileChangesFromBeforeAStepBackArePending(t *testing.T) {
	a, b, now := linkedBothWays(t)
	minutes := func(n int64) int64 { return now + n*time.Minute.Milliseconds() }
	sentUntil := func(at int64) int64 { return a.fresh(at).Site.SentUntilUnixMs }
	a.mustDo(dated(minutes(5), a.put("/m/f", 10))) // the clock is 5 minutes ahead
	assert.Zero(t, sentUntil(minutes(1)), "the log does not have the corrected time yet")
	a.mustDo(dated(minutes(15), expire()))
	early := a.fresh(minutes(15))
	a.mustDo(dated(minutes(10), expire()))
	assert.Zero(t, sentUntil(minutes(20)), "the true time has passed the wrong date")

	a.mustDo(dated(minutes(11), a.put("/m/f", 20)))
	deliver(early, a, b)
	assert.Zero(t, sentUntil(minutes(20)), "the acknowledgement has a wrong date, too")
	page := a.fresh(minutes(12))
	a.mustDo(dated(minutes(13), a.put("/m/f", 30)))
	deliver(page, a, b)
	assert.Equal(t, minutes(12), sentUntil(minutes(13)), "a busy file must not keep the wrong date")
}

func TestLink_ATargetClaimsNoMoreThanItsOwnClockShowedAtTheReport(t *testing.T) {
	a, b := linkedRigs(t, false)
	now := (56 * year).Milliseconds()
	report := func(at int64, source *messages.LinkPage, walk *messages.LinkWalk) int64 {
		b.mustDo(dated(at, changeLink(&messages.ChangeLink{
			Kind: &messages.ChangeLink_Report{Report: &messages.LinkReport{Peer: source.Site, Walk: walk}},
		})))
		return link.Status(b.fresh(at+9000).Link, b.fresh(at+9000).Site).CompleteUntilUnixMs
	}
	ahead := a.fresh(now + year.Milliseconds())
	walk := link.NextWalk(nil, ahead.Link.Terms, ahead.Site, b.fresh(now).Site)
	walk.EndedUnixMs = now
	assert.Equal(t, now, report(now, ahead, walk))
	b.mustDo(masterStarted("n-1", 2))
	assert.Equal(t, now, report(now+5000, a.fresh(now+5000), walk), "its disk may have been restored")
}
