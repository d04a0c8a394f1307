package voters

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/durability"
	"tiercel/messages"
)

func TestPlan_VotesSurviveARackWhateverTheOrderOfInstallation(t *testing.T) {
	for seed := range uint64(200) {
		racks := strings.Split("aaabbbccc", "")
		rand.New(rand.NewPCG(seed, 0)).Shuffle(len(racks), reflect.Swapper(racks))
		in := Input{Failover: true, Voters: []uint64{1}, Self: 1, Progress: caughtUp(2, 3, 4, 5, 6, 7, 8, 9)}
		var before durability.Survival
		for i, w := range workers(len(racks)) {
			w.Rack = racks[i]
			in.Workers = append(in.Workers, w)
			for steps, c := 0, Plan(in); c != nil; steps, c = steps+1, Plan(in) {
				require.Less(t, steps, 10, "%v: the votes keep moving", racks)
				in.Voters, in.Learners = c.Voters, c.Learners
				now := durability.Of(len(in.Voters)/2+1, locations(byRaftID(in.Workers), in.Voters))
				require.True(t, now.Keeps(before), "%v: from %v to %v", racks[:i+1], before, now)
				before = now
			}
		}
		assert.Equal(t, durability.Survival{2, 2, 1, 0}, before, racks)
	}
}

func TestPlan_UnequalRacksKeepOneVoteEach(t *testing.T) {
	var in Input
	install := func(racks string, voters ...uint64) {
		in = Input{Failover: true, Voters: voters, Self: 1, Progress: caughtUp(2, 3, 4, 5, 6)}
		in.Workers = workers(len(racks))
		for i := range racks {
			in.Workers[i].Rack = racks[i : i+1]
		}
	}
	settled := func() []uint64 {
		for range 10 {
			if c := Plan(in); c != nil {
				in.Voters, in.Learners = c.Voters, c.Learners
			}
		}
		return sorted(in.Voters)
	}
	install("aaaabc", 1)
	assert.Equal(t, []uint64{1, 5, 6}, settled(), "all hosts join together")

	install("aaaabc", 1, 5, 6)
	in.Workers[5].State = messages.WorkerState_DECOMMISSIONED
	assert.NotContains(t, settled(), uint64(6))
	in.Workers[5].State = messages.WorkerState_HEALTHY
	assert.Equal(t, []uint64{1, 5, 6}, settled(), "a rack returns after a long outage")

	install("aabcc", 1, 2, 3, 4, 5)
	in.Workers[4].State = messages.WorkerState_LEFT
	assert.Equal(t, []uint64{1, 3, 4}, Plan(in).Voters, "a voter is removed")
}
