package simtest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/warning"
	"tiercel/messages"
)

// status is what GET /cluster/status is made of.
func (p *probe) status() *messages.ClusterStatusReply {
	return ask[*messages.ClusterStatusReply](p, gatewayPath, &messages.ClusterStatus{Header: p.header()})
}

func TestStory_ADrainSaysWhatTheClusterCannotGiveThenAndTheStatusKeepsSayingIt(t *testing.T) {
	p := filled(t, 31, 3)
	leaves := p.other()
	require.Empty(t, p.status().Warnings)
	lacks := func(warnings []string, when string) {
		all := strings.Join(warnings, "\n")
		assert.Contains(t, all,
			"tier 1 needs 3 separate hosts for its copies, but 2 workers are on 2 hosts", when)
		assert.Contains(t, all, "no other node takes over by itself", when)
		assert.Len(t, warnings, 2, when)
	}
	r := ask[*messages.StartJobReply](p, gatewayPath, &messages.DrainWorker{
		Header: p.header(), Node: string(leaves.name), DryRun: true,
	})
	require.Nil(t, r.Error)
	lacks(r.Warnings, "a dry run")
	assert.Empty(t, p.status().Warnings, "it has done nothing")
	r = ask[*messages.StartJobReply](p, gatewayPath,
		&messages.DrainWorker{Header: p.header(), Node: string(leaves.name)})
	require.NotNil(t, r.Job)
	lacks(r.Warnings, "a drain")
	lacks(warning.Texts(p.status().Warnings), "while it is drained")
	again := ask[*messages.StartJobReply](p, gatewayPath, &messages.DrainWorker{
		Header: p.header(), Node: string(leaves.name), Cancel: true,
	})
	require.Nil(t, again.Error)
	assert.Empty(t, p.status().Warnings, "it stays")
}

func TestStory_AChangedTierNamesItsJobAndWhatTheClusterCannotGive(t *testing.T) {
	p := filled(t, 32, 3)
	p.other()
	set := func(copies uint32) *messages.ChangeClusterReply {
		r := ask[*messages.ChangeClusterReply](p, gatewayPath, &messages.ChangeTier{
			Header: p.header(), CopiesAsked: true,
			Tier: &messages.TierRow{Tier: 2, Copies: copies, Prefixes: []string{"/sessions/", "/vectors/"}},
		})
		require.Nil(t, r.Error)
		return r
	}
	ends := func(id uint64) {
		require.True(t, p.story.world.RunUntil(func() bool {
			return slices.ContainsFunc(p.jobs(messages.JobKind_ADAPT), func(j *messages.JobRow) bool {
				return j.Id == id && j.State == messages.JobState_DONE
			})
		}, time.Minute))
	}
	more := set(3)
	require.NotZero(t, more.Job)
	assert.Empty(t, more.Warnings)
	ends(more.Job)
	p.wholeAgain("three copies of tier 2")

	fewer := set(1)
	require.NotZero(t, fewer.Job, "copies that go have a job, too")
	assert.NotEqual(t, more.Job, fewer.Job)
	ends(fewer.Job)
	p.wholeAgain("one copy of tier 2")

	tooMany := set(5)
	require.Len(t, tooMany.Warnings, 1)
	assert.Contains(t, tooMany.Warnings[0],
		"tier 2 needs 5 separate hosts for its copies, but 3 workers are on 3 hosts")
	assert.Equal(t, tooMany.Warnings, warning.Texts(p.status().Warnings))
	ends(tooMany.Job)
	p.wholeAgain("as many as there are")
	p.readBack()
	same := set(5)
	assert.Zero(t, same.Job, "nothing is left to do")
	assert.Empty(t, same.Warnings, "it was so before")
}

// Leadership also moves to a better candidate automatically. A client that makes a change during the transfer should
// not have to retry.
func TestStory_ATierThatIsChangedWhileTheLeadGoesElsewhereIsChanged(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 34, Nodes: 3, Still: true})
	for round := range 30 {
		m := p.story.master()
		next := p.story.hosts[m.number%3]
		p.host = p.story.hosts[round%3]
		p.send(gatewayPath, &messages.PromoteWorker{Header: p.header(), Node: string(next.name)})
		p.story.world.Run(time.Duration(round) * 100 * time.Microsecond)
		copies := uint32(1 + round%3)
		r := ask[*messages.ChangeClusterReply](p, gatewayPath, &messages.ChangeTier{
			Header: p.header(), CopiesAsked: true,
			Tier: &messages.TierRow{Tier: 2, Copies: copies, Prefixes: []string{"/sessions/"}},
		})
		require.Nil(t, r.Error, "round %d", round)
		require.Equal(t, copies,
			r.Cluster.Tiers[slices.IndexFunc(r.Cluster.Tiers,
				func(row *messages.TierRow) bool { return row.Tier == 2 })].Copies)
		require.True(t, p.story.world.RunUntil(func() bool { return p.story.master() == next }, time.Minute))
	}
	require.Empty(t, p.story.bad)
}

func TestStory_AWorkerThatFallsSilentIsNamedUntilItIsBack(t *testing.T) {
	p := newClusterProbe(t, 33, 3)
	p.story.world.Run(time.Minute)
	s := p.status()
	require.Equal(t, "healthy", s.State)
	require.Empty(t, s.Warnings)
	p.host = p.story.master()
	gone := p.story.hosts[0]
	if gone == p.host {
		gone = p.story.hosts[1]
	}
	gone.turnOff(false)
	named := func() bool {
		s = p.status()
		return strings.Contains(strings.Join(warning.Texts(s.Warnings), "\n"),
			"no heartbeat from "+string(gone.name)+"; start them")
	}
	require.True(t, p.story.world.RunUntil(named, time.Minute))
	assert.Equal(t, "degraded", s.State)
	gone.turnOn()
	require.True(t, p.story.world.RunUntil(func() bool {
		s := p.status()
		return len(s.Warnings) == 0 && s.State == "healthy"
	}, time.Minute))
}

func TestStory_ANewMasterNamesTheDeadOneFromItsFirstStatus(t *testing.T) {
	p := newClusterProbe(t, 34, 3)
	p.story.world.Run(time.Minute)
	gone := p.story.master()
	p.host = p.story.hosts[0]
	if p.host == gone {
		p.host = p.story.hosts[1]
	}
	gone.turnOff(false)
	unconfirmed := 0
	for range 200 {
		p.story.world.Run(100 * time.Millisecond)
		s := p.status()
		if s.State == "no_master" || s.Leader == string(gone.name) {
			continue
		}
		texts := strings.Join(warning.Texts(s.Warnings), "\n")
		row := s.Workers[slices.Index(s.WorkerNodes, string(gone.name))]
		if strings.Contains(texts, "no heartbeat from") {
			assert.NotContains(t, texts, "has not heard from")
			assert.Positive(t, unconfirmed, "before the worker counts as silent")
			return
		}
		if row.State == messages.WorkerState_HEALTHY {
			require.Regexp(t, "any worker|"+string(gone.name), texts, "the dead worker counts as healthy")
			unconfirmed++
		}
	}
	t.Fatal("the dead master never counts as silent")
}
