package release

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Record returns a copy of the fields of a release that are stored, and sent over links. Directory is not among them.
func Record(r *messages.Release) *messages.Release {
	return &messages.Release{
		Name: r.Name, Id: r.Id, CreatedUnixMs: r.CreatedUnixMs, Files: r.Files, SizeBytes: r.SizeBytes,
		Digest: r.Digest, Keep: r.Keep, Order: r.Order, Staged: r.Staged,
		Message: r.Message, Author: r.Author, Tags: slices.Clone(r.Tags),
		Key: r.Key, Parent: r.Parent, Branches: slices.Clone(r.Branches), PushedTo: r.PushedTo,
		UpstreamFiles: r.UpstreamFiles, Undeletable: storedRights(r), EditorUndeletable: r.EditorUndeletable,
	}
}

// Refs returns the tags and the branches of a release, which may be nil. They share one namespace.
func Refs(r *messages.Release) []string { return slices.Concat(r.GetTags(), r.GetBranches()) }

// AddFile adds a file to the totals and the digest of a release. Paths are relative, and must come in byte order.
func AddFile(r *messages.Release, f *messages.ListedFile) {
	r.Files++
	r.SizeBytes += f.Row.SizeBytes
	r.Digest = model.AddToDigest(r.Digest, f.Path, f.Row.SizeBytes, f.Row.SHA256())
}

// ID returns the id that a release must have.
func ID(r *messages.Release) string {
	return model.CommitID(r.Directory, r.Digest, r.Parent, r.Message)
}

// Intact reports whether the files that were added to found have the totals and the digest of a release. No release is
// empty, so a record without files is never intact.
func Intact(r, found *messages.Release) bool {
	return r.Files > 0 && found.Files == r.Files && found.SizeBytes == r.SizeBytes && found.Digest == r.Digest
}

// Hash returns 40 hex digits that identify some texts without NUL.
func Hash(texts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(texts, "\x00")))
	return hex.EncodeToString(sum[:20])
}

// Sort orders the releases of a directory, newest first.
func Sort(releases []*messages.Release) {
	slices.SortFunc(releases, func(a, b *messages.Release) int {
		return cmp.Or(cmp.Compare(b.Order, a.Order), cmp.Compare(b.CreatedUnixMs, a.CreatedUnixMs),
			strings.Compare(a.Name, b.Name))
	})
}

// History returns a release and its ancestors among the sorted releases of its directory. Where a parent was deleted,
// it continues with the next older release of the same branch, or of none.
func History(head *messages.Release, all []*messages.Release) []*messages.Release {
	// Several releases can have the same id. all is sorted newest first, so the oldest of them is stored last.
	oldest := make(map[string]uint64, len(all)) // the order of each id
	for _, r := range all {
		oldest[r.Id] = r.Order
	}
	history := []*messages.Release{head}
	for _, r := range all {
		order, stored := oldest[head.Parent]
		// A release with the parent's id that is not older than head was published later, and is not the parent.
		deleted := head.Parent != "" && (!stored || order >= head.Order)
		// PushedTo is the branch on which a release was published, or empty for the main line.
		inLine := r.PushedTo == "" || r.PushedTo == head.PushedTo
		if r.Order < head.Order && (r.Id == head.Parent || (deleted && inLine)) {
			history = append(history, r)
			head = r
		}
	}
	return history
}
