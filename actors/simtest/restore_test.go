package simtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// putMany stores critical files and returns their paths.
func (p *probe) putMany(dir string, count int) (paths []string) {
	p.t.Helper()
	for n := range count {
		path := fmt.Sprintf("/models/%s/%d", dir, n)
		require.Nil(p.t, p.put(path, "value of "+path, nil).Error)
		paths = append(paths, path)
	}
	return paths
}

func (p *probe) requireThere(paths []string) {
	p.t.Helper()
	for _, path := range paths {
		require.Equal(p.t, "value of "+path, p.value(path))
	}
}

// other returns a living host that is none of these.
func (s *story) other(not ...*host) *host {
	for _, h := range s.currentHosts() {
		if !slices.Contains(not, h) {
			return h
		}
	}
	return nil
}

func TestStory_AVoterWhoseDiskWasRestoredVotesAgainUnderAnotherID(t *testing.T) {
	for number := range 6 {
		p := newProbeOf(t, Params{Seed: 820 + uint64(number), Nodes: 3, Still: true})
		p.host = p.story.master()
		paths := p.putMany("before", 10)
		p.story.world.Run(2 * time.Second)
		victim := p.story.hosts[number%3]
		old := victim.copyDisk()
		paths = append(paths, p.putMany("after", 20)...)
		victim.turnOff(false)
		if number < 3 {
			victim.restoreDisk(old)
		} else {
			require.NoError(t, victim.cutLog())
		}
		p.story.world.Run(2 * time.Second) // the others have a master
		id := victim.data.Dir.Identity().RaftID
		victim.turnOn()
		require.True(t, p.story.world.RunUntil(func() bool {
			return victim.votes() && victim.data.Dir.Identity().RaftID != id
		}, time.Minute),
			"%d: %s; voters %v", number, p.story.state(), p.story.master().conf())
		assert.NotContains(t, p.story.master().conf().Voters, id)
		p.host = p.story.master()
		p.requireThere(paths)
		p.wholeAgain("it is back with its volumes")

		// The node counts toward the quorum: the cluster survives the loss of another voter.
		p.story.other(victim, p.story.master()).turnOff(false)
		p.story.world.Run(2 * time.Second)
		p.host = p.story.master()
		require.Nil(t, p.put("/sessions/after", "after", nil).Error)
		p.requireThere(paths)
		require.Empty(t, p.story.bad)
	}
}

// Alone, it skips to a later term than the master's. The master has stopped sending it entries, and its heartbeats have
// a commit index beyond the restored log.
func TestStory_ARestoredVoterWhoseNetworkComesLateVotesAgain(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 826, Nodes: 3, Still: true})
	p.host = p.story.master()
	victim := p.story.other(p.host)
	old := victim.copyDisk()
	paths := p.putMany("before", 5)
	p.story.world.Run(time.Second)
	victim.turnOff(false)
	victim.restoreDisk(old)
	paths = append(paths, p.putMany("meanwhile", 300)...)
	id := victim.data.Dir.Identity().RaftID
	for _, h := range p.story.hosts {
		if h != victim {
			p.story.cutFor([][2]*host{{h, victim}, {victim, h}}, 5*time.Second)
		}
	}
	victim.turnOn()
	require.True(t, p.story.world.RunUntil(func() bool {
		return victim.votes() && victim.data.Dir.Identity().RaftID != id
	}, time.Minute), "%s", p.story.state())
	p.host = p.story.master()
	p.requireThere(paths)
}

// The others need it to elect a master, and the new one does not know yet who is there. So the node fetches what it
// lacks, and votes meanwhile. It still has to go as soon as the others are enough.
func TestStory_AMasterWhoseDiskWasRestoredVotesAgainUnderAnotherID(t *testing.T) {
	for number := range 12 {
		p := newProbeOf(t, Params{Seed: 1320 + uint64(number), Nodes: 3, Still: true})
		victim := p.story.master()
		p.host = victim
		paths := p.putMany("before", 10)
		p.story.world.Run(2 * time.Second)
		old := victim.copyDisk()
		paths = append(paths, p.putMany("after", 20)...)
		victim.turnOff(false)
		victim.restoreDisk(old)
		id := victim.data.Dir.Identity().RaftID
		p.story.world.Run(time.Duration(number%6) * 100 * time.Millisecond)
		victim.turnOn()
		require.True(t, p.story.world.RunUntil(func() bool {
			return victim.votes() && victim.data.Dir.Identity().RaftID != id
		}, time.Minute),
			"%d: %s; voters %v", number, p.story.state(), p.story.master().conf())
		p.host = p.story.master()
		p.requireThere(paths)
		p.wholeAgain("it is back with its volumes")
		require.Empty(t, p.story.bad)
	}
}

