package catalog

import (
	"google.golang.org/protobuf/encoding/protowire"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Numbers of the fields of FileRow that are summed by tier.
const (
	fieldFileSize = 2
	fieldFileTier = 4
)

// tierUse has the number and size of the files of each tier. It is not stored: it is derived from the rows when they
// are loaded, and updated by charge.
type tierUse [len(model.Tiers) + 1]struct{ files, bytes int64 }

func (u *tierUse) add(tier uint32, files, bytes int64) {
	if tier < uint32(len(u)) { // others are refused in apply, and reported by Verify
		u[tier].files += files
		u[tier].bytes += bytes
	}
}

// useOf returns the sums that a tenant's files belong to. Files of the system itself are not counted.
func (c *Catalog) useOf(tenant string) *tierUse {
	if tenant == model.SystemTenant {
		return &tierUse{}
	}
	return &c.byTier
}

// addRow adds the encoded row of a file, and reports whether it is intact. It reads only the fields that it needs,
// because a starting node does this for every file.
func (u *tierUse) addRow(value []byte) bool {
	var size, tier uint64
	intact := eachField(value, func(number protowire.Number, varint uint64, _ []byte) {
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
func (c *Catalog) TierUse() []*messages.TierUse {
	var out []*messages.TierUse
	for _, t := range model.Tiers {
		u := c.byTier[t]
		out = append(out, &messages.TierUse{Tier: uint32(t), Files: u.files, LogicalBytes: u.bytes})
	}
	return out
}
