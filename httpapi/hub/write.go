package hub

import (
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/hub/pending"
	"tiercel/httpapi/parse"
)

// authorizeChange returns an error unless the caller may do all of ops with the whole repository, and clients may
// change it.
func (c call) authorizeChange(ops ...*access.Operation) error {
	for _, op := range ops {
		if err := c.Authorize(op, access.Tree, c.directory()); err != nil {
			return err
		}
	}
	return model.CheckReleaseDirectory(c.directory())
}

// authorizePush requires what a commit will need, so that no content is sent in vain.
func (c call) authorizePush() error { return c.authorizeChange(access.Write, access.Activate) }

// checkBranch rejects a push to anything but the branch main.
func (c call) checkBranch(revision string) error {
	switch {
	case c.HTTP.QueryArgs().GetBool("create_pr") || strings.HasPrefix(revision, "refs/pr/"):
		return invalid("Tiercel has no pull requests; push to main, without create_pr")
	case strings.TrimPrefix(revision, "refs/heads/") != mainRevision:
		return invalid("Tiercel has no branches other than main, such as %q; push to main and name the commit with "+
			"create_tag, or push to another repository", parse.Clip(revision))
	}
	return nil
}

// pending returns the objects that the caller has uploaded to the repository.
func (c call) pending() pending.Objects {
	return pending.Of(c.Env.Gateway, c.Tenant(), c.directory(), c.Who)
}

func invalid(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "push", format, args...)
}
