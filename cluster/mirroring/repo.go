package mirroring

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"tiercel/cluster/model"
)

// Repo names a repository of a hub.
type Repo struct {
	Kind string // "models" or "datasets"
	Name string // "org/name" or "name"
}

var repoName = regexp.MustCompile(`^(\w[\w.-]{0,95}/)?\w[\w.-]{0,95}$`)

// ParseRepo parses [datasets/][ORG/]NAME, and reports whether it is valid.
func ParseRepo(text string) (Repo, bool) {
	r := Repo{"models", text}
	if name, ok := strings.CutPrefix(text, "datasets/"); ok {
		r = Repo{"datasets", name}
	}
	return r, r.Valid()
}

// Valid reports whether a hub can have the repository. A valid name needs no escaping in a URL.
func (r Repo) Valid() bool {
	// The URL of a model has no prefix, so these two organizations would collide with a hub's /api/ and /datasets/.
	org, _, _ := strings.Cut(r.Name, "/")
	return repoName.MatchString(r.Name) &&
		(r.Kind == "datasets" || (r.Kind == "models" && org != "api" && org != "datasets"))
}

// String returns the form that ParseRepo reads.
func (r Repo) String() string { return strings.TrimPrefix(r.Kind+"/"+r.Name, "models/") }

// Directory returns the directory with the repository's releases.
func (r Repo) Directory() string { return "/" + r.Kind + "/" + r.Name + "/" }

// RepoAt is the inverse of Directory. For any other directory, the result is not Valid.
func RepoAt(dir string) Repo {
	kind, name, _ := strings.Cut(strings.Trim(dir, "/"), "/")
	return Repo{kind, name}
}

// Containing returns the repositories whose directory can contain a path. They may not be Valid.
func Containing(path string) (repos []Repo) {
	segments := strings.SplitN(path, "/", 5) // "", the kind, one or two of the name, and the rest
	for n := 3; n < len(segments); n++ {
		repos = append(repos, Repo{segments[1], strings.Join(segments[2:n], "/")})
	}
	return repos
}

// ValidPath reports whether a relative path can be staged and published, and stays within a client's directory.
func (r Repo) ValidPath(relative string) bool {
	// The store reserves the first two names, and Git the third.
	special := func(segment string) bool {
		return segment == model.ReleaseSegment || segment == model.DirectoryMarker || strings.EqualFold(segment, ".git")
	}
	// The path must be valid below a staging address, whose length does not depend on the id, and must not name a
	// staging area itself. On Windows, a backslash could lead out of the directory into which a client downloads.
	return model.CheckPath(model.StagingAddress(r.Directory(), 0)+relative) == nil &&
		model.StagingOf(r.Directory()+relative) == "" && !strings.Contains(relative, `\`) &&
		!slices.ContainsFunc(strings.Split(relative, "/"), special)
}

// AllowList has patterns of the form that ParseRepo reads, in which "*" matches any part of a name.
type AllowList []string

// ValidPattern reports whether an allow-list may have a pattern. It must spell out its organization, because anyone
// can register the name of a local organization on a public hub.
func ValidPattern(pattern string) bool {
	_, valid := ParseRepo(strings.ReplaceAll(pattern, "*", "x"))
	org, _, _ := strings.Cut(strings.TrimPrefix(pattern, "datasets/"), "/")
	return valid && !strings.Contains(org, "*")
}

// Allows reports whether a pattern matches a repository.
func (l AllowList) Allows(r Repo) bool {
	return r.Valid() && slices.ContainsFunc(l, func(pattern string) bool {
		matches, _ := path.Match(pattern, r.String()) // a valid pattern is well-formed
		return matches
	})
}
