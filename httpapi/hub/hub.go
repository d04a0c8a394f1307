package hub

import (
	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/files"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// Hub is the endpoint of one node. It is safe for concurrent use.
type Hub struct{}

// New returns an endpoint.
func New() *Hub { return &Hub{} }

// Serve answers a request below Prefix.
func (h *Hub) Serve(rc *request.Call) error {
	t, err := readTarget(rc)
	if err != nil {
		return err
	}
	c := call{Call: rc, target: t, releases: files.Releases(rc)}
	c.HTTP.Response.Header.Set("Cache-Control", "no-store")
	if err := c.authorize(); err != nil {
		return err
	}
	if t.resource == "refs" {
		return c.sendRefs()
	}
	r, err := h.resolve(c)
	if err != nil {
		return err
	}
	if err = c.send(r); isGone(err) { // only if the release has no lease
		return notFound(rc, revisionNotFound, "the release %s of %s has been deleted", r.Name, r.Directory)
	}
	return err
}

// authorize requires a grant on the whole repository, because every response tells of its releases.
func (c call) authorize() error {
	if c.resource != "resolve" {
		return c.Authorize(access.List, access.Tree, c.directory())
	}
	if err := c.Authorize(access.Inspect, access.Tree, c.directory()); err != nil {
		return err
	}
	return c.Authorize(access.Read, access.File, c.directory()+c.path)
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

// answer sends v as JSON. The description of a large release has megabytes.
func (c call) answer(v any) error {
	if err := c.AnswerValue(v); err != nil {
		return err
	}
	return c.ChargeResponse()
}

// Expect rejects a write before its body is sent.
func Expect(c *request.Call) error {
	_, err := readTarget(c)
	return err
}

// readTarget returns what a request reads. It rejects all writes.
func readTarget(c *request.Call) (target, error) {
	t, err := parseTarget(string(c.Path))
	if c.HTTP.IsGet() || c.HTTP.IsHead() || c.HTTP.IsPost() && t.resource == "paths-info" {
		return t, err
	}
	c.HTTP.Response.Header.Set("Allow", "GET, HEAD")
	return t, model.Errorf(model.CodeMethodNotAllowed, "route request",
		"%s is read-only; publish with: tiercel put DIR /models/ORG/NAME --release NAME", Prefix)
}
