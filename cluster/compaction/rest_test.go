package compaction_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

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
