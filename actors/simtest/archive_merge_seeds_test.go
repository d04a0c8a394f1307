package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/archive"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
)

// untilMerge writes until a merge is due. The segment that makes it due has just been committed.
func (p *trickling) untilMerge() (run []archive.Item) {
	var seen uint64
	due := func() bool {
		if m := p.story.master(); m != nil && m.catalog.Applied() != seen {
			seen = m.catalog.Applied()
			run = archive.Plan(archive.Input{Generation: 1, Items: p.items()}).Merge
		}
		return run != nil && run[len(run)-1].To >= p.newest
	}
	for n := 0; ; n++ {
		require.Less(p.t, n, 10*rareCheckpointAfter, "no merge is due")
		p.write()
		if p.story.world.RunUntil(due, 300*time.Millisecond) {
			return run
		}
	}
}

// requireRecoverable cuts the power of all nodes, and checks that their volumes have the journal up to a log index.
func (p *trickling) requireRecoverable(index uint64) {
	for _, h := range p.story.hosts {
		h.turnOff(true)
	}
	opt := p.story.recoverOptions(p.story.hosts[0], false)
	opt.DiscardLog = true
	report, err := recovery.Recover(opt)
	require.NoError(p.t, err)
	require.GreaterOrEqual(p.t, report.JournalTo, index, "the journal has a gap: %v", report.Notes)
	for _, h := range p.story.hosts {
		h.turnOn()
	}
}

// TestMergeSeeds interrupts merges of the journal at random moments, while compaction removes the replaced segments.
func TestMergeSeeds(t *testing.T) {
	playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		p := newTrickling(t, observed(Params{
			Seed: seed, Nodes: 3 + int(seed%2), StoredIndex: usesStoredIndex(seed), Knobs: seedKnobs(),
		}))
		s, random := p.story, p.story.world.Rand()
		for range 8 {
			run, master := p.untilMerge(), s.master()
			s.world.Run(s.duration(0, time.Millisecond<<random.IntN(10))) // up to the deletes of the next round
			switch other := s.hosts[random.IntN(len(s.hosts))]; random.IntN(4) {
			case 0:
				master.node.Fail(messages.ArchivePath)
			case 1:
				master.turnOff(true)
				master.turnOn()
			case 2:
				other.turnOff(true)
				other.turnOn()
			default:
				p.requireRecoverable(run[len(run)-1].To)
			}
			require.True(t, s.world.RunUntil(s.serving, time.Minute), "%s", s.state())
		}
		p.journaled()
		s.world.Run(10 * time.Second)
		require.Empty(t, s.bad)
		s.loseTheLog(t, true)
		p.requireRecovered()
		return s.fired
	})
}
