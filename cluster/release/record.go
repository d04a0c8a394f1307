package release

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Record returns a copy of the fields of a release that are stored, and sent over links.
func Record(r *messages.Release) *messages.Release {
	return &messages.Release{
		Name: r.Name, Id: r.Id, CreatedUnixMs: r.CreatedUnixMs, Files: r.Files, SizeBytes: r.SizeBytes,
		Digest: r.Digest, Keep: r.Keep, Order: r.Order, Staged: r.Staged,
		Message: r.Message, Author: r.Author, Tags: slices.Clone(r.Tags),
	}
}

// AddFile adds a file to the totals and the digest of a release. Paths are relative, and must come in byte order.
func AddFile(r *messages.Release, f *messages.ListedFile) {
	buf := binary.BigEndian.AppendUint64([]byte(r.Digest+"\x00"+f.Path+"\x00"), f.Row.SizeBytes)
	sum := sha256.Sum256(binary.BigEndian.AppendUint32(buf, f.Row.Crc32C))
	r.Files, r.SizeBytes, r.Digest = r.Files+1, r.SizeBytes+f.Row.SizeBytes, "sha256:"+hex.EncodeToString(sum[:])
}

// Intact reports whether the files that were added to found have the totals and the digest of a release.
func Intact(r, found *messages.Release) bool {
	return r.Files > 0 && found.Files == r.Files && found.SizeBytes == r.SizeBytes && found.Digest == r.Digest
}

// Hash returns 40 hex digits that identify some texts without NUL.
func Hash(texts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(texts, "\x00")))
	return hex.EncodeToString(sum[:20])
}

// uniqueDigits of an id identify the release. The other 12 are check digits.
const uniqueDigits = 28

// NewID returns an id that begins like a Hash, and that IssuedBy recognizes even after its release is gone.
func NewID(hash, cluster, tenant string) string {
	return hash[:uniqueDigits] + Hash(hash[:uniqueDigits], cluster, tenant)[uniqueDigits:]
}

// IssuedBy reports whether ref is one of the ids that a cluster gives to the releases of a tenant.
func IssuedBy(ref, cluster, tenant string) bool {
	return model.IsReleaseID(ref) && ref == NewID(ref, cluster, tenant)
}

// Sort orders the releases of a directory, newest first.
func Sort(releases []*messages.Release) {
	slices.SortFunc(releases, func(a, b *messages.Release) int {
		return cmp.Or(cmp.Compare(b.Order, a.Order), cmp.Compare(b.CreatedUnixMs, a.CreatedUnixMs),
			strings.Compare(b.Name, a.Name))
	})
}

// Surplus returns the oldest of the sorted releases that keep_releases deletes, or nil. A limit of 0 keeps all.
func Surplus(releases []*messages.Release, limit uint32) *messages.Release {
	if all := AllSurplus(releases, limit); len(all) > 0 {
		return all[0]
	}
	return nil
}

// AllSurplus returns all of the sorted releases that keep_releases deletes, oldest first.
func AllSurplus(releases []*messages.Release, limit uint32) (all []*messages.Release) {
	for i := len(releases) - 1; limit != 0 && i >= int(limit); i-- {
		if r := releases[i]; !r.Current && !r.Keep && len(r.Tags) == 0 {
			all = append(all, r)
		}
	}
	return all
}
