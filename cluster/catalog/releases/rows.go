package releases

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// DirKey returns the key of a directory's row, which has the deadline of keep_releases.
func DirKey(tenant, dir string) string { return table.ReleaseDirs.Prefix + rowName(tenant, dir) }

// KeyRowAt returns where the key row of a release is. An empty key gives the prefix for all of a directory.
func KeyRowAt(tenant, dir, key string) string {
	return table.ReleaseKeys.Prefix + memberName(tenant, dir, key)
}

func memberName(tenant, dir, member string) string { return rowName(tenant, dir) + "\x00" + member }

// SplitKey is the inverse of DirKey and KeyRowAt.
func SplitKey(key string) (tenant, dir, member string) {
	tenant, dir, _ = strings.Cut(key[len(table.ReleaseKeys.Prefix):], "\x00")
	dir, member, _ = strings.Cut(dir, "\x00")
	return tenant, dir, member
}

// RecordKey returns the key of the release with an address. So the rows are in the order in which links compare them.
func RecordKey(tenant, address string) string {
	return table.Releases.Prefix + rowName(tenant, address)
}

// DirRow returns the row of a directory, or nil if it has no named release.
func (c *State) DirRow(tenant, dir string) *messages.ReleaseDirectoryRow {
	return table.ReleaseDirs.Get(c, rowName(tenant, dir))
}

// KeyRow returns the key row of a release, or nil.
func (c *State) KeyRow(tenant, dir, key string) *messages.ReleaseKeyRow {
	return table.ReleaseKeys.Get(c, memberName(tenant, dir, key))
}

// RecordRow returns the row of the release with an address, or nil.
func (c *State) RecordRow(tenant, address string) *messages.ReleaseRow {
	return table.Releases.Get(c, rowName(tenant, address))
}

// CountReleases returns the number of a directory's named releases.
func (c *State) CountReleases(tenant, dir string) int {
	return int(c.DirRow(tenant, dir).GetReleases())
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
