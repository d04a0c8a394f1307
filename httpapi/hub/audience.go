package hub

import (
	"slices"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/data/buckets"
	"tiercel/internal/data/images"
)

// audience is the visibility that a client asks for.
type audience struct {
	Visibility string
	Private    *bool // of older clients
}

func (a audience) asksForPrivate() bool {
	return a.Visibility == "private" || (a.Private != nil && *a.Private)
}

// checkAudience rejects a new repository that would not have the visibility that the client asks for. The policy of
// its bucket decides that, and may cover the name already. Older clients send "private": false although their user has
// chosen nothing, so that gets only a warning.
func (c call) checkAudience(a audience) error {
	rule := "a new repository is private, and an admin can then make it public with update_repo_settings"
	actual := "private"
	if c.MayBePublic(c.directory()) {
		rule = "the policy of the bucket makes " + c.repo + " public, and only an admin can change that"
		actual = "public"
	}
	switch {
	case (a.Visibility != "" && a.Visibility != actual) || (actual == "public" && a.asksForPrivate()):
		return invalid("%s; omit private and visibility", rule)
	case (actual == "public" && a.Visibility == "") || (actual == "private" && a.Private != nil && !*a.Private):
		c.HTTP.Response.Header.Set("X-HF-Warning", "visibility; "+headerText(rule))
	}
	return nil
}

// changeSettings makes a repository public or private. It has no other settings.
func (c call) changeSettings() error {
	var req audience
	if err := c.readAuditedJSON(&req); err != nil {
		return err
	}
	public := req.Visibility == "public"
	if req.Private != nil {
		public = !*req.Private
	}
	if (req.Private == nil) == (req.Visibility == "") || !oneOf("", "public", "private")(req.Visibility) {
		return invalid(`give either "private", or a "visibility" of "public" or "private"`)
	}
	if strings.ContainsAny(c.repo, "*?$") { // a policy would take them for wildcards or variables
		return invalid(`a repository with "*", "?" or "$" in its name cannot be public`)
	}
	// As over S3, the change needs all rights on the bucket, and no Deny can lock an admin out of its policy.
	change := buckets.Audience{Tenant: c.Tenant(), Directory: c.directory(), Public: public, Fact: c.Fact}
	if err := c.Authorize(access.SetAudience, access.Tree, "/"+change.Bucket()+"/"); err != nil {
		return err
	}
	if c.Env.Config.Tokens == nil {
		return model.Errorf(model.CodeConflict, "set audience",
			"this node has no tokens, so everybody can read all repositories; start it with --secure")
	}
	// A mistyped name, or that of an organization, must not open a directory. A deleted one can still be closed.
	if public {
		if err := c.checkMayOpen(); err != nil {
			return err
		}
	}
	if policies := c.Env.Config.Policies; policies != nil {
		defer policies.Forget(c.Tenant(), change.Bucket()) // a failed change may have been applied, too
	}
	changed, err := buckets.SetAudience(c.Context(), c.Env.Gateway, change)
	if err == nil && !public {
		err = c.checkClosedName(changed)
	}
	if err != nil {
		return err
	}
	return c.AnswerValue(map[string]bool{"private": !public})
}

// checkClosedName returns an error if the admin may have meant another repository, which would stay open. changed says
// whether closing this one has changed the policy.
func (c call) checkClosedName(changed bool) error {
	// Before an upgrade is finalized, the query fails with conflict, and no images are served.
	spellings, err := images.Service{Service: c.releases}.Spellings(c.Context(), c.directory())
	if err != nil && model.CodeOf(err) != model.CodeConflict {
		return err
	}
	for _, other := range spellings {
		if other != c.directory() && c.MayBePublic(other) {
			return model.Errorf(model.CodeConflict, "set audience", "%s is private, but %s is public, and everybody "+
				"can pull it under the same image name; make that one private, too", c.directory(), other)
		}
	}
	if !changed && !slices.Contains(spellings, c.directory()) {
		_, err := c.allReleases()
		return err
	}
	return nil
}

func (c call) checkMayOpen() error {
	if err := c.checkNotMirrored(); err != nil {
		return err
	}
	_, err := c.allReleases()
	return err
}

// authorizeMirror keeps the public out of a repository that the mirror owns. Each read of one can make the cluster
// fetch and store files, with the operator's token for the upstream.
func (c call) authorizeMirror() error {
	if !c.MayBePublic(c.directory()) {
		return nil
	}
	if owns, err := c.Env.Config.Mirror.Owns(c.Context(), c.Tenant(), c.upstreamRepo()); !owns {
		return err
	}
	return c.AuthorizeByGrant(access.Inspect, access.Tree, c.directory())
}
