package disks

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestCheckAdoption_OnlyADiskThatTheClusterHasGivenUp(t *testing.T) {
	const healthy, left, down = messages.WorkerState_HEALTHY, messages.WorkerState_LEFT,
		messages.WorkerState_DECOMMISSIONED
	owner := func(state messages.WorkerState, disk messages.DiskState) *messages.WorkerRow {
		return &messages.WorkerRow{State: state, Disks: []*messages.DiskRow{{Id: "a.1", State: disk}}}
	}
	for name, c := range map[string]struct {
		owner                 *messages.WorkerRow
		byItself, ifRequested bool
	}{
		"its node has left":     {owner(left, messages.DiskState_DISK_HEALTHY), true, true},
		"it was removed":        {owner(healthy, messages.DiskState_DISK_REMOVED), false, true},
		"its row was deleted":   {&messages.WorkerRow{State: healthy}, false, true},
		"its node is down":      {owner(down, messages.DiskState_DISK_HEALTHY), false, false},
		"its node misses it":    {owner(healthy, messages.DiskState_DISK_MISSING), false, false},
		"its node is not known": {nil, false, false},
	} {
		for requested, want := range map[bool]bool{false: c.byItself, true: c.ifRequested} {
			err := CheckAdoption(&messages.ClusterRow{ClusterVersion: model.Version02}, c.owner, "a.1", requested)
			assert.Equal(t, want, err == nil, "%s, requested %v: %v", name, requested, err)
			assert.Error(t, CheckAdoption(&messages.ClusterRow{ClusterVersion: model.Version02 - 1}, c.owner, "a.1",
				requested), "%s, before the finalization", name)
		}
	}
}

func TestDecide_NeverAdoptsADiskOfAnotherCluster(t *testing.T) {
	label, known := Label{Cluster: "c-2", Node: "a", Disk: "a.1"}, Known{Cluster: "c-1", Node: "b", Adoptable: true}
	assert.False(t, MayNeedAdoption(label, known, true))
	action, _ := Decide(Found{Label: label}, known)
	assert.Equal(t, Refuse, action)
}
