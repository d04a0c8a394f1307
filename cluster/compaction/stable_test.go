package compaction_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/compaction"
	"tiercel/messages"
)

func TestStabilityRule_StableVolumesChangeNoDecisionAndNoReport(t *testing.T) {
	decide := func(s *compaction.Space) string {
		choices := compaction.Plan(s.Movable(), s.Settings, s.Pressure)
		return fmt.Sprint(choices, s.Needs([]string{"a"}), s.Report())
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
		s.Evictable, s.Backups, s.HighPressure = c.evictable, c.backups, map[string]bool{"a": s.Short("a")}
		s.Rows = append(s.Rows, &messages.VolumeRow{Id: 9, Tier: 3, State: open})
		want, all := decide(s), len(s.Rows)
		s.Stable = compaction.NewStabilityRule(s)
		s.Stable.UpdateDisks(s, []string{"a"})
		for _, row := range s.Rows {
			if s.Stable.IsStable(row) {
				s.Stable.Count(row, 1)
			}
		}
		s.Rows = slices.DeleteFunc(s.Rows, s.Stable.IsStable)
		assert.Len(t, s.Rows, all-c.atRest)
		assert.Equal(t, want, decide(s))
		s.Evictable = !s.Evictable
		assert.False(t, s.Stable.Fits(s))
	}
}

func TestSurplus_NeverHasADamagedVolume(t *testing.T) {
	s := spaceOf(500, 100)
	s.Rows[0].Members[0].Damaged = true
	assert.Empty(t, s.Surplus(nil))
}

func TestSurplus_SparesWhatAShortDiskMayNeedSoon(t *testing.T) {
	s := spaceOf(990, append(slices.Repeat([]int64{10}, 2*compaction.Candidates), 90, 90)...)
	roomy, little, pinned := s.Rows[:2*compaction.Candidates], s.Rows[len(s.Rows)-2], s.Rows[len(s.Rows)-1]
	s.Disks["b"] = spaceOf(100).Disks["a"]
	for _, row := range roomy {
		row.Members[0].Disk, row.CreatedAt = "b", 9
	}
	little.CreatedAt, s.Backups = 9, []*messages.BackupPin{{Id: 5, Snapshot: 6, ExpiresAtMs: 1000}}
	assert.Equal(t, roomy[compaction.Candidates:], s.Surplus(s.Movable()))
	s.Backups = dayLongBackup
	assert.Contains(t, s.Surplus(s.Movable()), pinned)
}
