package hub

import (
	"tiercel/cluster/access"
	"tiercel/httpapi/hub/card"
	"tiercel/internal/data/releases"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
)

// Hub is the endpoint of one node. It is safe for concurrent use.
type Hub struct {
	cards   *card.Cache
	guesses guesses
}

// New returns an endpoint.
func New() *Hub { return &Hub{cards: card.NewCache()} }

// read answers a request for a release.
func (c call) read() (err error) {
	if c.permit, err = c.authorize(); err != nil {
		return err
	}
	if err := c.authorizeMirror(); err != nil {
		return err
	}
	// Refs describe the whole repository, so no revision is resolved. This also serves one that is not mirrored.
	if c.resource == "refs" {
		return c.sendMirroredRefs()
	}
	c.releases.Store = c.lookAhead()
	// If the request continues a load, the step says which release "main" means.
	if c.step, err = c.nextStep(); err != nil {
		return err
	}
	if c.expanded, err = c.ensureMirrored(); err != nil {
		c.recordStep(c.step, nil, err)
		return err
	}
	r, err := c.hub.resolve(c)
	// A mirrored release stores only the files that were fetched so far, but clients must see all of the commit. After
	// an error, r is nil and not mirrored.
	if r.Mirrored() {
		r, err = c.showWhole(r)
	}
	defer func() { c.recordStep(c.step, r, err) }()
	if err != nil {
		return err
	}
	// The release was deleted after it was resolved. That can affect the request only if no lease keeps it readable.
	if err = c.send(r); isGone(err) {
		return notFound(c.Call, revisionNotFound, "the release %s of %s has been deleted",
			releases.Label(r), r.Directory)
	}
	return err
}

// checkAccess answers auth-check, and auth-check/write.
// "write" arrives in the place of the revision.
func (c call) checkAccess() error {
	if c.revision != "write" {
		return c.read()
	}
	_, err := c.beginPush(mainRevision)
	return c.AnswerEmpty(err)
}

// authorize requires a grant on the whole repository, because every response tells of its releases. It returns the
// permit for the file that a request names.
func (c call) authorize() (permit.Permit, error) {
	// "resolve" is the download of one file. All other resources list or describe the repository. A download needs
	// Inspect in place of List: the same grant, but a bucket policy that denies listings does not deny it.
	if c.resource != "resolve" {
		return c.Permit(access.List, access.Tree, c.directory())
	}
	if err := c.Authorize(access.Inspect, access.Tree, c.directory()); err != nil {
		return permit.Permit{}, err
	}
	return c.Permit(access.Read, access.File, c.directory()+c.path)
}

// send answers with the requested resource of a release.
func (c call) send(r *messages.Release) error {
	switch c.resource {
	case "resolve":
		return c.sendFile(r)
	case "tree":
		return c.sendTree(r)
	case "paths-info":
		return c.sendPathsInfo(r)
	case "commits":
		return c.sendCommits(r)
	default:
		return c.sendInfo(r)
	}
}
