package compaction_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/messages"
)

var fourTwo = model.SchemeOf(4, 2)

// onHosts returns the space of one host per letter: up, offline, in maintenance, decommissioned (x), draining, full or
// slow.
func onHosts(states string, copies uint32, rows ...*messages.VolumeRow) *compaction.Space {
	s := &compaction.Space{
		Rows: append(rows, volume(99, open, 0, 0)), Disks: map[string]*messages.DiskView{},
		Settings: &messages.Settings{CompactDeadShare: 0.3, MergeBelowBytes: 1000},
	}
	cluster := &messages.ClusterRow{ReplicationFactor: copies - 1, License: &messages.LicenseRow{Level: "enterprise"}}
	var nodes []string
	var workers []*messages.WorkerRow
	for i, state := range states {
		node, w := fmt.Sprint(i), &messages.WorkerRow{State: messages.WorkerState_HEALTHY, Draining: state == 'd'}
		disk := &messages.CapacityReport{TotalBytes: 1 << 30, FreeBytes: 1 << 30, WritableBytes: 1 << 30}
		switch state {
		case 'm':
			cluster.Maintenance = append(cluster.Maintenance, &messages.MaintenanceRow{Host: node})
		case 'x':
			w.State = messages.WorkerState_DECOMMISSIONED
		case 'f':
			disk.FreeBytes, disk.WritableBytes = 1<<20, 0
		}
		s.Disks[node] = &messages.DiskView{Reached: state != 'o' && state != 'x', Report: disk}
		if state == 's' {
			s.Disks[node].Slow = "its disk is slow"
		}
		nodes, workers = append(nodes, node), append(workers, w)
	}
	s.SetDisks(cluster, nodes, workers)
	return s
}

// spread returns a sealed volume on the first hosts.
func spread(id uint64, scheme model.Scheme, end uint64, live int64) *messages.VolumeRow {
	row := volume(id, sealed, end, live)
	row.Erasure, row.Members = uint32(scheme), nil
	for i := range max(3, scheme.Fragments()) {
		row.Members = append(row.Members,
			&messages.VolumeMember{Disk: fmt.Sprint(i), Verified: true, Fragment: uint32(i)})
	}
	return row
}

func TestRetirements_OfCodedVolumes(t *testing.T) {
	keep := &compaction.Target{Scheme: fourTwo, Reserved: true}
	grow, free := &compaction.Target{}, &compaction.Target{Reserved: true}
	for _, c := range []struct {
		name, hosts string
		copies      uint32
		end, live   int64
		damaged     int
		want        *compaction.Target
	}{
		{"mostly dead", "uuuuuu", 3, 1000, 100, 0, keep},
		{"mostly dead, on full disks", "ffffff", 3, 1000, 100, 0, keep},
		{"mostly dead, with a spare host", "ouuuuuu", 3, 1000, 100, 0, keep},
		{"mostly dead, during an outage", "ouuuuu", 3, 1000, 100, 0, nil},
		{"replicas free space on full disks", "offfff", 3, 1000, 100, 0, free},
		{"replicas would take more space", "offfff", 3, 1000, 500, 0, nil},
		{"a slow disk", "suuuuu", 2, 1000, 100, 0, nil},
		{"a slow disk among full ones, and replicas survive less", "sfffff", 2, 1000, 100, 0, keep},
		{"too few fragments", "ooouuuuuu", 3, 1000, 100, 0, nil},
		{"small", "uuuuuu", 3, 100, 100, 0, keep},
		{"small, during an outage", "offfff", 3, 100, 100, 0, nil},
		{"small, during a maintenance", "muuuuu", 3, 100, 100, 0, nil},
		{"a host is lost", "xuuuuu", 3, 1000, 1000, 0, grow},
		{"a host drains", "duuuuu", 3, 1000, 1000, 0, grow},
		{"a host is lost, without room", "xfffuu", 3, 1000, 1000, 0, nil},
		{"repair has a spare host", "xuuuuuu", 3, 1000, 1000, 0, nil},
		{"the tier promises more", "uuuuuu", 4, 1000, 1000, 0, grow},
		{"repair can restore it", "uuuuuu", 3, 1000, 1000, 2, nil},
		{"beyond repair", "uuuuuu", 3, 1000, 1000, 3, keep},
		{"beyond repair, after a loss", "uuuuuxu", 3, 1000, 1000, 2, keep},
	} {
		row := spread(1, fourTwo, uint64(c.end), c.live)
		for _, m := range row.Members[:c.damaged] {
			m.Damaged = true
		}
		s := onHosts(c.hosts, c.copies, row, spread(2, fourTwo, uint64(c.end), c.live))
		var have *compaction.Target
		if target, _ := s.TargetOf(row, fourTwo); len(s.Retirements(s.Movable())) > 0 {
			have = &target
			assert.False(t, compaction.NewStabilityRule(s).IsStable(row), c.name)
		}
		assert.Equal(t, c.want, have, c.name)
	}
	s := onHosts("uuuuuu", 3, spread(1, fourTwo, 100, 100), spread(2, model.Replicated, 100, 100))
	assert.Empty(t, s.Retirements(s.Movable()), "volumes of different schemes are merged")
}

