package compaction_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/compaction"
	"tiercel/messages"
)

const (
	open     = messages.VolumeState_OPEN
	sealed   = messages.VolumeState_SEALED
	retiring = messages.VolumeState_RETIRING
)

// volume is a row of tier 1 with one verified copy.
func volume(id uint64, state messages.VolumeState, end uint64, live int64) *messages.VolumeRow {
	return &messages.VolumeRow{
		Id: id, Tier: 1, State: state, Generation: 1, SealedEnd: end, LiveBytes: live,
		Members: []*messages.VolumeMember{{Disk: "n-1", Verified: true}},
	}
}

// bad has one copy per letter: damaged, verified, not known to be whole, or begun by a job.
func bad(id uint64, live int64, copies string) *messages.VolumeRow {
	row := volume(id, sealed, 1000, live)
	row.Members = nil
	for _, c := range copies {
		m := &messages.VolumeMember{Disk: "n", Damaged: c == '!', Verified: c == 'v'}
		if c == 'j' {
			m.Job = 7
		}
		row.Members = append(row.Members, m)
	}
	return row
}

func away(row *messages.VolumeRow) { row.State = retiring }

func with(row *messages.VolumeRow, change func(*messages.VolumeRow)) *messages.VolumeRow {
	change(row)
	return row
}

