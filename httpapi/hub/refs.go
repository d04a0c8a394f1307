package hub

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/httpapi/parse"
	"tiercel/internal/data/releases"
	"tiercel/internal/data/upstream"
	"tiercel/messages"
)

// sendRefs answers with the branches and the tags. It lists only refs that no lifecycle rule can delete, so the name of
// a release counts as a tag only if the release is kept or has a tag. It adds the refs of an upstream that are not
// mirrored yet.
func (c call) sendRefs(remote upstream.Refs) error {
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
	// A mirror stores both kinds as tags. The upstream knows which is which, and resolves refs/tags/NAME.
	mirrored := map[string]bool{}
	upstreamKind := map[string]string{}
	for _, r := range remote.Branches {
		upstreamKind[r.Name] = "branch"
	}
	for _, r := range remote.Tags {
		upstreamKind[r.Name] = "tag"
	}
	for _, r := range all {
		names := r.Tags
		id := releases.CommitID(r)
		// A name that was generated for a commit, or that is an upstream's hash, is not shown as a tag.
		if releases.HasOwnName(r) && (r.Keep || len(r.Tags) > 0) && !slices.Contains(r.Tags, r.Name) {
			names = append([]string{r.Name}, names...)
		}
		for _, name := range names {
			// An upstream's tag is added from remote.Tags below.
			switch upstreamKind[name] {
			case "":
				refs["tags"] = append(refs["tags"], ref{name, "refs/tags/" + name, id})
			case "branch":
				mirrored[name] = true
				refs["branches"] = append(refs["branches"], ref{name, "refs/heads/" + name, id})
			}
		}
		for _, name := range r.Branches {
			refs["branches"] = append(refs["branches"], ref{name, "refs/heads/" + name, id})
		}
		if r.Current {
			refs["branches"] = slices.Insert(refs["branches"], 0, ref{mainRevision, "refs/heads/" + mainRevision, id})
		}
	}
	for _, r := range remote.Branches {
		if !mirrored[r.Name] {
			refs["branches"] = append(refs["branches"], ref{r.Name, "refs/heads/" + r.Name, r.TargetCommit})
		}
	}
	for _, r := range remote.Tags {
		refs["tags"] = append(refs["tags"], ref{r.Name, "refs/tags/" + r.Name, r.TargetCommit})
	}
	return c.AnswerValue(refs)
}

// maxCommits is the size of a page of the history, unless the client asks for a smaller one.
const maxCommits = 1000

// sendCommits answers with a page of a release and its ancestors, newest first.
func (c call) sendCommits(head *messages.Release) error {
	all, err := c.releases.List(c.Context(), head.Directory)
	if err != nil {
		return err
	}
	history := release.History(head, all)
	query := c.HTTP.QueryArgs()
	h := &c.HTTP.Response.Header
	limit := min(cmp.Or(query.GetUintOrZero("limit"), maxCommits), maxCommits)
	// The bound keeps page*limit from overflowing.
	page := min(query.GetUintOrZero("p"), len(history))
	h.Set("X-Total-Count", strconv.Itoa(len(history)))
	if history = history[min(page*limit, len(history)):]; len(history) > limit {
		history = history[:limit]
		h.Set("Link", fmt.Sprintf(`<%s%scommits/%s?p=%d&limit=%d>; rel="next"`,
			c.Origin(), c.apiURL(), head.Id, page+1, limit))
	}
	commits := []map[string]any{}
	for _, r := range history {
		title, message, _ := strings.Cut(cmp.Or(r.Message, releases.Label(r)), "\n")
		authors := []map[string]string{}
		if r.Author != "" {
			authors = append(authors, map[string]string{"user": r.Author})
		}
		commits = append(commits, map[string]any{
			"id": releases.CommitID(r), "title": title, "message": strings.TrimSpace(message), "date": createdAt(r),
			"authors": authors,
		})
	}
	return c.AnswerValue(commits)
}

// releaseAt returns the release that a revision means.
func (c call) releaseAt(revision string) (*messages.Release, error) {
	c.revision = revision
	r, err := c.getRelease(c.directory(), cmp.Or(c.expanded, c.ref()))
	// A deleted release is still found by its id while a lease keeps it readable, but nothing new may refer to it.
	if isGone(err) || (err == nil && (r.Deleted || !c.admits(r))) {
		return nil, c.explainMissing(revision)
	}
	return r, err
}

