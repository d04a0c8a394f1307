package voters

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestPlan_PutsOneVoterOnEachHost(t *testing.T) {
	for _, c := range []struct {
		name, hosts  string // a letter for each worker
		voters, dead []uint64
		want         []uint64
	}{
		{"one host has one voter", "aaaaa", []uint64{1}, nil, []uint64{1}},
		{"two hosts have one voter", "aaabbb", []uint64{1}, nil, []uint64{1}},
		{"three hosts have three", "aabbcc", []uint64{1}, nil, []uint64{1, 3, 5}},
		{"five hosts have five", "aabbcdde", []uint64{1}, nil, []uint64{1, 3, 5, 6, 8}},
		{"a failed disk is replaced on its host", "aabbcc", []uint64{1, 3, 5}, []uint64{5}, []uint64{1, 3, 6}},
		{"a failed host is not replaced on another", "aabbcc", []uint64{1, 3, 5}, []uint64{5, 6}, []uint64{1, 3, 5}},
		{"of two lost voters, that of the same host goes", "aabbcdde", []uint64{1, 3, 5, 6, 8}, []uint64{5, 6},
			[]uint64{1, 3, 5, 7, 8}},
		{"voters that share a host are spread", "aaabbcc", []uint64{2, 1, 3}, nil, []uint64{1, 4, 6}},
		{"they stay if there is no other host", "aaaa", []uint64{1, 2, 3}, nil, []uint64{1, 2, 3}},
		{"also if the lost one was the second on its host", "aaab", []uint64{1, 2, 4}, []uint64{2}, []uint64{1, 3, 4}},
		{"or has lost its log", "aab", []uint64{1, 9, 3}, nil, []uint64{1, 2, 3}},
		{"and are still replaced", "aaaa", []uint64{1, 2, 3}, []uint64{3}, []uint64{1, 2, 4}},
	} {
		in := Input{Failover: true, Self: 1, Workers: workers(len(c.hosts)), Voters: c.voters}
		for i := range in.Workers {
			in.Workers[i].Host = c.hosts[i : i+1]
		}
		for _, id := range c.dead {
			in.Workers[id-1].State = messages.WorkerState_DECOMMISSIONED
		}
		for range 5 {
			if next := Plan(in); next != nil {
				in.Voters, in.Learners, in.Progress = next.Voters, next.Learners, caughtUp(next.Learners...)
			}
		}
		assert.Nil(t, Plan(in), c.name)
		assert.ElementsMatch(t, c.want, in.Voters, c.name)
	}
}

func TestPlan_TheStandbyIsOnAnotherHostIfThereIsOne(t *testing.T) {
	in := Input{Failover: true, Self: 1, Workers: workers(3), Voters: []uint64{1}}
	in.Workers[0].Host, in.Workers[1].Host, in.Workers[2].Host = "a", "a", "a"
	assert.Equal(t, []uint64{2}, Plan(in).Learners)
	in.Workers[2].Host, in.Learners = "b", []uint64{2}
	in.Learners, in.Progress = Plan(in).Learners, caughtUp(2, 3)
	assert.Equal(t, []uint64{3}, Plan(in).Learners)
	in.Workers[2].State, in.Learners = messages.WorkerState_UNREACHABLE, []uint64{3}
	in.Learners, in.Progress = Plan(in).Learners, caughtUp(2)
	assert.Equal(t, []uint64{2}, Plan(in).Learners, "while that host is down")
}