func TestRetirements_CodedVolumesThatWaitDelayNoOthers(t *testing.T) {
	rows := []*messages.VolumeRow{spread(1, model.Replicated, 1000, 100)}
	for i := range uint64(compaction.MaxRetiring) {
		rows = append(rows, with(spread(2+i, fourTwo, 1000, 100), away))
	}
	s := onHosts("uuuuuu", 3, rows...)
	assert.Len(t, s.Retirements(s.Movable()), 1)
}

func TestRetirements_VolumesThatWaitForADiskWithoutRoomDelayNoOthers(t *testing.T) {
	rows := []*messages.VolumeRow{spread(1, model.Replicated, 1000, 100), spread(2, model.Replicated, 1000, 100)}
	rows[0].Members = rows[0].Members[:2] // it was written after the third disk had filled
	for i := range uint64(compaction.MaxRetiring) {
		rows = append(rows, with(spread(3+i, model.Replicated, 1000, 100), away))
	}
	s := onHosts("uuf", 3, rows...)
	if chosen := s.Retirements(s.Movable()); assert.Len(t, chosen, 1) {
		assert.EqualValues(t, 1, chosen[0].Volume)
	}
}

func TestAccepts_NoFallbackAndNoLossOfRedundancy(t *testing.T) {
	row := with(spread(1, fourTwo, 100, 100), away)
	s := onHosts("uuuuuf", 3, row)
	replicas := func(nodes ...string) *messages.BeginGrant { return &messages.BeginGrant{Members: nodes} }
	coded, plain := compaction.Target{Scheme: fourTwo, Reserved: true}, compaction.Target{}
	assert.False(t, s.Accepts(row, coded, fourTwo, replicas("0", "1", "2")))
	assert.True(t, s.Accepts(row, plain, model.Replicated, replicas("0", "1", "2")))
	assert.False(t, s.Accepts(row, plain, model.Replicated, replicas("0", "1")))
	assert.False(t, s.Accepts(row, plain, model.Replicated, replicas("0", "1", "5")), "it fills a disk")
}

func TestAccepts_ReplicasInPlaceOfFragmentsIfTheRuleWantsThem(t *testing.T) {
	row := with(spread(1, fourTwo, 100, 100), away)
	s, coded := onHosts("uuuuuf", 3, row), compaction.Target{Scheme: fourTwo, Reserved: true}
	assert.True(t, s.Accepts(row, coded, model.Replicated, &messages.BeginGrant{Members: []string{"0", "1", "2"}}))
	assert.False(t, s.Accepts(row, coded, model.Replicated, &messages.BeginGrant{Members: []string{"0", "1", "5"}}),
		"replicas take more space, so they must not use the reserve")
}

func TestConversions_NeedHostsAndRoom(t *testing.T) {
	for _, c := range []struct {
		hosts    string
		from, to model.Scheme
		marked   int64
		pinned   bool
		due      int
		blocker  string
	}{
		{"uuuuuu", 0, fourTwo, 10, true, 2, "[]"},
		{"ouuuuu", 0, fourTwo, 1000, false, 0, "needs 6 hosts, and 5"},
		{"suuuuu", 0, fourTwo, 1000, false, 0, "slow"},
		{"ooouuu", fourTwo, 0, 1000, false, 0, "offline"},
		{"oouuuu", fourTwo, 0, 1000, false, 2, "[]"},
		{"ffffff", 0, fourTwo, 1000, false, 1, "room"},
		{"ffffff", 0, fourTwo, 10, false, 0, "room"},
		{"ffffff", 0, fourTwo, 1000, true, 0, "room"},
		{"ffffff", fourTwo, 0, 1000, false, 0, "room"},
	} {
		mark := func(row *messages.VolumeRow) { row.ConvertBytes = map[uint32]int64{uint32(c.to): c.marked} }
		s := onHosts(c.hosts, 3, with(spread(1, c.from, 1000, 1000), mark), with(spread(2, c.from, 1000, 1000), mark))
		if c.pinned {
			s.Backups = []*messages.BackupPin{{Id: 5, Snapshot: 6}}
		}
		due, reserved := s.Conversions(func(uint64) bool { return false })
		assert.Len(t, due, c.due, c)
		assert.Equal(t, c.due == 1, reserved, c)
		report := s.ConversionReport()
		assert.Contains(t, fmt.Sprint(report.Blockers), c.blocker, c)

		s.Stable = compaction.NewStabilityRule(s)
		s.Stable.Count(s.Rows[0], 1)
		s.Rows[0] = spread(3, c.from, 1000, 0)
		assert.Equal(t, report, s.ConversionReport(), "a postponed volume counts, too")
		_, reserved = s.Conversions(func(uint64) bool { return false })
		assert.False(t, reserved, "compaction comes first on full disks")
	}
}