func TestPlan_ChoosesWhatIsWorthIt(t *testing.T) {
	merging := &messages.Settings{CompactDeadShare: 0.5, MergeBelowBytes: 100}
	for name, c := range map[string]struct {
		rows     []*messages.VolumeRow
		settings *messages.Settings
		want     []uint64
	}{
		"an open volume is left alone": {rows: []*messages.VolumeRow{volume(1, open, 0, 0)}},
		"no live data": {rows: []*messages.VolumeRow{
			volume(1, sealed, 1000, 0), volume(2, sealed, 0, 0),
		}, want: []uint64{1, 2}},
		"no live data, with no copy at all": {rows: []*messages.VolumeRow{
			with(volume(1, sealed, 1000, 0), func(v *messages.VolumeRow) {
				v.Members = nil
				v.Lost = []*messages.LostRange{{To: 9}}
			})}, want: []uint64{1}},
		"by default a third must be dead, the deadest goes first": {rows: []*messages.VolumeRow{
			volume(1, open, 0, 5), volume(2, sealed, 1000, 701), volume(3, sealed, 1000, 699),
			volume(4, sealed, 1000, 10)}, want: []uint64{4, 3}},
		"exactly the share": {rows: []*messages.VolumeRow{volume(1, open, 0, 5), volume(2, sealed, 1000, 500)},
			settings: merging, want: []uint64{2}},
		"less than the share": {rows: []*messages.VolumeRow{volume(1, open, 0, 5), volume(2, sealed, 1000, 501)},
			settings: merging},
		"never, by the settings": {rows: []*messages.VolumeRow{volume(1, open, 0, 5), volume(2, sealed, 1000, 1)},
			settings: &messages.Settings{}},
		"what is retiring already is not chosen": {rows: []*messages.VolumeRow{
			volume(1, open, 0, 5), volume(2, retiring, 1000, 1), volume(3, retiring, 10, 0),
		}},
		"a few at a time": {rows: []*messages.VolumeRow{volume(1, open, 0, 5), volume(2, retiring, 10, 1),
			volume(3, retiring, 10, 1),
			volume(4, sealed, 100, 3), volume(5, sealed, 100, 2), volume(6, sealed, 100, 1)}, want: []uint64{6, 5}},
		"not too many bytes": {rows: []*messages.VolumeRow{
			volume(1, open, 0, 5), volume(2, sealed, 20<<30, 3<<30), volume(3, sealed, 20<<30, 2<<30),
		}, want: []uint64{3}},
		"a large one alone": {rows: []*messages.VolumeRow{volume(1, open, 0, 5), volume(2, sealed, 20<<30, 9<<30)},
			want: []uint64{2}},
		"no verified copy": {rows: []*messages.VolumeRow{volume(1, open, 0, 5),
			with(volume(2, sealed, 1000, 1), func(v *messages.VolumeRow) { v.Members[0].Verified = false })},
		},
		"each copy is damaged": {rows: []*messages.VolumeRow{volume(1, open, 0, 5), bad(2, 999, "!!")},
			want: []uint64{2}},
		"also with a copy that a job has begun": {rows: []*messages.VolumeRow{volume(1, open, 0, 5), bad(2, 999, "!j")},
			want: []uint64{2}},
		"one is good": {rows: []*messages.VolumeRow{
			volume(1, open, 0, 5), bad(2, 999, "!v"),
		}},
		"one may be, when its worker is back": {rows: []*messages.VolumeRow{
			volume(1, open, 0, 5), bad(2, 999, "!?"),
		}},
		"damaged, and nowhere to go": {rows: []*messages.VolumeRow{bad(2, 999, "!")}},
		"a damaged one is not merged": {rows: []*messages.VolumeRow{volume(1, open, 0, 5), volume(3, retiring, 9, 9),
			volume(4, retiring, 9, 9),
			with(bad(2, 40, "!"), func(v *messages.VolumeRow) { v.SealedEnd = 50 }), volume(5, sealed, 50, 45),
			volume(6, sealed, 50, 45)}, settings: merging, want: []uint64{2, 5, 6}},
		"what cannot be read keeps nobody else": {rows: []*messages.VolumeRow{volume(1, open, 0, 5),
			with(bad(2, 9, "!"), away), with(bad(3, 9, "!"), away),
			with(bad(4, 9, "!"), away), with(bad(5, 9, "!"), away), volume(6, sealed, 1000, 10)}, want: []uint64{6}},
		"a lost range": {rows: []*messages.VolumeRow{volume(1, open, 0, 5),
			with(volume(2, sealed, 1000, 1), func(v *messages.VolumeRow) {
				v.Lost = []*messages.LostRange{{From: 1, To: 2}}
			})}},
		"nowhere to go": {rows: []*messages.VolumeRow{
			with(volume(1, open, 0, 5), func(v *messages.VolumeRow) { v.Tier = 2 }), volume(2, sealed, 1000, 1),
		}},
		"two small ones are merged": {rows: []*messages.VolumeRow{
			volume(1, open, 0, 5), volume(2, sealed, 99, 90), volume(3, sealed, 50, 45), volume(4, sealed, 100, 99),
		},
			settings: merging, want: []uint64{3, 2}},
		"one small one stays": {rows: []*messages.VolumeRow{volume(1, open, 0, 5), volume(2, sealed, 99, 90)},
			settings: merging},
		"small ones of two tiers stay": {rows: []*messages.VolumeRow{volume(1, open, 0, 5), volume(2, sealed, 99, 90),
			with(volume(3, sealed, 99, 90), func(v *messages.VolumeRow) { v.Tier = 2 }),
			with(volume(4, open, 0, 5), func(v *messages.VolumeRow) { v.Tier = 2 })}, settings: merging},
		"nothing is merged by default": {rows: []*messages.VolumeRow{
			volume(1, open, 0, 5), volume(2, sealed, 99, 90), volume(3, sealed, 50, 45),
		}},
	} {
		t.Run(name, func(t *testing.T) {
			choices := (&compaction.Space{Settings: c.settings}).Retirements(c.rows)
			var got []uint64
			for _, chosen := range choices {
				got = append(got, chosen.Volume)
				assert.NotEmpty(t, chosen.Cause)
			}
			assert.Equal(t, c.want, got)
		})
	}
}

func TestPlan_RetiresABoundedNumberOfDamagedVolumesInOneRound(t *testing.T) {
	rows := []*messages.VolumeRow{volume(1, open, 0, 5), with(bad(2, 9, "!"), away)}
	for id := range uint64(2 * compaction.MaxSalvagePerRound) {
		rows = append(rows, bad(id+10, 9, "!"))
	}
	assert.Len(t, (&compaction.Space{}).Retirements(rows), compaction.MaxSalvagePerRound)
}

func TestPlan_GivesUpABoundedNumberOfEmptyVolumes(t *testing.T) {
	var rows []*messages.VolumeRow
	for id := range uint64(3 * compaction.MaxDead) {
		rows = append(rows, volume(id+1, sealed, 10, 0))
	}
	choices := compaction.Plan(rows, nil, roomy)
	assert.Len(t, choices, compaction.MaxDead)
}

func roomy(*messages.VolumeRow) compaction.Pressure { return compaction.NoPressure }

func full(*messages.VolumeRow) compaction.Pressure { return compaction.HighPressure }

