package simtest

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/internal/data/recovery"
	"tiercel/store/vfs"
)

// One voter lags and one was restored, so both lack entries of the third, which is down. In half of the cases the
// lagging voter knows that these entries exist, and waits a while.
func TestStory_WhatAnOldMasterKnowsAloneIsKeptWhenItComesBack(t *testing.T) {
	for number := range 6 {
		p := newProbeOf(t, Params{Seed: 840 + uint64(number), Nodes: 3, Still: true})
		master := p.story.master()
		p.host = master
		before := p.putMany("before", 10)
		p.story.world.Run(time.Second)
		p.wholeAgain("the first files may be in a volume from before the other nodes joined")
		lagging := p.story.other(master)
		forgetful := p.story.other(master, lagging)
		lagging.turnOff(false)
		old := forgetful.copyDisk()
		p.story.world.Run(time.Second)
		after := p.putMany("after", 20)
		master.turnOff(false)
		waits := number%2 == 1
		if waits {
			p.story.world.Cut(lagging.name, forgetful.name) // it hears, and gives no vote
			lagging.turnOn()
			p.story.world.Run(3 * time.Second)
		}
		forgetful.turnOff(false)
		p.story.world.HealAll()
		forgetful.restoreDisk(old)
		id := master.data.Dir.Identity().RaftID
		master.staleRaftID = id
		p.story.watch = newWatched() // what only the master knows begins anew
		if !waits {
			lagging.turnOn()
		}
		forgetful.turnOn()
		began := p.story.world.Elapsed()
		require.True(t, p.story.world.RunUntil(func() bool { return forgetful.ready && lagging.ready }, time.Minute),
			"two of three elect a master: %s", p.story.state())
		require.Equal(t, waits, p.story.world.Elapsed()-began > 20*time.Second,
			"%d: the wait for the third took %v", number, p.story.world.Elapsed()-began)
		p.host = p.story.master()
		p.requireThere(before)
		written := p.putMany("since", 5+10*number)
		p.story.world.Run(3 * time.Second)

		master.turnOn()
		require.True(t, p.story.world.RunUntil(func() bool {
			return master.votes() && master.data.Dir.Identity().RaftID != id
		}, time.Minute),
			"%d: %s; voters %v", number, p.story.state(), p.story.master().conf())
		// then the forgetful one goes, if anybody knows that it has forgotten something
		p.story.world.Run(10 * time.Second)
		require.True(t, p.story.world.RunUntil(forgetful.votes, time.Minute), "%d: %s", number, p.story.state())
		p.host = p.story.master()
		p.requireThere(before)
		p.requireThere(written)
		p.requireKept(master.node.FS(), after)
		p.wholeAgain("with three nodes")
	}
}

// No leader compares its log with that of a node which it has removed. The files are on the restored voters and on the
// untouched worker, whose copies compaction must leave alone until the old voter is back.
func TestStory_AVoterThatWasReplacedWhileItWasDownReplaysWhatTheOthersHaveLost(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 846, Nodes: 4, Still: true})
	world, late := p.story.world, p.story.master()
	p.host = late
	paths := p.putMany("before", 10)
	world.Run(3 * time.Second)
	old := map[*host]diskState{}
	for _, h := range p.story.hosts {
		if h != late && h.votes() {
			old[h] = h.copyDisk()
		}
	}
	paths = append(paths, p.putMany("lost", 20)...)
	p.putMany("last", 5) // the entries after a change show that it was committed
	world.Run(time.Second)
	for _, h := range p.story.hosts {
		h.turnOff(false)
	}
	late.staleRaftID, p.story.watch = late.data.Dir.Identity().RaftID, newWatched()
	for _, h := range p.story.hosts {
		if state, restored := old[h]; restored {
			h.restoreDisk(state)
		}
		if h != late {
			h.turnOn()
		}
	}
	require.True(t, world.RunUntil(func() bool {
		m := p.story.master()
		return m != nil && m != late && m.ready && !slices.Contains(m.conf().Voters, late.staleRaftID)
	}, 5*time.Minute), "%s", p.story.state())
	world.Run(time.Minute)

	p.comeBackUnderAnotherID(late)
	world.Run(5 * time.Second)
	done, err := recovery.Redo(t.Context(), p.edgeOf(late), late.node.FS())
	require.NoError(t, err)
	require.Len(t, done, 1)
	p.host = p.story.master()
	p.requireThere(paths)
}

// The cluster is restarted after the snapshot, so the lost entries can have a later term than the restored voters' new
// ones. Raft then prefers the returning voter. Either log may have been truncated by then.
func TestStory_AVoterThatReturnsWithALaterTermYieldsToTheRestoredMajority(t *testing.T) {
	for number := range 6 {
		p := newProbeOf(t, Params{Seed: 7300 + uint64(number), Nodes: 3, Still: true})
		world, late := p.story.world, p.story.master()
		p.host = late
		before := p.putMany("before", 5)
		world.Run(3 * time.Second)
		old := map[*host]diskState{}
		for _, h := range p.story.hosts {
			if h != late {
				old[h] = h.copyDisk()
			}
		}
		lost := p.putMany("lost", 5+30*(number%2))
		for range 4 { // each restart skips up to a thousand terms
			for _, h := range p.story.hosts {
				h.turnOff(false)
			}
			for _, h := range p.story.hosts {
				h.turnOn()
			}
			require.True(t, world.RunUntil(p.story.serving, time.Minute), "%d: %s", number, p.story.state())
		}
		p.host = p.story.master()
		p.putMany("last", 5)
		world.Run(time.Second)
		lostTerm := p.host.catalog.Cluster().Term
		for _, h := range p.story.hosts {
			h.turnOff(false)
		}
		late.staleRaftID, p.story.watch = late.data.Dir.Identity().RaftID, newWatched()
		for _, h := range p.story.hosts {
			if state, restored := old[h]; restored {
				h.restoreDisk(state)
				h.turnOn()
			}
		}
		require.True(t, world.RunUntil(func() bool {
			m := p.story.master()
			return m != nil && m != late && m.ready
		}, time.Minute), "%d: %s", number, p.story.state())
		p.host = p.story.master()
		require.Less(t, p.host.catalog.Cluster().Term, lostTerm)
		since := p.putMany("since", 5+30*(number%3))

		late.turnOn()
		require.True(t, world.RunUntil(func() bool {
			return p.story.serving() && late.votes() && late.data.Dir.Identity().RaftID != late.staleRaftID
		}, 2*time.Minute), "%d: %s", number, p.story.state())
		p.host = p.story.master()
		p.requireThere(before)
		p.requireThere(since)
		p.requireKept(late.node.FS(), lost)
	}
}

