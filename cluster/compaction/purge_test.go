package compaction_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/compaction"
	"tiercel/messages"
)

func TestPurge_CompactsOlderVolumesWithAnyDeadRecord(t *testing.T) {
	const end, full = 1 << 30, 1<<30 - 32 // all but the header
	clean, dirty, newer := volume(1, sealed, end, full), volume(2, sealed, end, full-1), volume(3, sealed, end, full-1)
	dirty.LiveRecords, newer.CreatedAt = 1e6, 11
	s := &compaction.Space{Rows: []*messages.VolumeRow{dirty, clean, newer, volume(4, open, 0, 0)}}
	s.Settings = &messages.Settings{Version: 10}
	before := compaction.NewStabilityRule(s)
	assert.Empty(t, compaction.Plan(s.Rows, s.Settings, s.Pressure))
	assert.Nil(t, s.Report().UnpurgedVolumes)

	s.Settings.Purge = true
	assert.False(t, before.Fits(s))
	if choices := compaction.Plan(s.Rows, s.Settings, s.Pressure); assert.Len(t, choices, 1) {
		assert.Equal(t, dirty.Id, choices[0].Volume)
	}
	s.Stable, s.Rows = compaction.NewStabilityRule(s), s.Rows[1:]
	assert.False(t, s.Stable.IsStable(dirty))
	s.Stable.Count(dirty, 1)
	assert.EqualValues(t, 2, s.Report().GetUnpurgedVolumes(), "the postponed volume and the open one")
}
