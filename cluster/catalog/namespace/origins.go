package namespace

import (
	"encoding/hex"

	"google.golang.org/protobuf/encoding/protowire"

	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

// Origin rows let a download find a file that was renamed while it was read (docs/design.md, invariant 13).

// fieldFileOrigin is the protobuf field number of FileRow.Origin.
const fieldFileOrigin = 24

// OriginKey returns the key of the row which says that a file row has an origin.
func OriginKey(origin []byte, owner string) string {
	return table.PrefixOrigin + hex.EncodeToString(origin) + owner
}

// originKeyIn returns the OriginKey of an encoded row, or "" if it has no origin.
func (c *State) originKeyIn(key, value string) (originKey string) {
	c.Scratch = append(c.Scratch[:0], value...)
	table.EachField(c.Scratch, func(number protowire.Number, _ uint64, origin []byte) {
		if number == fieldFileOrigin {
			originKey = OriginKey(origin, key)
		}
	})
	return originKey
}

// IndexOrigin updates the origin rows after a file row has changed. A value is "" if there is no row.
func (c *State) IndexOrigin(key, before, after string) {
	was := c.originKeyIn(key, before)
	is := c.originKeyIn(key, after)
	if was != is && was != "" {
		c.Remove(was)
	}
	if was != is && is != "" {
		c.Set(is, "")
	}
}

// Renamed answers a RenamedQuery with a file row of the tenant that has the origin, or nil.
func (c *State) Renamed(tenant string, m *messages.RenamedQuery) *messages.ListedFile {
	key, _ := c.First(OriginKey(m.Origin, FileKey(tenant, "")))
	if key == "" {
		return nil
	}
	owner := key[len(OriginKey(m.Origin, "")):]
	_, path := SplitFileKey(owner[len(table.PrefixFile):])
	return &messages.ListedFile{Path: path, Row: c.FileAt(owner)}
}
