package release

import (
	"cmp"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file decides what a client's ref means, for every protocol (invariant 26). A ref that has ever had a meaning
// never falls back to one that a principal with fewer rights can create.

// Catalog has the facts about the refs of one tenant. Directories end with "/".
type Catalog interface {
	// Origin returns who has published in a directory, even if those releases are gone.
	Origin(dir string) messages.Origin
	// Exact returns the release with a name or a full id, the current one for model.LatestRelease, or nil.
	Exact(dir, ref string) *messages.Release
	// Tagged returns the release with a tag, the head of a branch, or nil.
	Tagged(dir, ref string) *messages.Release
	// Had reports whether a directory has ever had a ref as an id, a name, a tag or a branch.
	Had(dir, ref string) bool
	// Completions returns up to two ids or imported commits with a prefix that a directory has ever had.
	Completions(dir, short string) []string
	// Newest returns the newest named release of a directory, or nil.
	Newest(dir string) *messages.Release
	// HadCurrent reports whether a release has been current since the directory last had none at all.
	HadCurrent(dir string) bool
	// HasPath reports whether a release has a file or a subdirectory.
	HasPath(r *messages.Release, path string) bool
}

// Status is the outcome of resolving a ref.
type Status uint8

// The values of Status. Only Unknown lets a caller look for another meaning, such as a plain path.
const (
	Unknown   Status = iota // the ref has never had a meaning
	Found                   // it means one release
	Gone                    // its release was deleted, or its tag or branch has ended
	Upstream                // the directory is mirrored, and only the upstream knows whether it has the ref
	Ambiguous               // it is a short id that has had several meanings
	Contested               // an inner and an outer directory claim it
)

// Meaning is a resolved ref.
type Meaning struct {
	Status    Status
	Release   *messages.Release // only if Found
	Directory string            // that has decided; empty if Unknown
	Rival     string            // if Contested: the other directory

	short bool // the ref has matched the beginning of an id
}

// Live reports whether the ref matches a release that exists, even if it cannot be used.
func (m Meaning) Live() bool {
	return m.Status == Found || m.Status == Ambiguous || m.Status == Contested
}

// Resolve returns what a ref means in exactly one directory. The order is: the current release, a name or a full id; a
// tag or a branch; a short id.
func Resolve(n Catalog, dir, ref string) Meaning {
	r := n.Exact(dir, ref)
	if r == nil {
		r = n.Tagged(dir, ref)
	}
	m := Meaning{Status: Found, Release: r, Directory: dir}
	// A name or tag that looks like a short id may also match an id, which complete checks below.
	if r != nil && !model.IsShortID(ref) {
		return m
	}
	origin := n.Origin(dir)
	switch {
	case r != nil:
	// The upstream may have a tag or branch that was never fetched.
	case origin == messages.Origin_ORIGIN_MIRROR && !model.IsReleaseID(ref):
		m.Status = Upstream
	case n.Had(dir, ref), ref == model.LatestRelease && origin != messages.Origin_ORIGIN_NONE:
		m.Status = Gone
	default:
		m = Meaning{}
	}
	// A mirrored directory has no short ids. Every reader can have a commit mirrored, and anybody can choose the first
	// digits of a commit upstream, so a reader could give a short id a meaning.
	if !model.IsShortID(ref) || origin == messages.Origin_ORIGIN_MIRROR {
		return m
	}
	return complete(n, dir, ref, m)
}

// complete resolves a ref that has the form of a short id. asName is its meaning as a name, tag or branch. Deleted
// releases count, too, so that a deletion never makes an ambiguous ref mean the release that remains.
func complete(n Catalog, dir, ref string, asName Meaning) Meaning {
	ids := n.Completions(dir, ref)
	if len(ids) == 0 {
		return asName
	}
	r := asName.Release
	for _, id := range ids {
		r = cmp.Or(r, n.Exact(dir, id))
	}
	m := Meaning{Status: Found, Directory: dir, short: true}
	switch {
	case r == nil:
		m.Status = Gone
	case len(ids) > 1 || asName.Status != Unknown:
		m.Status = Ambiguous
	default:
		m.Release = r
	}
	return m
}

// ResolvePath returns what a ref means for a path, in the deepest directory above it that has such a release. The path
// "/models/llm/" includes that directory, and "/models/llm" does not. Nested directories can have different
// publishers, so the result is Contested if another one has a claim to the ref.
func ResolvePath(n Catalog, path, ref string) Meaning {
	var found Meaning
	var others []Meaning
	// The added "x" makes a path that ends with "/" begin with that directory itself.
	for dir := parent(path + "x"); dir != ""; dir = parent(dir) {
		if n.Origin(dir) == messages.Origin_ORIGIN_NONE {
			continue
		}
		m := Resolve(n, dir, ref)
		switch {
		// A full id needs no search for rivals. The catalog records each id permanently (a binding).
		case m.Status == Found && model.IsReleaseID(ref): // bindings keep it out of inner and outer directories
			return m
		case ref == model.LatestRelease && m.Status == Found:
			return contestLatest(n, path, m)
		// The directory has releases, but none is current. The result is Gone, not the release of an outer directory.
		case ref == model.LatestRelease && n.Newest(dir) != nil: // its current release was deleted
			return m
		case m.Live() && !found.Live():
			found = m
		case m.Status != Unknown:
			others = append(others, m)
		}
		if m.Status == Upstream { // an outer name must not stand in for a tag that is not fetched yet
			break
		}
	}
	if !found.Live() && len(others) > 0 {
		return others[0]
	}
	for _, other := range others {
		if found.Status == Found && contests(other, found, path, ref) {
			return Meaning{Status: Contested, Directory: found.Directory, Rival: other.Directory}
		}
	}
	return found
}

// contests reports whether the meaning of a ref in another directory above a path rules out the release that was found.
func contests(other, found Meaning, path, ref string) bool {
	switch {
	// The search stops at a mirrored directory, so this is an outer one. A ref that it has not fetched is no claim.
	case other.Status == Upstream:
		return false
	// A short id that has ever had another meaning always fails, even if the client has chosen the directory.
	case other.short || found.short:
		return true
	case path == found.Directory: // the client has chosen the directory
		return false
	case other.Live():
		return true
	}
	// The other ref has ended. This one takes its place only if its author may delete in both directories. Both are
	// prefixes of path, so their lengths order them: a denial at or below the outer one rules the release out.
	return len(Undeletable(found.Release, ref)) >= min(len(other.Directory), len(found.Directory))
}

// contestLatest rejects the current release of a directory for a path that an outer directory publishes, too.
func contestLatest(n Catalog, path string, found Meaning) Meaning {
	if path == found.Directory {
		return found
	}
	for dir := parent(found.Directory); dir != ""; dir = parent(dir) {
		if n.Origin(dir) == messages.Origin_ORIGIN_NONE {
			continue
		}
		r := n.Exact(dir, model.LatestRelease)
		if r == nil && n.HadCurrent(dir) { // deleting that release must not hand its paths to the inner directory
			r = n.Newest(dir)
		}
		if r != nil && n.HasPath(r, path) {
			return Meaning{Status: Contested, Directory: found.Directory, Rival: dir}
		}
	}
	return found
}

// parent returns the directory that contains a file or a directory, or "" for the root, which has no releases.
func parent(path string) string {
	end := strings.LastIndexByte(strings.TrimSuffix(path, "/"), '/')
	if end <= 0 {
		return ""
	}
	return path[:end+1]
}

// RefKind says in which way a ref names a release.
type RefKind uint8

// The values of RefKind.
const (
	ByLatest RefKind = iota
	ByID             // also an upstream commit
	ByName
	ByTag
	ByBranch
	ByShortID
	RefKinds // their number
)

// KindOf returns in which way a ref names the release that it was resolved to.
func KindOf(r *messages.Release, ref string) RefKind {
	switch {
	case ref == model.LatestRelease:
		return ByLatest
	case model.IsReleaseID(ref):
		return ByID
	case ref == r.Name:
		return ByName
	case slices.Contains(r.Tags, ref):
		return ByTag
	case slices.Contains(r.Branches, ref):
		return ByBranch
	}
	return ByShortID
}
