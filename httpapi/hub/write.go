package hub

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/request"
	"tiercel/internal/data/commit"
	"tiercel/internal/data/pending"
	"tiercel/internal/env"
)

// authorizeChange returns an error unless the caller may do all of ops with the whole repository, and clients may
// change it.
func (c call) authorizeChange(ops ...*access.Operation) error {
	for _, op := range ops {
		if err := c.Authorize(op, access.Tree, c.directory()); err != nil {
			return err
		}
	}
	if err := c.checkNotMirrored(); err != nil {
		return err
	}
	return model.CheckReleaseDirectory(c.directory())
}

// authorizePush requires what a commit will need, so that no content is sent in vain. A commit writes files, and
// publishes a release that may replace the content of the directory (Activate).
func (c call) authorizePush() error { return c.authorizeChange(access.Write, access.Activate) }

// branchOf returns the branch that a revision names, or "" for main. It rejects pull requests.
func (c call) branchOf(revision string) (string, error) {
	branch := strings.TrimPrefix(revision, "refs/heads/")
	switch {
	case c.HTTP.QueryArgs().GetBool("create_pr") || strings.HasPrefix(revision, "refs/pr/"):
		return "", invalid("Tiercel has no pull requests; push to a branch or to main, without create_pr")
	case branch == mainRevision:
		return "", nil
	}
	return branch, model.CheckReleaseTag(branch)
}

// pending returns the objects that the caller has uploaded to the repository.
func (c call) pending() pending.Objects {
	objects := pending.Of(c.Env.Gateway, env.Live{}, c.Tenant(), c.directory(), c.Who)
	objects.Space = &c.Env.PendingSpace
	return objects
}

func invalid(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "push", format, args...)
}

// beginPush authorizes a step of a push, and returns the repository at the head of its branch.
func (c call) beginPush(revision string) (commit.Repo, error) {
	repo := commit.Repo{Releases: c.releases, Pending: c.pending()}
	var err error
	repo.Branch, err = c.branchOf(revision)
	if err := cmp.Or(c.authorizePush(), err); err != nil {
		return repo, err
	}
	// This is nil if the caller may not read the whole repository. Knowing a hash then gives no access to its files.
	repo.Readable = c.PermitWithin(c.directory())
	repo.MayTag = c.May(access.SetTags, access.Tree, c.directory())
	head := cmp.Or(repo.Branch, model.LatestRelease)
	switch repo.Current, err = c.getRelease(c.directory(), head); {
	case isGone(err):
		return repo, c.explainMissing(head)
	case err == nil && repo.Branch != "" && !slices.Contains(repo.Current.Branches, repo.Branch):
		return repo, invalid("%s is a tag or a commit, which cannot change; push to a branch", repo.Branch)
	}
	return repo, err
}

// repoURL returns the URL of the repository in the only form that all versions of the client parse: with its kind and
// an organization.
func (c call) repoURL() string { return c.Origin() + escape(Prefix+"/"+c.kind+"/"+c.fullName()) }

func (c call) timeout() time.Duration { return c.Env.Config.RequestTimeout }

func (c call) retry(step func(context.Context) error) error {
	return commit.Retry(c.BaseContext(), env.Live{}, c.timeout(), step)
}

// reserve takes memory until the handler returns. It waits briefly for it, for requests that clients do not repeat.
func (c call) reserve(bytes int64) error {
	if c.memory.Take(bytes) == nil {
		return nil
	}
	return commit.Retry(c.BaseContext(), env.Live{}, 10*time.Second,
		func(context.Context) error { return c.memory.Take(bytes) })
}

// openBody returns the body, which the caller must close.
func (c call) openBody() (*request.Body, error) {
	size, err := c.BodySize()
	if err != nil {
		return nil, err
	}
	if err = c.ReadPlainContent(); err != nil {
		return nil, err
	}
	return c.OpenBody(size), nil
}

// Limits of a JSON body. Clients send lists of 256 files.
const maxJSONBytes, maxListed = 2 << 20, 1000

// readJSON decodes the body with decodeJSON.
func (c call) readJSON(into any) error {
	body, err := c.openBody()
	if err != nil {
		return err
	}
	defer body.Close()
	// Memory is reserved as the body arrives, for the text and for what is decoded from it.
	const stepBytes, copies = 32 << 10, 4
	var text bytes.Buffer
	for err == nil && text.Len() <= maxJSONBytes {
		if err = c.reserve(copies * stepBytes); err == nil {
			_, err = io.CopyN(&text, body, stepBytes)
		}
	}
	// Only io.EOF means that the whole body has arrived. Without any error, the loop has ended at the limit.
	if err != io.EOF {
		if err := body.Failure(); err != nil {
			return err
		}
		if err != nil {
			return err
		}
		return model.Errorf(model.CodeTooLarge, "read body", "the body may have at most %d bytes", maxJSONBytes)
	}
	return decodeJSON(text.Bytes(), into)
}

// readAuditedJSON is readJSON for a small body that goes into the audit log.
func (c call) readAuditedJSON(into any) error {
	text, err := c.ReadJSON()
	if err == nil {
		err = decodeJSON(text, into)
	}
	if err == nil {
		c.AuditDecoded(into)
	}
	return err
}
