package hub

import (
	"time"

	"tiercel/messages"
)

// sendInfo answers with the description of a repository at one release.
func (c call) sendInfo(r *messages.Release) error {
	type sibling struct {
		Path string `json:"rfilename"`
		Size uint64 `json:"size"`
	}
	files, err := c.releases.AllFiles(c.Context(), r)
	if err != nil {
		return err
	}
	siblings := make([]sibling, len(files))
	for i, f := range files {
		siblings[i] = sibling{f.Path[len(r.Directory):], f.Row.GetSizeBytes()}
	}
	return c.answer(map[string]any{
		"id": c.repo, "sha": r.Id, "lastModified": createdAt(r), "siblings": siblings, "tags": []string{},
		"private": true,
	})
}

// sendRefs answers with the releases as tags, and the current one as the branch "main".
func (c call) sendRefs() error {
	type ref struct {
		Name   string `json:"name"`
		Ref    string `json:"ref"`
		Commit string `json:"targetCommit"`
	}
	all, err := c.allReleases()
	if err != nil {
		return err
	}
	refs := map[string][]ref{"branches": {}, "tags": {}, "converts": {}, "pullRequests": {}}
	for _, r := range all {
		refs["tags"] = append(refs["tags"], ref{r.Name, "refs/tags/" + r.Name, r.Id})
		if r.Current {
			refs["branches"] = []ref{{mainRevision, "refs/heads/" + mainRevision, r.Id}}
		}
	}
	return c.answer(refs)
}

// sendCommits answers with a release and the older ones, newest first.
func (c call) sendCommits(newest *messages.Release) error {
	all, err := c.releases.List(c.Context(), newest.Directory)
	if err != nil {
		return err
	}
	commit := func(r *messages.Release) map[string]any {
		return map[string]any{"id": r.Id, "title": r.Name, "message": "", "date": createdAt(r), "authors": []string{}}
	}
	commits := []map[string]any{commit(newest)}
	for _, r := range all {
		if r.Order < newest.Order {
			commits = append(commits, commit(r))
		}
	}
	return c.answer(commits)
}

// createdAt returns the time of a release in the only form that clients parse.
func createdAt(r *messages.Release) string {
	return time.UnixMilli(r.CreatedUnixMs).UTC().Format("2006-01-02T15:04:05.000Z")
}