func TestPlan_OnAFullDiskLittleThatIsDeadIsWorthIt(t *testing.T) {
	rows := []*messages.VolumeRow{volume(1, open, 0, 5), volume(2, sealed, 1000, 940), volume(3, sealed, 1000, 960)}
	choices := compaction.Plan(rows, nil, roomy)
	assert.Empty(t, choices)
	choices = compaction.Plan(rows, nil, full)
	if assert.Len(t, choices, 1) {
		assert.EqualValues(t, 2, choices[0].Volume)
	}
	choices = compaction.Plan(rows, &messages.Settings{}, full)
	assert.Empty(t, choices, "what an operator has switched off stays off")
}

func TestPlan_AMoveMustFreeMoreThanItsCommandCosts(t *testing.T) {
	for _, c := range []struct {
		what           string
		live, records  int64
		whenRoomy, due bool
	}{
		{"large files", 500 * mib, 500, true, true},
		{"files of 4 KiB", 700 * mib, 175_000, true, true},
		{"tiny files between the parts of an old archive", 300 * mib, 3_000_000, false, true},
		{"a few tiny files in an old archive", 30 * mib, 300_000, true, true},
		{"tiny files and no dead space", 1024 * mib, 10_000_000, false, false},
	} {
		row := volume(2, sealed, 1024*mib, c.live)
		row.LiveRecords = c.records
		rows := []*messages.VolumeRow{volume(1, open, 0, 5), row}
		choices := compaction.Plan(rows, nil, roomy)
		assert.Equal(t, c.whenRoomy, len(choices) == 1, c.what)
		assert.Equal(t, !c.whenRoomy, compaction.NewStabilityRule(&compaction.Space{}).IsStable(row), c.what)
		nearlyFull := &compaction.Space{
			Settings: &messages.Settings{CompactDeadShare: 0.3, FullUsedShare: 0.9},
			Disks: map[string]*messages.DiskView{
				"n-1": {Report: &messages.CapacityReport{TotalBytes: 100 << 30, FreeBytes: 5 << 30}},
			},
		}
		choices = compaction.Plan(rows, nil, nearlyFull.Pressure)
		assert.Equal(t, c.due, len(choices) == 1, "%s: it is compacted before files are evicted", c.what)
		row.State = open
		assert.Equal(t, c.whenRoomy, compaction.SealToReclaim(row, 1024*mib, 1<<40, nil, compaction.NoPressure), c.what)
	}
}

func TestSealToReclaim_WhatIsWorthCompacting(t *testing.T) {
	const disk = 1 << 40
	usual, never := &messages.Settings{CompactDeadShare: 0.3}, &messages.Settings{}
	for _, c := range []struct {
		what      string
		state     messages.VolumeState
		end, live int64
		settings  *messages.Settings
		pressure  compaction.Pressure
		want      bool
	}{
		{"a third of it is dead", open, 30 * mib, 20 * mib, usual, compaction.NoPressure, true},
		{"a tenth of it is dead", open, 100 * mib, 90 * mib, usual, compaction.NoPressure, false},
		{"a tenth is dead, and nothing else helps", open, 100 * mib, 90 * mib, usual, compaction.HighPressure, true},
		{"it is too little for a disk of this size", open, 3 * mib, 0, usual, compaction.NoPressure, false},
		{"it is little, but all dead, and nothing else helps", open, 3 * mib, 0, usual, compaction.HighPressure, true},
		{"it would be sealed too often", open, 10 * mib, 0, usual, compaction.LowPressure, false},
		{"it has only its header", open, 64, 0, usual, compaction.HighPressure, false},
		{"compaction is off", open, 100 * mib, 1, never, compaction.HighPressure, false},
		{"compaction is off, and nothing must be moved", open, 100 * mib, 0, never, compaction.HighPressure, true},
		{"it is sealed already", sealed, 100 * mib, 0, usual, compaction.HighPressure, false},
	} {
		got := compaction.SealToReclaim(volume(1, c.state, 0, c.live), uint64(c.end), disk, c.settings, c.pressure)
		assert.Equal(t, c.want, got, c.what)
	}
}

func TestMovable_LeavesContentOnAHostInMaintenanceUnlessSpaceIsNeeded(t *testing.T) {
	rows := []*messages.VolumeRow{volume(1, sealed, 1000, 0), volume(2, sealed, 1000, 1)}
	s := compaction.Space{Rows: rows, Maintenance: map[string]bool{"n-1": true}}
	assert.Equal(t, rows[:1], s.Movable())
	s.HighPressure = s.Maintenance
	assert.Equal(t, rows, s.Movable())
}
