package releases

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// DirKey returns the key of a directory's row, which has the deadline of keep_releases.
func DirKey(tenant, dir string) string { return table.ReleaseDirs.Prefix + rowName(tenant, dir) }

// IDKey returns the key of a release's id row. An empty id gives the prefix for all of a directory.
func IDKey(tenant, dir, id string) string { return table.ReleaseIDs.Prefix + idName(tenant, dir, id) }

func idName(tenant, dir, id string) string { return rowName(tenant, dir) + "\x00" + id }

// SplitKey is the inverse of DirKey and IDKey.
func SplitKey(key string) (tenant, dir, id string) {
	tenant, dir, _ = strings.Cut(key[len(table.ReleaseIDs.Prefix):], "\x00")
	dir, id, _ = strings.Cut(dir, "\x00")
	return tenant, dir, id
}

// RecordKey returns the key of the release with an address. So the rows are in the order in which links compare them.
func RecordKey(tenant, address string) string {
	return table.Releases.Prefix + rowName(tenant, address)
}

// DirRow returns the row of a directory, or nil if it has no named release.
func (c *State) DirRow(tenant, dir string) *messages.ReleaseDirectoryRow {
	return table.ReleaseDirs.Get(c, rowName(tenant, dir))
}

// IDRow returns the id row of a release, or nil.
func (c *State) IDRow(tenant, dir, id string) *messages.ReleaseIDRow {
	return table.ReleaseIDs.Get(c, idName(tenant, dir, id))
}

// RecordRow returns the row of the release with an address, or nil.
func (c *State) RecordRow(tenant, address string) *messages.ReleaseRow {
	return table.Releases.Get(c, rowName(tenant, address))
}

// CountReleases returns the number of a directory's named releases.
func (c *State) CountReleases(tenant, dir string) int {
	return len(c.KeysBelow(RecordKey(tenant, release.NamePath(dir, ""))))
}

// putCounted stores one of these rows. Each counts as a file for the quota.
func (c *State) putCounted(tenant, key string, row proto.Message) {
	if !c.Exists(key) {
		c.AddUsage(tenant, quota.Usage{Files: 1})
	}
	c.SetRow(key, row)
}

func (c *State) removeCounted(tenant, key string) {
	if c.Remove(key) {
		c.AddUsage(tenant, quota.Usage{Files: -1})
	}
}
