package quota

import (
	"cmp"
	"math"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// Usage is what rows count against a quota, or a change of that.
type Usage struct{ Bytes, Files int64 }

// Plus returns the sum.
func (u Usage) Plus(v Usage) Usage { return Usage{u.Bytes + v.Bytes, u.Files + v.Files} }

// Minus returns the difference.
func (u Usage) Minus(v Usage) Usage { return Usage{u.Bytes - v.Bytes, u.Files - v.Files} }

// Charge returns the bytes that the content of a new file counts against the quota: its size, times its tier's copies
// if the cluster's settings count copies.
func Charge(cluster *messages.ClusterRow, fileTier uint32, size uint64) int64 {
	if !cluster.GetSettings().GetQuotaCountsCopies() {
		return int64(size)
	}
	return int64(size) * int64(tier.Wanted(cluster.GetTiers(), model.Tier(fileTier),
		int(cluster.GetReplicationFactor())))
}

// freeSystemBytes has room for the upload id and part size of a file, so that a file without metadata counts its size.
const freeSystemBytes = 256

// ChargeMeta returns the bytes that stored metadata counts against the quota: the names and values of user metadata,
// headers and tags, and of the other system attributes beyond freeSystemBytes.
func ChargeMeta(meta map[string]string) int64 {
	user := 0
	system := 0
	for name, value := range meta { // sums: the order does not matter
		if strings.HasPrefix(name, model.MetaHidden) && name != model.MetaTags {
			system += len(name) + len(value)
		} else {
			user += len(name) + len(value)
		}
	}
	return int64(user + max(system-freeSystemBytes, 0))
}

// freeSharedBytes has room for the hash, the mode and the time that the command line stores with a file.
const freeSharedBytes = 256

// ChargeSharedMeta is ChargeMeta for a further row of a published file. Each row holds its own copy of the metadata.
func ChargeSharedMeta(meta map[string]string) int64 {
	return max(ChargeMeta(meta)-freeSharedBytes, 0)
}

// Charged returns what a row was charged when it was written, or nothing for nil. Rows record their charge, so a change
// of the rules or settings leaves every account right.
func Charged(row *messages.FileRow) Usage {
	if row == nil {
		return Usage{}
	}
	// Rows that share their content, such as a published file and its release, pay for it once.
	if row.SharedCharge != 0 { // a SharedChargeRow has the rest
		return Usage{Bytes: int64(row.ChargedMetaBytes), Files: 1}
	}
	// A row stores ChargedBytes only if the charge differs from its size.
	return Usage{Bytes: int64(cmp.Or(row.ChargedBytes, row.SizeBytes) + row.ChargedMetaBytes), Files: 1}
}

// Fits reports whether a tenant's usage may grow by more bytes. It is always true if more <= 0, so a tenant whose limit
// was set below its usage can still free space.
func Fits(row *messages.TenantRow, more int64) bool {
	return !row.GetLimited() || more <= 0 || more <= row.LimitBytes-row.UsedBytes
}

// FitsFiles reports whether a tenant may have more files. It is always true if more <= 0.
func FitsFiles(row *messages.TenantRow, more int64) bool {
	return more <= 0 || more <= MaxFiles(row)-row.GetFiles()
}

// A row takes space even if it is charged no bytes. So a limit on bytes implies a limit on files.
const (
	impliedFiles        = 10_000
	bytesPerImpliedFile = 512
)

// MaxFiles returns how many files a tenant may have.
func MaxFiles(row *messages.TenantRow) int64 {
	switch {
	case row.GetFileLimit() != nil:
		return row.FileLimit.Files
	case row.GetLimited():
		return impliedFiles + row.LimitBytes/bytesPerImpliedFile
	}
	return math.MaxInt64
}
