package quota

import (
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// Charge returns the bytes that a new file counts against the quota: its size, times its tier's copies if the cluster's
// settings count copies.
func Charge(cluster *messages.ClusterRow, fileTier uint32, size uint64) int64 {
	if !cluster.GetSettings().GetQuotaCountsCopies() {
		return int64(size)
	}
	return int64(size) * int64(tier.Wanted(cluster.GetTiers(), model.Tier(fileTier),
		int(cluster.GetReplicationFactor())))
}

// Charged returns the bytes that a file was charged when it was written, or 0 for nil.
func Charged(row *messages.FileRow) int64 {
	if row.GetChargedBytes() > 0 {
		return int64(row.ChargedBytes)
	}
	return int64(row.GetSizeBytes())
}

// Fits reports whether a tenant's usage may grow by more bytes. It is always true if more <= 0.
func Fits(row *messages.TenantRow, more int64) bool {
	return !row.GetLimited() || more <= 0 || more <= row.LimitBytes-row.UsedBytes
}
