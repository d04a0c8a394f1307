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
	// MainTag marks the release that the mirror activated last.
	MainTag = "upstream-main"

	// maxHops limits a chain of mirrors in which each is the upstream of the previous one.
	maxHops = 4
)

// IsLocal reports whether a repository has ever had a release that the mirror did not create, or has other content that
// a mirrored release would replace. Such a name is not resolved upstream. dirs describes its directory. Such content is
// plain files where nothing was ever published, or releases of a directory below.
func IsLocal(repo Repo, dirs *messages.ReleaseDirectories, hasFiles bool) bool {
	return dirs.Origin == messages.Origin_ORIGIN_LOCAL || (dirs.Origin == messages.Origin_ORIGIN_NONE && hasFiles) ||
		slices.ContainsFunc(dirs.Directories, func(dir string) bool { return dir != repo.Directory() })
}

// Follows reports whether main may move to a commit. It stays on a release that an operator has activated. The mirror's
// own activations carry MainTag. An operator's release that is the upstream's commit anyway is followed, too, and so
// gets the tag.
func Follows(current *messages.Release, commit string) bool {
	return current.Name == commit || slices.Contains(current.Tags, MainTag)
}

// minAbbreviation is the number of digits from which Git expands the beginning of a commit, in either case.
const minAbbreviation = 4

// IsTag reports whether an upstream revision is kept as a tag of its commit. An abbreviation is not: a reader could
// otherwise give its own commit the name of a tag that the upstream will create later.
func IsTag(revision, commit string) bool {
	abbreviates := len(revision) >= minAbbreviation && strings.HasPrefix(commit, strings.ToLower(revision))
	return model.CheckReleaseTag(revision) == nil && revision != MainTag && !abbreviates
}

// IsAlwaysForwarded reports whether only the upstream may resolve a revision. The mirror stores tags and branches
// alike, so it cannot answer for one that states its kind. "latest" means something else in this store.
func IsAlwaysForwarded(revision string) bool {
	for _, kind := range []string{"refs/tags/", "refs/heads/"} {
		if name, qualified := strings.CutPrefix(revision, kind); qualified {
			return name == model.LatestRelease || model.CheckReleaseTag(name) == nil
		}
	}
	return revision == model.LatestRelease
}

// Forward adds a mirror's id to the list of those that a request has passed. It reports false if the request is in a
// loop, or the list is malformed.
func Forward(via, id string) (string, bool) {
	// via has hex ids of equal length, separated by commas, so its length counts the hops.
	ok := !strings.Contains(via, id) && len(via) < maxHops*len(id) && strings.Trim(via, "0123456789abcdef,") == ""
	return strings.TrimPrefix(via+","+id, ","), ok
}
