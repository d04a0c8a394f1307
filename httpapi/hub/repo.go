package hub

import (
	"context"
	"time"

	"tiercel/internal/releases"
	"tiercel/messages"
)

// The protocol has no pages for the files in the description of a repository, so a large release is described without
// them. Clients then list its tree. A shortened list would make them download a part of the release without an error.
const (
	maxSiblings         = 10_000
	maxSiblingPathBytes = 1 << 20
)

type sibling struct {
	Path string `json:"rfilename"`
	Size uint64 `json:"size"`
}

// sendInfo answers with the description of a repository at one release.
func (c call) sendInfo(r *messages.Release) error {
	siblings, err := siblingsOf(c.Context(), c.releases, r)
	if err != nil {
		return err
	}
	return c.answer(map[string]any{
		"id": c.repo, "sha": r.Id, "lastModified": createdAt(r), "siblings": siblings, "tags": []string{},
		"private": true,
	})
}

// siblingsOf returns all files of a release, or nil if they exceed the limits.
func siblingsOf(ctx context.Context, s releases.Service, r *messages.Release) (all []sibling, _ error) {
	bytes := 0
	for after, more := "", r.Files <= maxSiblings; more; more = after != "" {
		page, err := s.ListFiles(ctx, r, &messages.List{After: after})
		if err != nil {
			return nil, err
		}
		for _, f := range page.Files {
			all = append(all, sibling{f.Path[len(r.Directory):], f.Row.GetSizeBytes()})
			bytes += len(f.Path)
		}
		if bytes > maxSiblingPathBytes {
			return nil, nil
		}
		after = page.Next
	}
	return all, nil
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
