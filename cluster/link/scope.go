package link

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// Limits of links. All voters must use the same ones.
const (
	MaxLinks     = 64
	MaxPrefixes  = 64
	MaxEndpoints = 16
	// MaxLinksPerTenant keeps one tenant from taking all links.
	MaxLinksPerTenant = 16
	// MaxEntries bounds the entries of one page or command, and MaxPageBytes their encoded size.
	MaxEntries   = 2000
	MaxPageBytes = 256 << 10
	// MaxMissing bounds the paths that a cluster remembers as offered and not arrived.
	MaxMissing = 10_000
	// MaxReasonBytes bounds the text that is kept for a held file or a broken connection.
	MaxReasonBytes = 400
	// TombstoneSeconds is how long a deletion is remembered: 90 days, and in any case until it was sent.
	TombstoneSeconds = 90 * 24 * 3600
)

const lostAndFound = model.LostFoundDir

// Excluded returns the directory around a path that belongs to one cluster alone, or "".
func Excluded(path string) string {
	for _, dir := range [...]string{model.RecordsDir, lostAndFound} {
		if strings.HasPrefix(path, dir) {
			return dir
		}
	}
	return ""
}

// Covers reports whether a link replicates a path. The records and files of releases count as their directory.
func Covers(scope *messages.LinkScope, tenant, path string) bool {
	if place, _ := release.Parse(path); place.Kind == release.KindName || place.Kind == release.KindFile {
		path = place.Directory
	}
	return tenant == scope.Tenant && Excluded(path) == "" && model.StagingOf(path) == "" &&
		slices.ContainsFunc(scope.Prefixes, func(prefix string) bool { return strings.HasPrefix(path, prefix) })
}

// Overlap reports whether some path is in both scopes.
func Overlap(a, b *messages.LinkScope) bool {
	within := func(a, b *messages.LinkScope) bool {
		return slices.ContainsFunc(a.Prefixes, func(prefix string) bool { return Covers(b, a.Tenant, prefix) })
	}
	return within(a, b) || within(b, a)
}

// Directories returns prefixes as a scope has them: with a final "/", ascending, none inside of another. No prefixes
// mean all files.
func Directories(prefixes []string) (dirs []string) {
	if len(prefixes) == 0 {
		return []string{"/"}
	}
	all := make([]string, len(prefixes))
	for i, prefix := range prefixes {
		if prefix != "" { // stays invalid: it is more likely a mistake than a wish for everything
			all[i] = strings.TrimSuffix(prefix, "/") + "/"
		}
	}
	slices.Sort(all)
	for _, dir := range all {
		if len(dirs) == 0 || !strings.HasPrefix(dir, dirs[len(dirs)-1]) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// CheckScope returns invalid_argument for a name, tenant or prefixes that no link can have.
func CheckScope(s *messages.LinkScope) error {
	bad := func(format string, args ...any) error {
		return model.Errorf(model.CodeInvalidArgument, "link", format, args...)
	}
	if model.CheckTenant(s.GetName()) != nil {
		return bad("the name of a link is 1 to 63 of a-z, 0-9, _ and -, and starts with a letter or digit")
	}
	if len(s.Prefixes) > MaxPrefixes || !slices.Equal(s.Prefixes, Directories(s.Prefixes)) {
		return bad("a link has 1 to %d directories, none inside of another", MaxPrefixes)
	}
	for _, prefix := range s.Prefixes {
		if prefix == "" || model.CheckPrefix(prefix) != nil || Excluded(prefix) != "" {
			return bad("%q cannot be linked; name a directory such as /models/, outside of %s and %s", prefix,
				model.RecordsDir, lostAndFound)
		}
	}
	return model.CheckTenant(s.Tenant)
}

// UploadPrefix begins every UploadID.
const UploadPrefix = "link-"

// UploadID returns the id of the multipart upload in which a large file arrives.
func UploadID(path string) string {
	sum := sha256.Sum256([]byte(path))
	return fmt.Sprintf("%s%x", UploadPrefix, sum[:16])
}

// ConflictsDir returns the directory in which a link keeps the versions that lost a conflict.
func ConflictsDir(name string) string { return lostAndFound + "conflicts/" + name + "/" }

// ConflictPath returns where a version of a file is kept. A path that gets too long is cut, and ends with its hash.
func ConflictPath(name, path string, version uint64) string {
	kept := ConflictsDir(name) + path[1:]
	suffix := fmt.Sprint("~", version)
	if len(kept)+len(suffix) > model.MaxPathBytes {
		suffix = fmt.Sprintf("~%016x%s", xxhash.Sum64String(path), suffix)
		kept = strings.ToValidUTF8(kept[:model.MaxPathBytes-len(suffix)], "")
	}
	return kept + suffix
}
