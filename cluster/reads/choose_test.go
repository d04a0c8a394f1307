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
		"a full window waits":      {[]Holder{{Estimate: fast, InFlight: MaxWindow}, {Distance: SameRack}}, -1},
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
		"stuck and overdrawn": {Request{Age: 50 * ms, Stuck: true}, fast, -MaxWindow, -1},
	} {
		c.request.Cost = BlockBytes
		assert.Equal(t, c.want, Hedge(c.request, []Holder{c.other}, c.budget), name)
	}
}

func TestWindow_GrowsWithTheRoundTripAndShrinksWithTheQueue(t *testing.T) {
	assert.EqualValues(t, MaxWindow, Estimate{Latency: 50 * ms, Base: 50 * ms, Load: MaxWindow / 2}.Window())
	assert.EqualValues(t, MinWindow, Estimate{Latency: 500 * ms, Base: 5 * ms, Load: MaxWindow}.Window())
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