// requireKept wants files in the tars that a disk has.
func (p *probe) requireKept(fs *vfs.MemFS, paths []string) {
	p.t.Helper()
	found := make(map[string]string)
	for _, name := range fs.Names() {
		if !strings.HasPrefix(name, "quarantine/replaced-") || !strings.HasSuffix(name, ".tar") {
			continue
		}
		data, err := vfs.ReadFile(fs, name, 1<<30)
		require.NoError(p.t, err)
		in := tar.NewReader(bytes.NewReader(data))
		for head, err := in.Next(); err != io.EOF; head, err = in.Next() {
			require.NoError(p.t, err)
			content, err := io.ReadAll(in)
			require.NoError(p.t, err)
			found["/"+head.Name], _ = p.story.values.find(crcOf(content), uint64(len(content)))
		}
	}
	for _, path := range paths {
		require.Equal(p.t, "value of "+path, found[path], "it was acknowledged; kept are %v", found)
	}
}

// The logs end at different places, and nobody knows what they once had. Together they elect the one
// that knows most; should that one come late, what only it knows is kept.
func TestStory_AllDisksRestoredFromDifferentMomentsMakeAClusterAgain(t *testing.T) {
	for number := range 6 {
		late := number%2 == 1
		p := newProbeOf(t, Params{Seed: 860 + uint64(number), Nodes: 3, Still: true})
		p.host = p.story.master()
		var paths [][]string
		old := make(map[*host]diskState)
		order := append(slices.Clone(p.story.hosts[number%3:]), p.story.hosts[:number%3]...)
		for i, h := range order {
			paths = append(paths, p.putMany(fmt.Sprintf("part-%d", i), 10))
			p.story.world.Run(time.Second)
			old[h] = h.copyDisk()
		}
		p.putMany("never-saved", 10)
		for _, h := range order {
			h.turnOff(false)
			h.restoreDisk(old[h])
		}
		p.story.watch = newWatched()
		newest := order[2]
		for _, h := range order {
			if h != newest || !late {
				h.turnOn()
			}
		}
		if late {
			newest.staleRaftID = newest.data.Dir.Identity().RaftID
			require.True(t, p.story.world.RunUntil(func() bool {
				return order[0].ready && order[1].ready
			}, time.Minute), "%s", p.story.state())
			p.story.world.Run(time.Second)
			newest.turnOn()
		}
		require.True(t, p.story.world.RunUntil(func() bool {
			return p.story.serving() && order[0].votes() && order[1].votes() && newest.votes() &&
				newest.data.Dir.Identity().RaftID != newest.staleRaftID
		}, 2*time.Minute), "%d: %s", number, p.story.state())
		p.host = p.story.master()
		p.requireThere(paths[0])
		p.requireThere(paths[1])
		if late {
			p.requireKept(newest.node.FS(), paths[2])
		} else {
			p.requireThere(paths[2])
		}
		require.Nil(t, p.put("/models/after", "after", nil).Error)
		p.wholeAgain("after all were restored")
	}
}

// The terms since then are forgotten, too, but not by nodes that do not vote: they obey no master of an earlier one.
func TestStory_AClusterServesAgainThoughAllVotersHaveForgottenItsNewestTerm(t *testing.T) {
	for number := range 8 {
		p := newProbeOf(t, Params{Seed: 1400 + uint64(number), Nodes: 4, Still: true, NoFailover: number%2 == 0})
		p.host = p.story.master()
		paths := p.putMany("before", 5)
		p.story.world.Run(time.Second)
		old := make(map[*host]diskState)
		for _, h := range p.story.holders() {
			old[h] = h.copyDisk()
		}
		for _, h := range p.story.hosts { // the next term is one of the next thousand
			h.turnOff(false)
		}
		p.story.world.Run(time.Second)
		for _, h := range p.story.hosts {
			h.turnOn()
		}
		require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute), "%d: %s", number, p.story.state())
		p.story.world.Run(time.Second) // workers have obeyed the master
		for _, h := range p.story.hosts {
			if _, voter := old[h]; voter || number%4 < 2 {
				h.turnOff(false)
			}
		}
		for _, h := range p.story.hosts {
			if disk, voter := old[h]; voter {
				h.restoreDisk(disk)
			}
		}
		p.story.watch = newWatched()
		p.story.world.Run(time.Second)
		for _, h := range p.story.hosts {
			if h.gone {
				h.turnOn()
			}
		}
		require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute),
			"%d: workers do not hear the master: %s", number, p.story.state())
		p.story.world.Run(logRecoveryTime) // each restored voter restarts for its new Raft id, also the master
		require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute), "%d: %s", number, p.story.state())
		p.host = p.story.master()
		p.requireThere(paths)
		require.Nil(t, p.put("/models/since", "since", nil).Error)
	}
}