// createTag names the release of a revision. Clients with exist_ok take a conflict for success, so it means only that
// the tag exists, and is safe from rules.
func (c call) createTag() error {
	if err := c.authorizeChange(access.Publish); err != nil {
		return err
	}
	var req struct{ Tag string }
	if err := c.readAuditedJSON(&req); err != nil {
		return err
	}
	r, err := c.releaseAt(c.revision)
	if err != nil {
		return err
	}
	if !slices.Contains(r.Tags, req.Tag) {
		err = c.retry(func(ctx context.Context) error {
			_, err := c.releases.Tag(ctx, c.directory(), r.Name, req.Tag, false)
			return err
		})
		if model.CodeOf(err) != model.CodeConflict {
			return c.AnswerEmpty(err)
		}
		// The name may be taken by something other than a tag. That must not look like a success.
		if owner, _ := c.getRelease(c.directory(), req.Tag); !slices.Contains(owner.GetTags(), req.Tag) {
			return invalid("%s", parse.MessageOf(err))
		}
	}
	return model.Errorf(model.CodeConflict, "tag", "the tag %s already exists", req.Tag)
}

// createBranch creates a branch at a revision, or with overwrite moves it there. For main, that is a promotion.
// Libraries call it before each push with a revision, and take a conflict for success.
func (c call) createBranch() error {
	branch, err := c.branchOf(c.revision)
	if err := cmp.Or(c.authorizeChange(access.Publish), err); err != nil {
		return err
	}
	var req struct {
		StartingPoint          string
		Overwrite, EmptyBranch bool
	}
	if size, _ := c.BodySize(); size != 0 {
		if err := c.readAuditedJSON(&req); err != nil {
			return err
		}
	}
	if req.EmptyBranch {
		return invalid("a release cannot be empty, so a branch must start at a commit")
	}
	head, err := c.getRelease(c.directory(), cmp.Or(branch, model.LatestRelease))
	exists := model.Errorf(model.CodeConflict, "create branch", "the branch %s already exists", c.revision)
	switch {
	case err != nil && !isGone(err):
		return err
	// The name may also resolve as a tag or a release, which is not an existing branch.
	case err == nil && !req.Overwrite && (branch == "" || slices.Contains(head.Branches, branch)):
		return exists
	}
	start, err := c.releaseAt(cmp.Or(req.StartingPoint, mainRevision))
	if err != nil {
		return err
	}
	switch err := c.moveBranch(branch, head.GetId(), start.Name); {
	// A concurrent request has created the branch since the check above.
	case model.ReasonOf(err) == model.ReasonIfCurrent && !req.Overwrite:
		return exists
	// The branch was not created, but a client would take a conflict for success.
	case model.CodeOf(err) == model.CodeConflict:
		return invalid("%s", parse.MessageOf(err))
	case err != nil:
		return err
	}
	return c.AnswerValue(struct{}{})
}

// moveBranch moves a branch, or with an empty name main, from one release to another.
func (c call) moveBranch(branch, from, to string) error {
	if branch != "" {
		return c.retry(func(ctx context.Context) error {
			_, err := c.releases.SetBranch(ctx, c.directory(), to, branch, from)
			return err
		})
	}
	// Moving main also replaces the plain files of the directory, which Publish does not cover.
	if err := c.authorizeChange(access.Activate); err != nil {
		return err
	}
	_, err := c.releases.Activate(c.BaseContext(), c.directory(), to, &from)
	return err
}

func (c call) deleteTag() error { return c.deleteRef(c.releases.Untag, "refs/heads/") }

func (c call) deleteBranch() error { return c.deleteRef(c.releases.DeleteBranch, "refs/tags/") }

// deleteRef removes the tag or the branch that is the request's revision. otherKind begins the revisions that
// cannot mean it.
func (c call) deleteRef(remove func(ctx context.Context, dir, ref string) error, otherKind string) error {
	if err := c.authorizeChange(access.Publish, access.Destroy); err != nil {
		return err
	}
	if c.ref() == model.LatestRelease {
		return invalid("main cannot be deleted; move it with 'tiercel release activate', or delete the repository")
	}
	if strings.HasPrefix(c.revision, otherKind) {
		return notFound(c.Call, revisionNotFound, "%q is not a %s", parse.Clip(c.revision), c.resource)
	}
	attempts := 0
	return c.AnswerEmpty(c.retry(func(ctx context.Context) error {
		attempts++
		switch err := remove(ctx, c.directory(), c.ref()); {
		case !isGone(err):
			return err
		case attempts > 1: // an earlier attempt may have succeeded
			return nil
		}
		return notFound(c.Call, revisionNotFound, "%s has no %s %q; if that is the name of a release, use: "+
			"tiercel release rm", c.repo, c.resource, parse.Clip(c.revision))
	}))
}
