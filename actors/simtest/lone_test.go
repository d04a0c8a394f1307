package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The standby has confirmed every critical write: what the master's disk has forgotten is there.
func TestStory_ALoneVoterWhoseDiskWasRestoredLearnsFromItsStandbyBeforeItLeads(t *testing.T) {
	for number := range 6 {
		p := newProbeOf(t, Params{Seed: 900 + uint64(number), Nodes: 2, Still: true})
		master, standby := p.story.master(), p.story.standby()
		require.NotNil(t, standby)
		p.host = master
		p.story.world.Run(3 * time.Second) // volumes of the time when the master was alone are sealed
		paths := p.putMany("before", 10)
		p.story.world.Run(time.Second)
		old := master.copyDisk()
		paths = append(paths, p.putMany("after", []int{1, 20, 100}[number%3])...)
		master.turnOff(false)
		master.restoreDisk(old)
		if number >= 3 { // both were off
			standby.turnOff(true)
			standby.turnOn()
		}
		master.turnOn()
		p.waitReady()
		p.requireThere(paths)
		require.Nil(t, p.put("/models/since", "since", nil).Error)
		p.wholeAgain("with its standby")
		require.Empty(t, master.data.Dir.Identity().RestoredDisk, "nobody but the only voter ever needed its votes")
		require.Empty(t, p.story.bad)
	}
}

func TestStory_ClientsNoticeNothingWhenTheMastersLogIsRestoredBesideAStandby(t *testing.T) {
	restored, err := FaultsNamed([]string{"log restored"}, 2)
	require.NoError(t, err)
	fired := 0
	for seed := range uint64(12) {
		out := Run(Params{
			Seed: 2100 + seed, Nodes: 2, Log: replayLog(), Trace: replayTrace(), Clients: 4, Operations: 40,
			Horizon: 12 * time.Second, Faults: restored, FaultCount: 4,
		})
		require.Empty(t, out.Violations, "seed %d", seed)
		fired += out.Fired["log rolled back"]
	}
	require.Positive(t, fired)
}

func TestStory_AStandbyThatComesBackTooLateKeepsWhatItsMasterHasForgotten(t *testing.T) {
	for number := range 3 {
		p := newProbeOf(t, Params{Seed: 930 + uint64(number), Nodes: 2, Still: true})
		master, standby := p.story.master(), p.story.standby()
		p.host = master
		p.story.world.Run(3 * time.Second) // volumes of the time when the master was alone are sealed
		before := p.putMany("before", 10)
		p.story.world.Run(time.Second)
		old := master.copyDisk()
		after := p.putMany("after", 20)
		standby.turnOff(false)
		master.turnOff(false)
		master.restoreDisk(old)
		id := standby.data.Dir.Identity().RaftID
		standby.staleRaftID = id
		p.story.watch = newWatched() // what only the standby knows begins anew
		master.turnOn()
		p.story.world.Run(3 * time.Second)
		require.False(t, master.ready, "it waits for its standby")
		p.waitReady()
		p.requireThere(before)

		standby.turnOn()
		require.True(t, p.story.world.RunUntil(func() bool {
			return p.story.serving() && p.story.standby() == standby && standby.data.Dir.Identity().RaftID != id
		}, 2*time.Minute), "%d: %s", number, p.story.state())
		p.requireThere(before)
		p.requireKept(standby.node.FS(), after)
		require.Nil(t, p.put("/models/since", "since", nil).Error)
		p.wholeAgain("with its standby")
	}
}
