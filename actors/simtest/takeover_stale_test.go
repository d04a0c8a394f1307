package simtest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// In these stories the survivor of a takeover was down for a while, and its catalog lacks what the others did.

// withStaleVoter returns a cluster with files of all tiers, in which a voter has just stopped.
func withStaleVoter(t *testing.T, seed uint64, nodes int) *disaster {
	d := &disaster{
		probe:  newProbeOf(t, Params{Seed: seed, Nodes: nodes, Disks: 2, Alike: true, Erasure: true}),
		random: rand.New(rand.NewPCG(seed, 0)), fates: map[*host]fate{}, nodeIDs: map[string]*host{},
	}
	s := d.story
	s.world.Run(3 * time.Second) // the volumes that had fewer copies are sealed
	d.host = s.master()
	if nodes >= 4 {
		d.setScheme("/datasets/", model.SchemeOf(2, 2))
	}
	d.writeLarge("older")
	d.journaled()
	d.stale = s.hosts[slices.IndexFunc(s.hosts, func(h *host) bool { return h != d.host && h.hasVote() })]
	d.stale.turnOff(false)
	s.world.Run(5 * time.Second) // it is decommissioned, and the open volumes are sealed
	return d
}

func (d *disaster) writeLarge(name string) {
	for n := range 24 {
		path := fmt.Sprint([]string{"/datasets/", "/vectors/", "/cache/"}[n%3], name, n)
		d.large(path, "value of "+path, 4000+d.random.IntN(8000))
	}
}

// takeOverOnStale stops all other hosts, which meet the given fate, and takes over on the stale voter.
func (d *disaster) takeOverOnStale(others fate) {
	d.named = d.filesOf(d.story.master())
	hosts := append(d.story.currentHosts(), d.stale)
	var spared []*disk
	for _, h := range hosts {
		h.turnOff(false)
		d.nodeIDs[d.nodeID(h)], d.fates[h] = h, others
		if h == d.stale {
			d.fates[h] = fateIntact
		}
		spared = append(spared, d.sparedDisks(h)...)
	}
	d.records = d.recordsOn(spared)
	d.takeOverOn(d.stale)
}

func (d *disaster) takeOverOn(h *host) {
	_, err := actors.TakeOver(h.node.FS(), h.openOffline, randomReader{d.story.random}, actors.TakeoverApply)
	require.NoError(d.t, err)
	d.startMaster(h)
}

// returnAsSuccessor starts a voter of the previous generation twice: it exits once, and then joins under a new id.
func (d *disaster) returnAsSuccessor(h *host) {
	d.nodeIDs[d.nodeID(h)] = h
	require.False(d.t, d.serve(h), "%s has a log of the previous generation", h.name)
	require.True(d.t, d.serve(h), d.story.state())
}

func TestTakeOver_ANodeThatGotItsVoteLaterIsReplacedByItsSuccessor(t *testing.T) {
	for name, c := range map[string]struct {
		nodes        int
		returnsFirst bool // then its old id may have become the standby
	}{
		"it was a worker":       {nodes: 4},
		"it returns first":      {nodes: 4, returnsFirst: true},
		"it had not joined yet": {nodes: 3},
	} {
		t.Run(name, func(t *testing.T) {
			d := withStaleVoter(t, 41, c.nodes)
			s := d.story
			if c.nodes == 3 {
				s.addHost()
			}
			others := s.currentHosts()
			allVote := func() bool { return !slices.ContainsFunc(others, func(h *host) bool { return !h.hasVote() }) }
			require.True(t, s.world.RunUntil(allVote, time.Minute), s.state())
			d.writeLarge("newer")
			d.takeOverOnStale(fateIntact)
			if c.returnsFirst {
				slices.Reverse(others)
			}
			for _, h := range others {
				d.returnAsSuccessor(h)
			}
			d.check()
			for _, h := range others {
				w, _ := s.masterCatalog().Worker(string(h.name))
				require.Equal(t, messages.WorkerState_LEFT, w.GetState(), h.name)
			}
		})
	}
}
