package volumes_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/volumes"
	"tiercel/messages"
)

// of returns the actions about one tier.
func of(t model.Tier, actions []volumes.Action) (out []volumes.Action) {
	for _, a := range actions {
		if a.Tier == t {
			out = append(out, a)
		}
	}
	return out
}

// singleton is an open volume of tier 3 with its report.
func singleton(id uint64, node string) (*messages.VolumeRow, *messages.VolumeReport) {
	return &messages.VolumeRow{
			Id: id, Tier: 3, State: messages.VolumeState_OPEN, Generation: 1,
			Members: []*messages.VolumeMember{{Disk: node}},
		},
		&messages.VolumeReport{Volume: id, Tier: 3, Generation: 1, Writable: true}
}

func TestPlan_AVolumeLeavesAWorkerThatIsDrainedOrNearlyFullOnceAnotherTakesItsWrites(t *testing.T) {
	for cause, change := range map[string]func(*volumes.Disk){
		"drained":     func(w *volumes.Disk) { w.Draining = true },
		"maintenance": func(w *volumes.Disk) { w.Maintenance = true },
		"nearly full": func(w *volumes.Disk) { w.Low = true },
		"has failed":  func(w *volumes.Disk) { w.Low, w.Failing = true, "it hangs" },
	} {
		old, oldReport := singleton(7, "n-1")
		leaves := worker("n-1", oldReport)
		change(&leaves)
		in := volumes.Input{
			Rows: []*messages.VolumeRow{old}, Disks: []volumes.Disk{leaves}, PerTier: 1, ReplicationFactor: 2,
		}
		usable, actions, _ := volumes.Plan(ranked(in))
		assert.Len(t, usable, 1, "%s: nobody else can take writes", cause)
		assert.Empty(t, of(3, actions), cause)

		in.Disks = append(in.Disks, worker("n-2"))
		usable, actions, _ = volumes.Plan(ranked(in))
		assert.Len(t, usable, 1, "%s: it stays usable until the next one is open", cause)
		require.Len(t, of(3, actions), 1, cause)
		assert.Equal(t, volumes.Create, of(3, actions)[0].Kind)
		assert.Equal(t, []string{"n-2"}, of(3, actions)[0].Replicas)

		next, nextReport := singleton(8, "n-2")
		in.Rows, in.Disks[1] = append(in.Rows, next), worker("n-2", nextReport)
		usable, actions, _ = volumes.Plan(ranked(in))
		require.Len(t, usable, 1, cause)
		assert.EqualValues(t, 8, usable[0].Volume)
		require.Len(t, of(3, actions), 1, cause)
		assert.Equal(t, volumes.Seal, of(3, actions)[0].Kind)
		assert.EqualValues(t, 7, of(3, actions)[0].Volume)
		assert.Contains(t, of(3, actions)[0].Cause, cause)
	}
}

func TestPlan_TheTiersRowSaysHowManyCopies(t *testing.T) {
	_, actions, _ := volumes.Plan(ranked(volumes.Input{
		Disks: []volumes.Disk{worker("n-1"), worker("n-2"), worker("n-3")}, PerTier: 1, ReplicationFactor: 2,
		Tiers: []*messages.TierRow{{Tier: 3, Copies: 2, DiskPreference: "any"}},
	}))
	require.NotEmpty(t, of(3, actions))
	for _, a := range of(3, actions) {
		assert.Len(t, a.Replicas, 2)
	}
}
