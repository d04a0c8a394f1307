package hub

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
	"tiercel/internal/data/commit"
	"tiercel/internal/data/releases"
)

// initialFile makes a new repository exist, because a release cannot be empty. The public hub creates it, too.
const initialFile, initialContent = ".gitattributes", "*.safetensors filter=lfs diff=lfs merge=lfs -text\n"

// createRepo makes the first release of a repository.
func (c call) createRepo() (err error) {
	var req struct {
		repoName
		audience
		Files []operation
		Sdk   string
	}
	if err := c.readJSON(&req); err != nil {
		return err
	}
	c.AuditDecoded(req.repoName) // the content of files must not reach the audit log
	if req.Sdk != "" {
		req.Type = "space" // the error then names the real limit
	}
	if c.target, err = req.target(); err != nil {
		return err
	}
	return c.create(req.audience, func(ctx context.Context, draft *commit.Draft) error {
		draft.Describe("initial commit", nil)
		if err := draft.AddFile(ctx, initialFile, []byte(initialContent)); err != nil {
			return err
		}
		for _, f := range req.Files {
			if err := (line{"file", f}).addTo(ctx, draft); err != nil {
				return err
			}
		}
		return nil
	})
}

// duplicateRepo makes a repository whose first release has the files of main.
func (c call) duplicateRepo() (err error) {
	var req struct {
		Repository string
		audience
	}
	if err := c.readAuditedJSON(&req); err != nil {
		return err
	}
	// c stays the call for the source, which the URL names. to is the same call for the new repository.
	to := c
	name := repoName{Type: strings.TrimSuffix(c.kind, "s")}
	name.Organization, name.Name, _ = strings.Cut(req.Repository, "/")
	if to.target, err = name.target(); err != nil {
		return err
	}
	// The duplicate reveals the names and the content of all files of the source.
	for _, op := range []*access.Operation{access.List, access.CopyFrom} {
		if err := c.Authorize(op, access.Tree, c.directory()); err != nil {
			return err
		}
	}
	// It also brings their tags.
	if err := to.Authorize(access.PublishFrom, access.Tree, to.directory()); err != nil {
		return err
	}
	return to.create(req.audience, func(ctx context.Context, draft *commit.Draft) (err error) {
		// The source may be a repository of an upstream hub that has no release here yet.
		if c.expanded, err = c.ensureMirrored(); err != nil {
			return err
		}
		source, err := c.releaseAt(c.revision)
		if err != nil {
			return err
		}
		draft.Describe(fmt.Sprintf("Duplicate of %s at %s", c.repo, releases.CommitID(source)), nil)
		return draft.AddRelease(ctx, source, c.PermitWithin(c.directory()), c.Env.Leases)
	})
}

// create authorizes and publishes the first release of the repository, with the files that fill adds.
func (c call) create(readers audience, fill func(context.Context, *commit.Draft) error) error {
	if err := c.authorizePush(); err != nil {
		return err
	}
	// This also applies to an existing repository, into which a client with exist_ok=True would upload.
	if readers.asksForPrivate() && c.MayBePublic(c.directory()) {
		return c.checkAudience(readers)
	}
	exists := model.Errorf(model.CodeConflict, "create repository",
		"%s already exists; pass exist_ok=True to use it", c.repo).With(detailURL, c.repoURL())
	if _, err := c.getRelease(c.directory(), model.LatestRelease); err == nil {
		c.Confirms = true // a client with exist_ok=True takes this error for a success
		return exists
	} else if !isGone(err) {
		return err
	}
	if err := c.checkNewName(); err != nil {
		return err
	}
	if err := c.checkAudience(readers); err != nil {
		return err
	}
	switch err := commit.Create(c.BaseContext(), c.releases, c.pending(), c.Who.Name, fill); {
	// A concurrent request has created it since the check above.
	case model.ReasonOf(err) == model.ReasonIfCurrent:
		c.Confirms = true
		return exists
	case model.CodeOf(err) == model.CodeConflict: // a client would take it for an existing repository
		return invalid("%s", parse.MessageOf(c.nameUnpublished(err)))
	case err != nil:
		return err
	}
	return c.AnswerValue(map[string]string{"url": c.repoURL(), "name": c.repo, "id": c.repo})
}

// checkNewName rejects a name whose URLs are ambiguous, or whose directory is in another repository.
func (c call) checkNewName() error {
	first, name, nested := strings.Cut(c.repo, "/")
	// As the first segment of a URL, these words select the API or a kind of repository, or stand for no organization.
	// After a name, ".git" begins the URL of LFS, and the three other words could be taken for a resource of the
	// repository (see parseTarget).
	if slices.Contains([]string{"api", "models", "datasets", "spaces", noOrganization}, first) ||
		strings.HasSuffix(c.repo, ".git") || oneOf("resolve", "refs", "auth-check")(name) {
		return invalid("the name %s is reserved; choose another one", c.repo)
	}
	if !nested {
		return nil
	}
	if _, err := c.getRelease("/"+c.kind+"/"+first+"/", model.LatestRelease); !isGone(err) {
		if err != nil {
			return err
		}
		return invalid("%s is a repository, so it cannot be an organization; choose another one", first)
	}
	return nil
}
