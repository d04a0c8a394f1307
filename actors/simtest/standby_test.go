package simtest

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/internal/data/barrier"
	"tiercel/internal/data/multipart"
	"tiercel/messages"
)

func TestStandby_IsNilIfNoRunningHostHasACatalog(t *testing.T) {
	s := &story{hosts: []*host{{name: "n-1", node: &sim.Node{}, data: &actors.Data{}}}}
	assert.Nil(t, s.standby())
}

// A sole voter enters a joint configuration without any other node, so tier 1 must still wait for a second log.
func TestStory_TierOneSurvivesTheLossOfASoleVoterWhileTheClusterGrows(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 700, Nodes: 2, observe: observe})
	s, master := p.story, p.story.master()
	s.world.Run(3 * time.Second) // volumes of the time when the master was alone are sealed
	added := s.addHost()
	require.True(t, s.world.RunUntil(func() bool { return len(master.conf().Learners) == 2 }, time.Minute))
	added.node.Stall(messages.LogPath, 2*time.Second) // so that it is promoted under a steady load
	for _, h := range s.hosts[1:] {
		s.world.SetDelay(master.name, h.name, sim.Span{Min: 30 * time.Millisecond, Max: 30 * time.Millisecond})
	}
	p.loseMasterUnderLoad(func() bool { return logconf.Joint(master.conf()) })
}

// The new standby is farther away than the old one, so it is always behind.
func TestStory_TierOneSurvivesTheLossOfASoleVoterWhileItsStandbyIsReplaced(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 700, Nodes: 3, NoFailover: true, observe: observe})
	s := p.story
	s.world.Run(3 * time.Second)
	master, old := s.master(), s.standby()
	for _, h := range s.hosts {
		if h != master && h != old {
			s.world.SetDelay(master.name, h.name, sim.Span{Min: 30 * time.Millisecond, Max: 30 * time.Millisecond})
		}
	}
	s.world.At(time.Second, func() {
		s.sendRequest(&messages.ChangeMaintenance{Header: s.header(), Host: old.label(), DurationMs: 60_000})
	})
	p.loseMasterUnderLoad(func() bool { return !logconf.Contains(master.conf(), old.data.Dir.Identity().RaftID) })
}

// loseMasterUnderLoad puts files of tier 1 until a condition holds. The master then loses contact with all others, and
// is destroyed. A takeover must keep every acknowledged file.
func (p *probe) loseMasterUnderLoad(due func() bool) {
	t, s, master := p.t, p.story, p.story.master()
	p.host = master
	sent := make(map[uint64]string)
	for !s.world.RunUntil(due, 5*time.Millisecond) {
		require.Less(t, len(sent), 2000, "the configuration did not change")
		path := fmt.Sprintf("/models/%d", len(sent))
		p.sendTier(path, path, model.TierCritical)
		sent[p.next] = path
	}
	s.world.Run(5 * time.Millisecond) // a near node hears of the change
	others := slices.DeleteFunc(s.currentHosts(), func(h *host) bool { return h == master })
	for _, h := range others {
		h.turnOff(false)
	}
	s.world.Run(time.Second) // too short for the master to decommission the others
	master.turnOff(true)
	assert.Empty(t, s.bad)
	assert.Positive(t, s.fired["second log checked"])

	var acknowledged []string
	for _, m := range p.got {
		if r, ok := m.(*messages.PutReply); ok && r.Error == nil {
			acknowledged = append(acknowledged, sent[r.Header.Request])
		}
	}
	require.NotEmpty(t, acknowledged)
	for _, h := range others { // each knows of the other, or that it was removed
		_, err := actors.TakeOver(h.node.FS(), nil, randomReader{s.random}, actors.TakeoverApply)
		require.Error(t, err, h.name)
		assert.Regexp(t, "--longest-log|no longer follows", err.Error())
	}
	p.takeOverOnLongestLog(others)
	for _, path := range acknowledged {
		stat := &messages.Stat{Header: p.header(), Tenant: clientTenant, Path: path}
		assert.NotNil(t, ask[*messages.StatReply](p, gatewayPath, stat).Row, "%s is lost", path)
	}
}

// takeOverOnLongestLog makes one of the stopped hosts the master, and the probe's host.
func (p *probe) takeOverOnLongestLog(hosts []*host) {
	random := randomReader{p.story.random}
	var longest uint64
	for _, h := range hosts {
		plan, err := actors.TakeOver(h.node.FS(), nil, random, actors.TakeoverPlan)
		if err == nil && plan.At > longest {
			p.host, longest = h, plan.At
		}
	}
	require.Positive(p.t, longest, "no host may take over")
	_, err := actors.TakeOver(p.host.node.FS(), nil, random, actors.TakeoverLongestLog)
	require.NoError(p.t, err)
	p.host.turnOn()
	p.waitReady()
}

// The master has applied a completion that its standby lacks, so reads show the file.
func TestStory_ARequestThatFindsItsWorkDoneWaitsForTheStandby(t *testing.T) {
	for name, repeat := range map[string]func(context.Context, *probe, *multipart.Upload) error{
		"complete": func(ctx context.Context, _ *probe, u *multipart.Upload) error {
			_, err := u.Complete(ctx, multipart.Completion{
				Path: "/models/whole", ID: "id", Verify: func(*messages.ListedFile) error { return nil },
			})
			return err
		},
		"retier a file": func(ctx context.Context, p *probe, _ *multipart.Upload) error {
			req := &model.RetierRequest{Tenant: clientTenant, Path: "/models/whole", Tier: model.TierCritical}
			_, err := p.outsideEdge().Retier(ctx, req)
			return err
		},
		"retier a prefix": func(ctx context.Context, p *probe, _ *multipart.Upload) error {
			req := &model.RetierRequest{Tenant: clientTenant, Prefix: "/models/", Tier: model.TierCritical}
			_, err := p.outsideEdge().Retier(ctx, req)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newClusterProbe(t, 700, 2)
			s := p.story
			s.world.Run(3 * time.Second)
			standby := s.standby()
			u, compose := p.sendParts("/models", model.TierCritical)
			compose.File.Meta = map[string]string{multipart.MetaUpload: "id"}
			standby.node.Stall(messages.LogPath, time.Second)
			p.send(gatewayPath, &messages.Compose{Header: p.header(), Compose: compose})
			s.world.Run(100 * time.Millisecond)

			var tracker barrier.Tracker
			require.NoError(t, repeat(tracker.Attach(t.Context()), p, u))
			if tenant, needed := tracker.Needed(); needed { // as the HTTP framework does
				require.NoError(t, p.outsideEdge().Barrier(t.Context(), tenant))
			}
			p.host.turnOff(true)
			standby.turnOff(true)
			p.takeOverOnLongestLog([]*host{standby})
			assert.Equal(t, "whole of /models", p.value("/models/whole"))
		})
	}
}

// If the protection lasted longer, no seed would destroy the first master.
func TestIsSoleVoter_OnlyUntilTheLearnersArePromoted(t *testing.T) {
	s := newClusterProbe(t, 700, 2).story
	assert.True(t, s.isSoleVoter(s.master()))
	assert.False(t, s.isSoleVoter(s.standby()))

	s.addHost()
	s.addHost()
	promoted := func() bool { return !slices.ContainsFunc(s.hosts, s.isSoleVoter) }
	require.True(t, s.world.RunUntil(promoted, time.Second))
	lost := s.master()
	s.destroy(lost)
	assert.True(t, s.world.RunUntil(func() bool { return s.master() != lost && s.serving() }, time.Minute), s.state())
}
