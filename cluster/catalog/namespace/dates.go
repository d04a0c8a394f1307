package namespace

import (
	"strings"

	"github.com/cespare/xxhash/v2"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/dates"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// assignDate sets the date of a row that is about to be stored. replaced is the current file of its path, or nil.
func (c *State) assignDate(tenant, path string, row, replaced *messages.FileRow) {
	// The stored path of a release's file never gets other content. An old version arrives only in a restore.
	if !c.Since(model.Version02) || tenant == model.SystemTenant || SpaceOf(path) == releasedBegin ||
		row.ReplacedStamp != 0 {
		return
	}
	previous := dates.Of(replaced)
	switch {
	// A marker is never read, but S3 clients that sort versions by time must not find it before the file that it hides.
	case row.DeleteMarker:
		dates.Set(row, dates.Later(dates.Of(row), previous))
	case replaced == nil:
		key, hash := vacatedKey(FileKey(tenant, path))
		bucket, _ := c.Value(key)
		dates.Set(row, dates.Next(dates.Bucket(bucket).Last(hash, c.ProposedUnixMs), c.ProposedUnixMs))
	// The same version is stored again, as in another tier.
	case row.VersionID() == replaced.VersionID() && !messages.Differ(row, replaced):
		dates.Set(row, previous)
	default:
		dates.Set(row, dates.Next(previous, c.ProposedUnixMs))
	}
}

// NoteVacated must follow the removal of a file row. If that was a current file, it keeps its date for the next file at
// its path.
func (c *State) NoteVacated(key, value string) {
	// The keys of old versions, staged files and the files of releases have a character before the slash of the path.
	tenant, path, _ := strings.Cut(key[len(table.PrefixFile):], "\x00")
	if !c.Since(model.Version02) || tenant == model.SystemTenant || !strings.HasPrefix(path, "/") {
		return
	}
	at, hash := vacatedKey(key)
	bucket, _ := c.Value(at)
	c.Set(at, string(dates.Bucket(bucket).With(hash, dates.Of(c.DecodeFile(key, value)), c.ProposedUnixMs)))
}

// vacatedKey returns the key of the dates.Bucket for the key of a file, and the file's hash in it.
func vacatedKey(fileKey string) (key string, hash uint64) {
	hash = xxhash.Sum64String(fileKey)
	return table.PrefixVacated + table.Hex(hash%dates.Buckets, 3), hash
}
