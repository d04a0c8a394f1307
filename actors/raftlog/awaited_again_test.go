package raftlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// The leader ends while a lagging voter installs its snapshot; the third voter has an older disk.
func TestLog_ASnapshotThatIsBeingInstalledIsNotGivenUp(t *testing.T) {
	for seed := range uint64(4) {
		r := newRig(t, seed, 3, 3)
		r.proposeMany(10)
		lagging := r.others(r.leader())[1]
		others := r.others(lagging)
		old := map[*member]func(){}
		for _, m := range others {
			disk := m.copyDisk()
			old[m] = func() { m.restoreDisk(disk) }
		}
		r.world.Isolate(lagging.node.ID())
		r.world.Run(retainFor.Default)
		for range 2 { // the second snapshot truncates the log
			r.commands(20)
			r.world.Run(time.Second)
			for _, m := range others {
				m.takeSnapshot()
			}
		}
		r.command()
		knows := r.leader()
		forgetful := others[0]
		if forgetful == knows {
			forgetful = others[1]
		}
		lagging.unheard = 1
		r.world.HealAll()
		r.until("no snapshot is installed", func() bool { return lagging.unheard == 0 })
		knows = r.leader()
		if knows == forgetful {
			forgetful = others[0]
			if forgetful == knows {
				forgetful = others[1]
			}
		}
		sent := knows.snapshots[len(knows.snapshots)-1].clone()
		install := func() { // the catalog is done with it
			lagging.snapshots, lagging.now, lagging.behind = append(lagging.snapshots, sent), sent.clone(), true
			lagging.writeSnapshot(lagging.node.Runtime().FS())
			host := lagging.node.Runtime().(runtime.Host)
			host.System().Root.RequestWithCustomSender(host.Local(messages.LogPath),
				&messages.SnapshotInstalled{Index: sent.applied}, host.Local(messages.CatalogPath))
		}
		if seed%2 == 1 { // a new term began meanwhile, so Raft refuses it; and the leader ends before it sends it again
			lagging.say(knows.id, func(*messages.RaftMessages) {})
			r.world.Run(rigTick)
			knows.node.Crash(false)
			install()
			r.world.Run(rigTick)
		}
		knows.node.Crash(false)
		old[forgetful]()
		clear(r.meant)
		led := r.world.RunUntil(func() bool {
			if !lagging.node.Up() {
				lagging.node.Restart()
			}
			return forgetful.leads() || lagging.leads()
		}, 60*time.Second)
		t.Logf("seed %d: led before the installation ended: %v; snapshot %d", seed, led, sent.applied)

		if seed%2 == 0 {
			install()
		}
		r.world.Run(time.Second)
		var last uint64
		for range 30 {
			last = r.command()
		}
		r.until("it does not follow", func() bool { return lagging.applied(last) && forgetful.applied(last) })
		require.Equal(t, forgetful.now.applied, lagging.now.applied)
		assert.Equal(t, forgetful.now.proposals, lagging.now.proposals,
			"seed %d: two catalogs at the same index differ", seed)
	}
}

// The node that has the entry starts, greets the others and ends again, every ten seconds: its disk takes no writes.
func TestLog_ANodeThatStartsAgainAndAgainDoesNotProlongTheWaitForEver(t *testing.T) {
	for seed := range uint64(3) {
		r := newRig(t, seed, 3, 3)
		r.proposeMany(10)
		knows := r.leader()
		forgetful, lagging := r.others(knows)[0], r.others(knows)[1]
		old := forgetful.copyDisk()
		r.world.Isolate(lagging.node.ID())
		for range 10 {
			n := knows.propose()
			r.until("it is not committed", func() bool { return knows.applied(n) && forgetful.applied(n) })
		}
		r.world.Run(time.Second)
		last, term := knows.now.applied, lagging.term()+1
		knows.node.Crash(false)
		forgetful.restoreDisk(old)
		r.world.Run(10 * rigTick)
		r.world.HealAll()
		clear(r.meant)
		notified := []*member{lagging} // the other one started later
		for i := range 30 {
			for _, m := range notified {
				m.say(knows.id, func(m *messages.RaftMessages) {
					m.Messages, m.Committed, m.CommittedTerm, m.Last, m.LastTerm = nil, last, term, last, term
				})
			}
			notified = []*member{lagging, forgetful}
			if r.world.RunUntil(func() bool { return forgetful.leads() || lagging.leads() }, 10*time.Second) {
				t.Logf("seed %d: a master after %d greetings", seed, i+1)
				break
			}
			require.Less(t, i, 29, "seed %d: no master for five minutes", seed)
		}
	}
}