// Nobody but a leader can tell it when the others are enough, and it leads itself.
func TestStory_AVoterWhoseDiskWasRestoredAndThatLeadsPassesTheLeadOn(t *testing.T) {
	for number := range 6 {
		p := newProbeOf(t, Params{Seed: 1340 + uint64(number), Nodes: 3, Still: true})
		master := p.story.master()
		p.host = master
		paths := p.putMany("before", 10)
		p.story.world.Run(2 * time.Second)
		victim := p.story.other(master)
		third := p.story.other(master, victim)
		old := victim.copyDisk()
		paths = append(paths, p.putMany("after", 20)...)
		third.turnOff(false)
		victim.turnOff(false)
		victim.restoreDisk(old)
		id := victim.data.Dir.Identity().RaftID
		victim.turnOn()
		require.True(t, p.story.world.RunUntil(func() bool { return victim.ready && p.story.serving() }, time.Minute),
			"%d: %s", number, p.story.state())
		p.host = p.story.master()
		paths = append(paths, p.putMany("without-the-third", 5)...)
		p.story.world.Run(2 * time.Second)
		master.turnOff(false)
		third.turnOn()
		require.True(t, p.story.world.RunUntil(func() bool { return p.story.master() == victim && third.ready },
			time.Minute), "%d: only it has all: %s", number, p.story.state())
		require.Equal(t, id, victim.data.Dir.Identity().RaftID, "it could not be spared")
		p.host = victim
		kept := ask[*messages.PromoteWorkerReply](p, gatewayPath,
			&messages.PromoteWorker{Header: p.header(), Node: string(victim.name)})
		require.Nil(t, kept.Error) // no better candidate takes over leadership
		master.turnOn()
		require.True(t, p.story.world.RunUntil(func() bool {
			return victim.votes() && victim.data.Dir.Identity().RaftID != id
		}, time.Minute),
			"%d: %s; voters %v", number, p.story.state(), p.story.master().conf())
		p.host = p.story.master()
		p.requireThere(paths)
		p.wholeAgain("with three voters")
		require.Empty(t, p.story.bad)
	}
}

// The cluster has seen a later start of the node than its disk records. No other process has that identity, so the node
// rejoins immediately as a restored node, whether it was a voter or only held volumes.
func TestStory_ANodeThatWasStartedSinceTheSnapshotOfItsDiskComesBack(t *testing.T) {
	for number := range 6 {
		p := newProbeOf(t, Params{Seed: 1300 + uint64(number), Nodes: 4, Still: true})
		p.host = p.story.master()
		paths := p.putMany("before", 10)
		p.story.world.Run(2 * time.Second)
		victim := p.story.hosts[number%4]
		voted := victim.votes()
		old := victim.copyDisk()
		paths = append(paths, p.putMany("after", 10)...)
		for range 1 + number/2 {
			victim.turnOff(false)
			p.story.world.Run(time.Second)
			victim.turnOn()
			require.True(t, p.story.world.RunUntil(func() bool {
				return victim.ready && p.story.serving()
			}, time.Minute), "%s", p.story.state())
		}
		victim.turnOff(false)
		victim.restoreDisk(old)
		id := victim.data.Dir.Identity().RaftID
		victim.turnOn()
		require.True(t, p.story.world.RunUntil(func() bool {
			return victim.ready && victim.data.Dir.Identity().Incarnation > old.incarnation+uint64(1+number/2) &&
				(!voted || victim.data.Dir.Identity().RaftID != id)
		}, time.Minute), "%d: %s", number, p.story.state())
		require.True(t,
			p.story.world.RunUntil(func() bool {
				return !voted || !slices.Contains(p.story.master().conf().Voters, id)
			}, time.Minute), "%d: it votes under its old id", number)
		p.host = p.story.master()
		p.requireThere(paths)
		p.wholeAgain("it is back with its volumes")
		require.Empty(t, p.story.bad)
	}
}

// Neither can be spared: they keep their Raft ids until they have elected the one that knows everything.
func TestStory_TwoOfThreeVotersComeBackThoughBothWereStartedSinceTheirSnapshots(t *testing.T) {
	for number := range 6 {
		p := newProbeOf(t, Params{Seed: 1310 + uint64(number), Nodes: 3, Still: true})
		p.host = p.story.master()
		paths := p.putMany("before", 10)
		p.story.world.Run(time.Second)
		whole := p.story.hosts[number%3]
		old, ids := make(map[*host]diskState), make(map[*host]uint64)
		for _, h := range p.story.hosts {
			old[h], ids[h] = h.copyDisk(), h.data.Dir.Identity().RaftID
		}
		paths = append(paths, p.putMany("after", 10)...)
		others := slices.DeleteFunc(slices.Clone(p.story.hosts), func(h *host) bool { return h == whole })
		for range 2 {
			for _, h := range others {
				h.turnOff(false)
				p.story.world.Run(time.Second)
				h.turnOn()
				require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute), "%s", p.story.state())
			}
		}
		for _, h := range others {
			h.turnOff(false)
			h.restoreDisk(old[h])
		}
		for _, h := range others {
			h.turnOn()
		}
		require.True(t, p.story.world.RunUntil(func() bool {
			return p.story.serving() && !slices.ContainsFunc(others, func(h *host) bool {
				return !h.votes() || h.data.Dir.Identity().RaftID == ids[h]
			})
		}, 2*time.Minute), "%d: %s", number, p.story.state())
		p.host = p.story.master()
		p.requireThere(paths)
		p.wholeAgain("with three voters")
		require.Empty(t, p.story.bad)
	}
}
