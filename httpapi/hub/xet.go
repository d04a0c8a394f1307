package hub

import (
	"crypto/rand"
	"strconv"

	"tiercel/httpapi/hub/cas"
	"tiercel/internal/data/commit"
	"tiercel/internal/data/xet"
)

// beginXet answers xet-write-token with the URL of a new session. A client remembers for weeks which xorbs it has sent
// to a URL, so no URL is used twice.
func (c call) beginXet() error {
	if _, err := c.beginPush(c.revision); err != nil {
		return err
	}
	url, token, err := c.sign("xet", rand.Text())
	if err != nil {
		return err
	}
	expires := c.Start.Add(ticketLifetime).Unix()
	h := &c.HTTP.Response.Header
	h.Set("X-Xet-Cas-Url", url)
	h.Set("X-Xet-Access-Token", token)
	h.Set("X-Xet-Token-Expiration", strconv.FormatInt(expires, 10))
	return c.AnswerValue(map[string]any{"casUrl": url, "accessToken": token, "exp": expires})
}

// serveXet answers a request of a session.
func (c call) serveXet() error {
	if err := c.authorizePush(); err != nil {
		return err
	}
	current := func() (commit.Repo, error) { return c.beginPush(mainRevision) }
	return cas.Serve(c.Call, xet.NewSession(c.pending(), c.revision), c.path, current)
}
