package reads

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

const ms = time.Millisecond

// takes returns the estimate of a holder that needs so long for a block.
func takes(d time.Duration) Estimate { return Estimate{}.Observe(d, BlockBytes) }

func TestBetween_ComparesHostThenDatacenterThenRack(t *testing.T) {
	here := &messages.NodeLocation{Host: "h", Rack: "r", Dc: "d"}
	for want, other := range []*messages.NodeLocation{
		SameHost: here, SameRack: {Rack: "r", Dc: "d"}, SameDatacenter: {Dc: "d"}, OtherDatacenter: {Rack: "r"},
	} {
		assert.EqualValues(t, want, Between(here, other))
	}
}

func TestChoose_PrefersNearThenFastHolders(t *testing.T) {
	fast, slow := takes(4*ms), takes(40*ms)
	for name, c := range map[string]struct {
		holders []Holder
		want    int
	}{
		"the host before the rack": {[]Holder{{Distance: SameRack}, {}}, 1},
		"near before fast":         {[]Holder{{Estimate: fast, Distance: SameRack}, {Estimate: slow}}, 1},
		"far before very slow":     {[]Holder{{Estimate: takes(400 * ms)}, {Distance: OtherDatacenter}}, 1},
		"far before doubtful":      {[]Holder{{Standing: Doubtful}, {Distance: OtherDatacenter}}, 1},
		"fast before idle":         {[]Holder{{Estimate: slow}, {Estimate: fast, InFlight: BlockBytes}}, 1},
		"equals take turns":        {[]Holder{{Estimate: fast}, {Estimate: takes(5 * ms), Skipped: 1}}, 1},
		"away as a last resort":    {[]Holder{{Standing: Excluded}, {Standing: Away}}, 1},
		"not one that has stopped": {[]Holder{{Estimate: fast, InFlight: 1, Quiet: 99 * ms}, {Estimate: slow}}, 1},
		"a full window waits":      {[]Holder{{Estimate: fast, InFlight: NearWindow}, {Distance: SameRack}}, -1},
		"one request as a trial":   {[]Holder{{InFlight: 1}}, -1},
	} {
		assert.Equal(t, c.want, Choose(c.holders, BlockBytes), name)
	}
}

func TestHedge_NeedsALateRequestAFasterHolderAndBudget(t *testing.T) {
	fast, late := Holder{Estimate: takes(4 * ms)}, Request{Age: 50 * ms}
	for name, c := range map[string]struct {
		request Request
		other   Holder
		budget  Budget
		want    int
	}{
		"late":                {late, fast, BlockBytes, 0},
		"slow as usual":       {Request{Age: 50 * ms, Expected: 40 * ms}, fast, BlockBytes, -1},
		"the other is slow":   {late, Holder{Estimate: takes(40 * ms)}, BlockBytes, -1},
		"the other is far":    {late, Holder{Estimate: fast.Estimate, Distance: OtherDatacenter}, BlockBytes, -1},
		"no budget":           {late, fast, 0, -1},
		"stuck":               {Request{Age: 50 * ms, Stuck: true}, fast, 0, 0},
		"stuck and overdrawn": {Request{Age: 50 * ms, Stuck: true}, fast, -NearWindow, -1},
	} {
		c.request.Cost = BlockBytes
		assert.Equal(t, c.want, Hedge(c.request, []Holder{c.other}, c.budget), name)
	}
}

func TestWindow_GrowsWithTheRoundTripAndShrinksWithTheQueue(t *testing.T) {
	assert.EqualValues(t, MaxWindow, Estimate{Latency: 50 * ms, Base: 50 * ms, Load: MaxWindow / 2}.Window())
	assert.EqualValues(t, MinWindow, Estimate{Latency: 500 * ms, Base: 5 * ms, Load: NearWindow}.Window())
}

func TestChoose_ExceedsTheNearWindowOnlyOnALongLink(t *testing.T) {
	long := Estimate{Latency: 20 * ms, Base: 20 * ms, Load: NearWindow}
	queued := Estimate{Latency: 800 * ms, Base: 70 * ms, Load: MaxWindow / 2}
	for name, c := range map[string]struct {
		disk, link         Estimate
		inFlight, siblings int64
		want               int
	}{
		"a long link":             {long, long, NearWindow, 0, 0},
		"at most twice its load":  {long, long, 2 * NearWindow, 0, -1},
		"its disks share that":    {long, long, NearWindow, NearWindow, -1},
		"a fast and short link":   {long, Estimate{Latency: ms, Base: ms / 5, Load: NearWindow}, NearWindow, 0, -1},
		"a queue on a slow link":  {long, queued, NearWindow, 0, -1},
		"a disk that lost hedges": {AfterLoss(time.Second, NearWindow, true), takes(4 * ms), NearWindow, 0, -1},
	} {
		h := Holder{Estimate: c.disk, Link: c.link, InFlight: c.inFlight, Siblings: c.siblings}
		assert.Equal(t, c.want, Choose([]Holder{h}, BlockBytes), name)
	}
}

func TestAhead_IsWhatTheReaderConsumesInTwoRoundTrips(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		perMillisecond int64
		roundTrip      time.Duration
		readers        int
		want           int64
	}{
		"near":                  {mib, ms / 2, 1, NearWindow},
		"near, among many":      {mib, ms / 2, 28, 2 * mib},
		"far":                   {mib, 20 * ms, 1, 40 * mib},
		"far, among many":       {mib, 20 * ms, 28, 40 * mib},
		"far, with slow client": {mib / 100, 20 * ms, 1, NearWindow},
		"very far":              {mib, 200 * ms, 1, MaxWindow},
	} {
		var a Ahead
		for age := ms; age < time.Second; age += ms {
			a = a.Observe(age, c.perMillisecond, c.roundTrip)
		}
		assert.Equal(t, c.want, a.Limit(c.readers), name)
	}
}

func TestAhead_ShrinksGraduallyWhenTheClientSlowsDown(t *testing.T) {
	a := Ahead{}.Observe(21*ms, MaxWindow, 20*ms).Observe(time.Second, BlockBytes, 20*ms)
	assert.EqualValues(t, MaxWindow/4*3, a.Limit(1))
	for age := 2 * time.Second; age < 10*time.Second; age += time.Second {
		a = a.Observe(age, BlockBytes, 20*ms)
	}
	assert.EqualValues(t, NearWindow, a.Limit(1))
}

func TestPause_HoldsALeaderOnlyForAFollowerThatTheCacheCanServe(t *testing.T) {
	for name, c := range map[string]struct {
		follower Position
		freeRate float64
		want     time.Duration
	}{
		"falling behind":      {Position{At: 980, End: 2000, Rate: 8}, 0, 200 * ms},
		"close":               {Position{At: 995, End: 2000, Rate: 8}, 0, 0},
		"too far behind":      {Position{At: 900, End: 2000, Rate: 8}, 0, 0},
		"its rest fits":       {Position{At: 980, End: 1010, Rate: 8}, 0, 0},
		"much slower":         {Position{At: 980, End: 2000, Rate: 3}, 0, 0},
		"slowed down by then": {Position{At: 980, End: 2000, Rate: 8}, 100, 0},
	} {
		leader := Position{At: 1000, End: 2000, Rate: 10, FreeRate: c.freeRate}
		assert.Equal(t, c.want, Pause(leader, c.follower, 1, 80), name)
	}
}
