package compaction_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/compaction"
	"tiercel/messages"
)

// mostlyDead returns one volume for each letter, which names its worker.
func mostlyDead(state messages.VolumeState, workers string) (rows []*messages.VolumeRow) {
	for i, node := range workers {
		row := volume(uint64(i+1), state, 100*mib, 40*mib)
		row.Members[0].Disk = string(node)
		rows = append(rows, row)
	}
	return rows
}

func TestPlan_LimitsEachWorkerAndSkipsOfflineOnes(t *testing.T) {
	s := compaction.Space{Rows: append(mostlyDead(sealed, "aaaaabbbbbccccc"), volume(99, open, 0, 5))}
	assert.Len(t, compaction.Plan(s.Movable(), nil, roomy), 3*compaction.MaxRetiring)
	s.Offline = map[string]bool{"a": true}
	assert.Len(t, compaction.Plan(s.Movable(), nil, roomy), 2*compaction.MaxRetiring)
	for _, row := range s.Rows[5:9] {
		row.State, row.Lost = retiring, []*messages.LostRange{{To: 9}}
	}
	assert.Len(t, compaction.Plan(s.Movable(), nil, roomy), compaction.MaxRetiring+1,
		"stuck volumes take no place")
}

func TestPasses_OneForEachWorkerUnlessTheTargetsLackRoom(t *testing.T) {
	due, s := mostlyDead(retiring, "abab"), spaceOf(100)
	s.Rows = mostlyDead(open, "a")
	passes := []compaction.Pass{{Source: "a", Volumes: []uint64{1, 3}}, {Source: "b", Volumes: []uint64{2, 4}}}
	assert.Equal(t, passes, s.Passes(due, nil))
	assert.Equal(t, passes[1:], s.Passes(due, []compaction.Pass{{Source: "a", Volumes: []uint64{1}}}))
	s.Disks = spaceOf(900).Disks
	assert.Equal(t, []compaction.Pass{{Source: "a", Volumes: []uint64{1, 2, 3, 4}}}, s.Passes(due, nil))
	assert.Empty(t, s.Passes(due, passes[:1]))
}

func TestPlan_OneTierDoesNotDelayAnother(t *testing.T) {
	rows := append(mostlyDead(retiring, "aaaaa"), volume(99, open, 0, 5))
	rows[4].State, rows[4].Tier, rows[5].Tier = sealed, 2, 2
	assert.Len(t, compaction.Plan(rows, nil, roomy), 1)
}

func TestPasses_ReadAVolumeOnceAndFromADamagedCopyOnlyIfAllAre(t *testing.T) {
	s, due := compaction.Space{}, mostlyDead(retiring, "a")
	due[0].Members = append(due[0].Members, &messages.VolumeMember{Disk: "b", Verified: true})
	from := func(node string) []compaction.Pass { return []compaction.Pass{{Source: node, Volumes: []uint64{1}}} }
	assert.Empty(t, s.Passes(due, from("a")))
	due[0].Members[0].Damaged = true
	assert.Equal(t, from("b"), s.Passes(due, nil))
	due[0].Members[1].Damaged = true
	assert.Equal(t, from("a"), s.Passes(due, nil))
}
