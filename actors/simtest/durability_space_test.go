package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

func TestDurability_AFullDiskIsFreedOfFragmentsAlthoughAnotherIsSlow(t *testing.T) {
	w := newRackWorld(t, 6206, nil, inRacks("aaaa", 1)...)
	w.setRule("/sessions/", model.SchemeOf(2, 2), false)
	w.checkAtRest()
	w.storeAll("/sessions/", 12, 1000)
	before := w.requireSurvival(losses{2, 2, 0, 0})
	w.slowDisk(w.a.hosts[3].disks[0])
	w.fillDisk(w.a.hosts[2].disks[0])
	w.watch(20 * time.Second)
	w.thinOut()
	w.watch(30 * time.Second)
	all := w.requireSurvival(losses{2, 2, 0, 0})
	for _, path := range all.paths() {
		require.NotEqual(t, before[path][0].volume.Id, all[path][0].volume.Id, path)
		require.True(t, all[path][0].volume.Widest, path)
	}
}
