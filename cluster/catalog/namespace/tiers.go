package namespace

import (
	"google.golang.org/protobuf/encoding/protowire"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Numbers of the fields of FileRow that are summed by tier.
const (
	fieldFileSize = 2
	fieldFileTier = 4
)

// TierUse has the number and size of the files of each tier. It is not stored: it is derived from the rows when they
// are loaded, and updated by Charge. The index is the number of the tier, so element 0 is unused.
type TierUse [len(model.Tiers) + 1]struct{ Files, Bytes int64 }

func (u *TierUse) add(tier uint32, files, bytes int64) {
	if tier < uint32(len(u)) { // others are refused in apply, and reported by Verify
		u[tier].Files += files
		u[tier].Bytes += bytes
	}
}

// UseOf returns the sums that a tenant's files belong to.
func (c *State) UseOf(tenant string) *TierUse {
	if tenant == model.SystemTenant {
		return &c.SystemUse
	}
	return &c.ByTier
}

// AddRow adds the encoded row of a file, and reports whether it is intact. It reads only the fields that it needs,
// because a starting node does this for every file.
func (u *TierUse) AddRow(value []byte) bool {
	var size, tier uint64
	intact := table.EachField(value, func(number protowire.Number, varint uint64, _ []byte) {
		switch number {
		case fieldFileSize:
			size = varint
		case fieldFileTier:
			tier = varint
		}
	})
	u.add(uint32(tier), 1, int64(size))
	return intact
}

// TierUse returns the number and size of the files of each tier, in the order of model.Tiers.
func (c *State) TierUse() []*messages.TierUse {
	var out []*messages.TierUse
	for _, t := range model.Tiers {
		u := c.ByTier[t]
		out = append(out, &messages.TierUse{Tier: uint32(t), Files: u.Files, LogicalBytes: u.Bytes})
	}
	return out
}

// VolumeTotals returns the sums over all volumes. The archive is never encrypted, so it is left out of the content by
// key.
func (c *State) VolumeTotals(nodes []string) *messages.VolumeTotals {
	totals := c.State.VolumeTotals(nodes)
	for _, use := range c.SystemUse {
		// The first element is the unencrypted content.
		totals.ByKey[0].ContentBytes = max(0, totals.ByKey[0].ContentBytes-use.Bytes)
	}
	return totals
}
