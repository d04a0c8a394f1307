package hub

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
	"tiercel/internal/data/commit"
	"tiercel/internal/env"
	"tiercel/messages"
)

// namePart matches an organization, or the name of a repository in it.
var namePart = regexp.MustCompile(`^\w([\w.-]{0,94}\w)?$`)

// whoami describes the caller. `hf auth login` stores a token under its display name.
func (c call) whoami() error {
	role := "read"
	// uploads is the class of the routes of a push. The role is "write" if the caller may change files on any path.
	if uploads.Needs.Check(c.Who) == nil {
		role = "write"
	}
	token := map[string]string{"displayName": "tiercel-" + cmp.Or(c.Who.Credential, c.Who.Name), "role": role}
	return c.AnswerValue(map[string]any{
		"type": "user", "name": c.Who.Name, "fullname": cmp.Or(c.Who.Subject, c.Who.Name), "orgs": []string{},
		"auth": map[string]any{"type": "access_token", "accessToken": token},
	})
}

// repoName names a repository in a body.
type repoName struct{ Name, Organization, Type string }

func (req repoName) target() (t target, _ error) {
	if t.kind = cmp.Or(req.Type, "model") + "s"; t.kind != "models" && t.kind != "datasets" {
		return t, invalid("Tiercel has models and datasets, but no Spaces or other types of repository")
	}
	organization := cmp.Or(req.Organization, noOrganization)
	if !namePart.MatchString(organization) || !namePart.MatchString(req.Name) {
		return t, invalid(`an organization and a name have 1 to 96 letters, digits, "_", and inner "." and "-"`)
	}
	t.repo = strings.TrimPrefix(organization+"/"+req.Name, noOrganization+"/")
	return t, nil
}

func (c call) getRelease(dir, ref string) (r *messages.Release, _ error) {
	err := c.retry(func(ctx context.Context) (err error) {
		r, err = c.releases.Get(ctx, dir, ref)
		return err
	})
	return r, err
}

// deleteRepo deletes the plain files, the pending objects and then the releases, so a repeat finishes an interrupted
// deletion.
func (c call) deleteRepo() (err error) {
	var req repoName
	if err := c.readAuditedJSON(&req); err != nil {
		return err
	}
	if c.target, err = req.target(); err != nil {
		return err
	}
	if err := c.authorizeChange(access.Destroy); err != nil {
		return err
	}
	dir := c.directory()
	all, err := c.releases.List(c.Context(), dir)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return notFound(c.Call, repoNotFound, "%s has no releases, so it is not a repository", dir)
	}
	if nested, err := c.releases.Directories(c.Context(), dir); err != nil {
		return err
	} else if len(nested) > 0 {
		return invalid("%s contains other repositories; delete them first", dir)
	}
	if err := c.deleteFiles(); err != nil {
		return err
	}
	// The list has the newest release first, so the oldest is deleted first.
	for _, r := range slices.Backward(all) {
		err := c.retry(func(ctx context.Context) error { return c.releases.Delete(ctx, dir, r.Name) })
		if err != nil && !isGone(err) {
			return err
		}
	}
	return c.AnswerValue(struct{}{})
}

// deleteFiles deletes the plain files of the repository, and the pending objects of all principals.
func (c call) deleteFiles() error {
	repo := commit.Repo{Pending: c.pending()}
	// Plain files are the ordinary files of the directory, as opposed to those that its releases store.
	remove := func(ctx context.Context, f **messages.ListedFile) error { return repo.DeleteFile(ctx, (*f).Path) }
	for after, more := "", true; more; more = after != "" {
		page, err := parse.ListVisible(c.Context(), c.Env.Gateway, &messages.List{
			// CheckedOnly waits for a master. A catalog that is behind could omit files, which would then remain.
			Header: &messages.Header{CheckedOnly: true}, Tenant: c.Tenant(), Prefix: c.directory(), After: after,
		})
		if err != nil {
			return err
		}
		if err := commit.Each(c.BaseContext(), env.Live{}, c.timeout(), page.GetFiles(), remove); err != nil {
			return err
		}
		after = page.Next
	}
	areas, err := c.releases.Stagings(c.Context())
	for _, area := range areas {
		// Each principal's pending objects are in a private staging area, whose destination is the repository.
		if err == nil && model.InPrivateStaging(area) && model.Destination(area) == c.directory() {
			err = c.releases.Discard(c.Context(), area)
		}
	}
	return err
}

// unsupported returns a handler that says what Tiercel lacks, and what to do instead.
func unsupported(what, instead string) func(call) error {
	return func(call) error { return invalid("Tiercel has no %s; %s", what, instead) }
}
