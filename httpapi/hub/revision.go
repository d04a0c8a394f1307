package hub

import (
	"cmp"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/data/releases"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
)

// call is a request for one repository.
type call struct {
	*request.Call
	target
	hub      *Hub
	releases releases.Service
	memory   *request.Share // held until the handler returns
	step     loadStep
	permit   permit.Permit // for the file that a read names
	mirrored *upstreamTree // nil unless a mirrored release is read
	expanded string        // the commit that the upstream has returned for a revision that is not stored
}

// ref returns the request's revision in the form that package releases accepts.
func (c call) ref() string { return release.Revision(c.revision).Ref() }

// admits reports whether the request's revision means the release that its ref was resolved to.
// A ref has lost the kind that the revision states, and a branch must not stand in for refs/tags/NAME.
func (c call) admits(r *messages.Release) bool {
	return release.Revision(c.revision).Admits(r) || r.Name == c.expanded // the upstream has resolved it
}

// resolve returns the release that the request's revision means, and keeps it readable for the client's next requests.
func (h *Hub) resolve(c call) (*messages.Release, error) {
	ofLoad := c.step.release
	ref := cmp.Or(ofLoad, c.expanded, c.ref())
	r, err := h.leasedRelease(c, ref)
	c.noteResolved(ref, r)
	switch {
	case isGone(err) && ofLoad != "":
		return nil, notFound(c.Call, revisionNotFound,
			"the release of %s with which this load began has been deleted; load it again", c.directory())
	case isGone(err), err == nil && !c.admits(r):
		return nil, c.explainMissing(c.revision)
	case err != nil:
		return nil, err
	}
	c.HTTP.Response.Header.Set("X-Repo-Commit", releases.CommitID(r))
	c.HTTP.Response.Header.Set("X-Storage-Release", r.Name)
	return r, nil
}

// leasedRelease returns the release of ref with a lease, which keeps it readable by its id even if it is deleted. A
// malformed ref counts as a release that does not exist.
func (*Hub) leasedRelease(c call, ref string) (*messages.Release, error) {
	return c.Env.Leases.Get(c.Context(), c.releases, c.directory(), ref)
}

// explainMissing returns the error for a revision that the repository does not have.
func (c call) explainMissing(revision string) error {
	all, err := c.allReleases()
	if err != nil {
		return err
	}
	dir := strings.TrimSuffix(c.directory(), "/")
	if release.Revision(revision).Ref() != model.LatestRelease {
		return notFound(c.Call, revisionNotFound,
			"%s has no release, tag or branch %q; list them with: tiercel release ls %[1]s", dir, parse.Clip(revision))
	}
	return c.advise("%s has no current release; choose one with: tiercel release activate %s %s", dir, dir, all[0].Name)
}

// allReleases returns the releases of the repository, newest first, or an error if there are none.
func (c call) allReleases() ([]*messages.Release, error) {
	all, err := c.releases.List(c.Context(), c.directory())
	if err != nil || len(all) > 0 {
		return all, err
	}
	page, err := parse.ListVisible(c.Context(), c.Env.Gateway,
		&messages.List{Tenant: c.Tenant(), Prefix: c.directory(), Limit: 1})
	if err != nil {
		return nil, err
	}
	dir := strings.TrimSuffix(c.directory(), "/")
	// Without releases, the plain files only decide which error and which advice the client gets.
	if len(page.Files) == 0 {
		return nil, notFound(c.Call, repoNotFound,
			"the tenant %q has no directory %s; create it with: tiercel put DIR %s --release NAME",
			c.Tenant(), dir, dir)
	}
	return nil, c.advise("%s has files but no release; make one with: tiercel release publish %s NAME", dir, dir)
}

// advise returns revisionNotFound, and makes the client log the message once: transformers and datasets replace the
// message of the exception with their own. X-HF-Warning has the form "topic; message", and the client logs one warning
// for each topic.
func (c call) advise(format string, args ...any) error {
	err := notFound(c.Call, revisionNotFound, format, args...)
	c.HTTP.Response.Header.Set("X-HF-Warning", c.filesURL()+"; "+headerText(err.Message))
	return err
}
