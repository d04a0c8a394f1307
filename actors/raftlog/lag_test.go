package raftlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestCommitTimes_MakeAnEntryDueAfterTheWindow(t *testing.T) {
	const window, step = time.Second, time.Millisecond
	var c commitTimes
	start := time.Unix(1e9, 0)
	at := func(index uint64) time.Time { return start.Add(time.Duration(index) * step) }
	assert.EqualValues(t, 100, c.due(start, window, 100), "what was committed before the start is due")
	for index := uint64(101); index <= 5000; index++ {
		c.record(at(index), window, index)
	}
	assert.InDelta(t, 4000, c.due(at(5000), window, 5000), float64(window/step/8))
	assert.EqualValues(t, 5000, c.due(at(6000), window, 5000))
	assert.LessOrEqual(t, len(c), 9)
}

func TestLog_ReportsAVoterThatStoresNothing(t *testing.T) {
	const hang = 3 * time.Second
	r := newRig(t, 1, 3, 3)
	leader := r.leader()
	late := r.others(leader)[0]
	r.world.Run(hang)
	assert.Empty(t, leader.askStandby().StalledVoters)

	late.node.HangDisk(hang)
	r.command() // one entry is enough
	r.world.Run(hang / 6)
	assert.Empty(t, leader.askStandby().StalledVoters, "a short delay")
	r.world.Run(hang / 2)
	assert.Equal(t, []uint64{late.id}, leader.askStandby().StalledVoters)
	r.world.Run(hang)
	assert.Empty(t, leader.askStandby().StalledVoters)
}
