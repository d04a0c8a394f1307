package simtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func (p *probe) crashPlacement() { p.story.master().node.Fail(messages.PlacementPath) }

// The crashes fall on different moments of the workers' report interval.
func TestStory_ACrashOfPlacementChangesNoExplanationAndMovesNoVolume(t *testing.T) {
	p := grown(t, 760, "ssd", "ssd", "hdd", "nvme")
	p.story.world.Run(20 * time.Second)
	open, before := p.openVolumes(), p.explain(1)
	for range 6 {
		p.crashPlacement()
		after := p.explain(1)
		assert.Equal(t, before.Chosen, after.Chosen)
		require.Len(t, after.Disks, 4)
		for _, w := range after.Disks {
			require.Empty(t, w.Refusal, "%s is refused after the crash", w.Disk)
		}
		p.story.world.Run(3130 * time.Millisecond)
		require.Equal(t, open, p.openVolumes(), "volumes move after the crash")
	}
	p.checkPlacement("at the end")
}

func TestStory_ACrashOfPlacementDelaysANewVolumeOnlyBriefly(t *testing.T) {
	p := grown(t, 761, "ssd", "ssd", "ssd")
	p.story.world.Run(2 * time.Second)
	for n := range 4 {
		joined := string(p.join("nvme").name)
		p.present(4 + n)
		p.story.world.Run(time.Duration(n) * 40 * time.Millisecond)
		p.crashPlacement()
		require.Nil(t, p.put(fmt.Sprint("/models/", n), fmt.Sprint("value ", n), nil).Error)
		require.True(t, p.story.world.RunUntil(func() bool {
			return slices.ContainsFunc(p.catalogRows(), func(row *messages.VolumeRow) bool {
				return row.State == messages.VolumeState_OPEN && row.MemberOn(joined) != nil
			})
		}, 2*time.Second), "%s gets no volume", joined)
	}
	p.wholeAgain("at the end")
}

func TestStory_RepairSurvivesCrashesOfPlacement(t *testing.T) {
	p := filled(t, 762, 5)
	victim := p.other()
	victim.gone = true
	victim.node.Crash(true)
	copying := func() bool {
		heals := slices.Concat(p.jobs(messages.JobKind_REPAIR), p.jobs(messages.JobKind_EVACUATION))
		return slices.ContainsFunc(heals, func(j *messages.JobRow) bool { return len(p.bringing(j.Id)) > 0 })
	}
	p.crashPlacement()
	for range 3 {
		require.True(t, p.story.world.RunUntil(copying, time.Minute), "repair does not continue")
		p.crashPlacement()
		p.story.world.Run(time.Millisecond)
	}
	p.wholeAgain("after the repair")
	for _, row := range p.catalogRows() {
		if row.State == messages.VolumeState_SEALED && row.Tier == 1 {
			assert.Len(t, slices.DeleteFunc(slices.Clone(row.Members), func(m *messages.VolumeMember) bool {
				return m.Disk == string(victim.name) || !m.Verified
			}), 3, "volume %d", row.Id)
		}
	}
}
