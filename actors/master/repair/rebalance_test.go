package repair

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

// Under a steady load every worker has just sealed a volume. That moves nothing.
func TestRepair_ARebalanceGoesOnWhileVolumesAreSealed(t *testing.T) {
	y := newRepairRig(t, 4)
	y.lost = []*messages.ChangeMembers{}
	y.sealed(1, "w-1", "w-2", "w-3")
	filling := y.sealed(2, "w-1", "w-2", "w-4")
	for _, m := range filling.Members {
		m.Verified = false
	}
	y.Status.Jobs = append(y.Status.Jobs, &messages.JobRow{
		Id: 90, Kind: messages.JobKind_REBALANCE, State: messages.JobState_RUNNING,
	})
	for range 200 {
		for _, m := range filling.Members {
			y.send(m.Disk, &messages.SettleVolumeReply{
				Volume: 2, Generation: 1, Disk: m.Disk, ReplicaGen: m.ReplicaGen, Digest: filling.Digest,
				End: 1000, Intact: true,
			})
		}
		y.World.Run(100 * time.Millisecond)
		for _, node := range []string{"w-1", "w-2", "w-3", "w-4"} {
			free := uint64(1 << 39)
			if node == "w-1" {
				free = 1 << 36
			}
			if y.World.Elapsed()%time.Second < 100*time.Millisecond {
				y.send(node, &messages.CapacityReport{
					Disk: node, TotalBytes: 1 << 40, FreeBytes: free, AcceptsWrites: true, WritableBytes: free,
				})
			}
		}
	}
	assert.NotEmpty(t, y.lost, "nothing is moved from the full worker")
}
