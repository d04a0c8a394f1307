package mirroring

import (
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	// Main is the revision that stands for the current release.
	Main = "main"
	// Author is the author of fetched releases. No principal can have this name.
	Author = "(mirror)"
	// MainTag marks the release that the mirror activated last.
	MainTag = "upstream-main"

	maxHops = 4
)

// IsLocal reports whether a directory has content that the mirror did not fetch. Such a name is never resolved
// upstream.
func IsLocal(releases []*messages.Release, hasFiles bool) bool {
	return len(releases) == 0 && hasFiles ||
		slices.ContainsFunc(releases, func(r *messages.Release) bool { return r.Author != Author })
}

// Follows reports whether main may move to a commit. It stays on a release that an operator has activated. current is
// nil if no release is current.
func Follows(current *messages.Release, commit string) bool {
	return current == nil || current.Name == commit || slices.Contains(current.Tags, MainTag)
}

// IsTag reports whether an upstream revision is kept as a tag of its commit.
func IsTag(revision, commit string) bool {
	return model.CheckReleaseTag(revision) == nil && revision != MainTag &&
		(!model.IsShortID(revision) || !strings.HasPrefix(commit, revision))
}

// Forward adds a mirror's id to the list of those that a request has passed. It reports false if the request is in a
// loop, or the list is malformed.
func Forward(via, id string) (string, bool) {
	ok := !strings.Contains(via, id) && len(via) < maxHops*len(id) && strings.Trim(via, "0123456789abcdef,") == ""
	return strings.TrimPrefix(via+","+id, ","), ok
}
