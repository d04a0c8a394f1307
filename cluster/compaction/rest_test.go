package compaction_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/compaction"
	"tiercel/messages"
)

func TestRest_VolumesAtRestChangeNoDecisionAndNoReport(t *testing.T) {
	decide := func(s *compaction.Space) string {
		return fmt.Sprint(compaction.Plan(s.Movable(), s.Settings, s.Pressure), s.Needs([]string{"a"}), s.Report())
	}
	for _, c := range []struct {
		usedMiB   uint64
		evictable bool
		backups   []*messages.BackupPin
		atRest    int
	}{
		{usedMiB: 500, atRest: 2},
		{usedMiB: 500, evictable: true, atRest: 2},
		{usedMiB: 500, backups: []*messages.BackupPin{{Id: 9, Snapshot: 5, ExpiresAtMs: 1 << 30}}, atRest: 2},
		{usedMiB: 500, backups: []*messages.BackupPin{{Id: 9, Snapshot: 5}}, atRest: 2},
		{usedMiB: 990, atRest: 1},
	} {
		s := spaceOf(c.usedMiB, 100, 80, 50, 0)
		s.Evictable, s.Backups, s.Squeezed = c.evictable, c.backups, map[string]bool{"a": s.Short("a")}
		s.Rows = append(s.Rows, &messages.VolumeRow{Id: 9, Tier: 3, State: open})
		want, all := decide(s), len(s.Rows)
		s.Rest = compaction.NewRest(s)
		s.Rest.Learn(s, []string{"a"})
		for _, row := range s.Rows {
			if s.Rest.AtRest(row) {
				s.Rest.Count(row, 1)
			}
		}
		s.Rows = slices.DeleteFunc(s.Rows, s.Rest.AtRest)
		assert.Len(t, s.Rows, all-c.atRest)
		assert.Equal(t, want, decide(s))
		s.Evictable = !s.Evictable
		assert.False(t, s.Rest.Fits(s))
	}
}

func TestSurplus_StillCountsAsSpaceThatWillBeFreed(t *testing.T) {
	s := spaceOf(990, slices.Repeat([]int64{60, 10}, compaction.Candidates)...)
	for _, row := range s.Rows {
		row.SealedEnd, row.LiveBytes = row.SealedEnd>>10, row.LiveBytes>>10
	}
	nodes := []string{"a"}
	decide := func() string {
		return fmt.Sprint(compaction.Plan(s.Movable(), s.Settings, s.Pressure), s.Needs(nodes), s.Report())
	}
	s.Rows = append(s.Rows, &messages.VolumeRow{Id: 9999, Tier: 3, State: open})
	want, surplus := decide(), compaction.Surplus(s.Rows)
	require.Len(t, surplus, compaction.Candidates)
	require.Len(t, s.Needs(nodes), 1)
	s.Rest = compaction.NewRest(s)
	for _, row := range surplus {
		s.Rest.Count(row, 1)
	}
	s.Rows = slices.DeleteFunc(s.Rows, func(row *messages.VolumeRow) bool { return slices.Contains(surplus, row) })
	assert.Equal(t, want, decide())
}
