package hub

import (
	"net/url"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/httpapi/parse"
)

// Prefix is where the endpoint begins.
const Prefix = "/hub"

// mainRevision stands for the current release.
const mainRevision = release.Main

// noOrganization makes "_/name" mean the repository "name". Clients need an organization in order to push.
const noOrganization = "_"

// target is what the path of a request names:
//
//	/hub[/datasets]/REPO/(resolve|raw)/REVISION/PATH
//	/hub[/datasets]/REPO.git/info/lfs/objects/batch
//	/hub/api/(models|datasets)/REPO[/RESOURCE[/REVISION[/PATH]]]
//
// REPO is "name" or "org/name". The target of any other route has only a resource.
type target struct {
	kind     string // "models" or "datasets"
	repo     string
	padded   bool // the request has noOrganization before the repository
	resource string
	revision string
	path     string // relative to the repository; empty for its root
}

// batchResource follows the name of a repository directly.
const batchResource = ".git/info/lfs/objects/batch"

// parseTarget reads a path as it is on the wire. A revision may hold an escaped slash, so the path is split first.
func parseTarget(raw string) (t target, err error) {
	whole := strings.TrimPrefix(raw, Prefix)
	if strings.HasPrefix(whole, "//") { // the client's endpoint ends with a slash
		whole = whole[1:]
	}
	if isResource(whole) {
		return target{resource: whole}, nil
	}
	unknown := model.Errorf(model.CodeNotFound, "route request",
		"%q is not served: Tiercel has only the files, commits and tags of models and datasets", parse.Clip(raw))
	rest, isAPI := strings.CutPrefix(whole, "/api/")
	rest, isBatch := strings.CutSuffix(rest, batchResource)
	segments := strings.Split(strings.TrimPrefix(rest, "/"), "/")
	// follows reports whether a segment is the resource that follows the repository: "resolve" or "raw" outside of the
	// API, and any other within it.
	follows := func(segment string) bool {
		if segment == "raw" { // after "resolve", it is a revision
			return !isBatch && !isAPI && segments[1] != "resolve"
		}
		return !isBatch && isResource(segment) && isAPI != (segment == "resolve")
	}
	t.kind = "models"
	t.resource = "revision"
	t.revision = mainRevision
	if isBatch {
		t.resource = batchResource
	}
	if segments[0] == "datasets" || (isAPI && segments[0] == "models") {
		t.kind = segments[0]
		segments = segments[1:]
	} else if isAPI {
		return t, unknown
	}
	// A repository has one or two segments, and may be named like a resource. Two are tried first.
	var n int // segments of the repository
	switch {
	case len(segments) > 2 && follows(segments[2]):
		n = 2
	case isAPI && len(segments) == 2 && segments[1] != "refs" && segments[1] != "auth-check":
		n = 2 // such as acme/tag: other resources are followed by a revision
	case len(segments) > 1 && follows(segments[1]):
		n = 1
	// No resource follows: this is the description of a repository, or its LFS batch.
	case isAPI != isBatch && (len(segments) == 1 || len(segments) == 2):
		n = len(segments)
	default:
		return t, unknown
	}
	if t.repo, err = unescape(segments[:n]); err != nil {
		return t, err
	}
	t.repo, t.padded = strings.CutPrefix(t.repo, noOrganization+"/")
	if len(segments) > n {
		t.resource = segments[n]
	}
	if t.resource == "raw" { // there are no LFS pointers, so both mean the content
		t.resource = "resolve"
	}
	if len(segments) > n+1 {
		if t.revision, err = unescape(segments[n+1 : n+2]); err != nil {
			return t, err
		}
	}
	// A single slash after the revision means the root.
	if len(segments) > n+2 && (len(segments) > n+3 || segments[n+2] != "") {
		t.path, err = unescape(segments[n+2:])
	}
	return t, err
}

// unescape returns the relative path that segments spell, without a last slash. It rejects "..", also in escaped form.
func unescape(segments []string) (string, error) {
	path, err := parse.DecodePath([]byte("/"+strings.Join(segments, "/")), func(path string) error {
		return model.CheckPath(strings.TrimSuffix(path, "/"))
	})
	return strings.Trim(path, "/"), err
}

// directory returns the directory of the repository.
func (t target) directory() string { return "/" + t.kind + "/" + t.repo + "/" }

// fullName returns the name of the repository with an organization.
func (t target) fullName() string {
	if strings.Contains(t.repo, "/") {
		return t.repo
	}
	return noOrganization + "/" + t.repo
}

// spelling returns the name of the repository as the request has it.
func (t target) spelling() string {
	if t.padded {
		return t.fullName()
	}
	return t.repo
}

// filesURL and apiURL return the paths below which the files and the descriptions of the repository are served.
func (t target) filesURL() string {
	return escape(Prefix + strings.TrimPrefix("/"+t.kind, "/models") + "/" + t.spelling() + "/resolve/")
}

func (t target) apiURL() string { return escape(Prefix + "/api/" + t.kind + "/" + t.spelling() + "/") }

// escape writes a path for a URL or a cookie.
func escape(path string) string {
	segments := strings.Split(path, "/")
	for i, s := range segments {
		segments[i] = url.PathEscape(s)
	}
	return strings.Join(segments, "/")
}
