package quota

import (
	"math"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// MaxPending returns what the staging areas and multipart uploads of one principal may be charged: nine tenths of its
// tenant's limits.
func MaxPending(row *messages.TenantRow) Usage {
	most := Usage{Bytes: math.MaxInt64, Files: MaxFiles(row)}
	if row.GetLimited() {
		most.Bytes = row.LimitBytes
	}
	return most.Minus(Usage{most.Bytes / 10, most.Files / 10})
}

// PendingRoom returns how many bytes a principal may add to its pending ones, so that as many stay free as it holds. If
// the cluster reports no space, it sets no limit: the write then waits or fails like any other.
func PendingRoom(status *messages.ClusterStatusReply, heldBytes int64) int64 {
	var free int64
	for _, report := range status.GetCapacity() {
		free += int64(report.WritableBytes)
	}
	if free == 0 {
		return model.MaxContentBytes
	}
	copies := max(1, min(len(status.Workers), int(status.Cluster.GetReplicationFactor())))
	return (free/int64(copies) - heldBytes) / 2
}
