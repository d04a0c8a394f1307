package namespace

import (
	"strings"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// FileKey returns the key of the current file at a path, or the key prefix for a prefix of paths.
func FileKey(tenant, path string) string {
	return table.PrefixFile + tenant + "\x00" + SpaceOf(path) + path
}

// These precede the paths of staged files and of the files of releases in their keys. Such files are therefore outside
// of the key range of every directory, and no walk over a directory has to skip them.
const (
	stagedBegin   = "@"
	releasedBegin = "="
)

// SpaceOf returns what precedes a path in the key of its current file. It is empty for a file in a directory.
func SpaceOf(path string) string {
	if model.StagingOf(path) != "" {
		return stagedBegin
	}
	if model.InReleasesDir(path) {
		return releasedBegin
	}
	return ""
}

func tenantKey(tenant string) string     { return table.PrefixTenant + tenant }
func nullKey(tenant, path string) string { return table.PrefixNull + tenant + "\x00" + path }

// Old versions are file rows, so quotas, compaction and checks treat them as files. Their keys follow those of the
// tenant's current files, by path, and for each path newest first.
const (
	OldBegin = "~"
	OldEnd   = "\x01" // lower than every character of a path
	PastPath = "\x02" // path+PastPath comes after all keys of a path and before those of the next one
)

func OldPrefix(tenant, path string) string { return FileKey(tenant, OldBegin+path+OldEnd) }

// OldKey returns the key of an old version. The id is inverted, so that the newest version sorts first.
func OldKey(tenant, path string, id uint64) string {
	return OldPrefix(tenant, path) + table.Hex(^id, 16)
}

// RowKey returns the key of a current or old version.
func RowKey(tenant, path string, row *messages.FileRow) string {
	if row.Old() {
		return OldKey(tenant, path, row.VersionID())
	}
	return FileKey(tenant, path)
}

// SplitFileKey returns tenant and path from the key of a file row without its "f/". The row may be an old version.
func SplitFileKey(rest string) (tenant, path string) {
	tenant, path, _ = strings.Cut(rest, "\x00")
	if name, old := strings.CutPrefix(path, OldBegin); old {
		path, _, _ = strings.Cut(name, OldEnd)
	}
	// A path begins with "/", so this removes only what SpaceOf has added.
	return tenant, strings.TrimLeft(path, stagedBegin+releasedBegin)
}

func ManifestKey(id uint64, chunk uint32) string {
	return table.PrefixManifest + table.Hex(id, 16) + "/" + table.Hex(uint64(chunk), 8)
}
