package release

import (
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Main is the hub's name for the current release.
const Main = "main"

const tagsPrefix, headsPrefix = "refs/tags/", "refs/heads/"

// Revision is a ref as the clients of a hub write it, such as "main", "v2" or "refs/tags/v2".
type Revision string

// IsTag reports whether the revision excludes branches.
func (v Revision) IsTag() bool { return strings.HasPrefix(string(v), tagsPrefix) }

// Ref returns the ref to resolve. It may be malformed.
func (v Revision) Ref() string {
	if tag, isTag := strings.CutPrefix(string(v), tagsPrefix); isTag {
		return tag
	}
	ref := strings.TrimPrefix(string(v), headsPrefix)
	if ref == Main || v == "HEAD" {
		return model.LatestRelease
	}
	return ref
}

// Admits reports whether the revision means the release that its Ref was resolved to. Every publisher can move a
// branch, so one must not stand in for a tag. Mirrors and imports store the upstream's branches as tags. Any reader can
// make a mirror do that, so only the upstream can tell which of a mirror's tags are genuine.
func (v Revision) Admits(r *messages.Release) bool {
	switch kind := KindOf(r, v.Ref()); {
	case v.IsTag():
		return (kind == ByTag && !r.Mirrored()) || kind == ByName
	case strings.HasPrefix(string(v), headsPrefix):
		return kind == ByLatest || kind == ByBranch || (kind == ByTag && model.IsReleaseID(r.Name))
	}
	return true
}
