package hub

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/hub/load"
	"tiercel/messages"
)

// loadStep is the place of a request in a load by name. The client keeps the state in a cookie, so every node resolves
// "main" alike. The cookie grants nothing: a client may also request any release by its id.
type loadStep struct {
	request       load.Request
	before, after load.State
	release       string // the id that "main" means, or "" for the current release
	withdrawn     string // the id that it would mean without a rollback
}

// nextStep is cookieStep, but after a rollback "main" means the current release. A new load can look like the rest of
// the previous one, so no load may keep its release then.
func (c call) nextStep() (loadStep, error) {
	s := c.cookieStep()
	if !s.request.IsStep() {
		return s, nil
	}
	current, err := c.releases.Get(c.Context(), c.directory(), model.LatestRelease)
	if err != nil && !isGone(err) {
		return s, err
	}
	// Take the step again, now with ForwardSince, which changes at each rollback. If that makes the load lose the
	// release in its cookie, the release has been withdrawn.
	held := s.release
	s.release, s.after = s.before.Since(current.GetForwardSince()).Next(s.request)
	if s.release != held {
		s.withdrawn = held
	}
	return s, nil
}

// cookieStep returns the step that follows from the cookie, or the zero value for any revision but "main".
func (c call) cookieStep() (s loadStep) {
	if c.ref() == model.LatestRelease {
		s.request = load.Request{UserAgent: string(c.HTTP.UserAgent()), Resource: c.resource, Path: c.path}
		s.before = load.Parse(string(c.HTTP.Request.Header.Cookie(c.loadCookie())))
		s.release, s.after = s.before.Next(s.request)
	}
	return s
}

// recordStep updates the cookie after a request has got the release r, which may be nil, with the result err. A failure
// that the client may retry is not a step.
func (c call) recordStep(s loadStep, r *messages.Release, err error) {
	missing := model.CodeOf(err) == model.CodeNotFound
	state := s.after.Served(s.request, r.GetId(), missing)
	if state == s.before || (err != nil && !missing) {
		return
	}
	// The file is missing, and the request continues a load. Without X-Repo-Commit the client does not cache that the
	// file is missing. Its next load then repeats the request, and package load needs that to recognize it as one load.
	if missing && cmp.Or(s.release, s.withdrawn) != "" && s.request.MustRepeat() {
		c.HTTP.Response.Header.Del("X-Repo-Commit")
	}
	if state.Mixed() {
		c.HTTP.Response.Header.Set("X-HF-Warning", r.GetId()+"; "+headerText(c.repo)+
			" changed while it was loaded, so its tokenizer may not match its weights; load it again")
	}
	// No warning is needed if the current release is the one with which the load began, by its id or by its name, which
	// is the commit hash of a mirrored release.
	if r != nil && s.withdrawn != "" && s.withdrawn != r.Id && s.withdrawn != r.Name {
		c.HTTP.Response.Header.Set("X-HF-Warning", s.withdrawn+"; "+headerText(c.repo)+
			" was rolled back; if this process has loaded parts of it before that, load them again")
	}
	// A load requests both files and descriptions, which are below different paths.
	for _, scope := range []string{c.filesURL(), strings.TrimSuffix(c.apiURL(), "/")} {
		cookie := http.Cookie{ //nolint:gosec // it grants nothing, so it also works without TLS
			Name: c.loadCookie(), Value: state.String(), Path: scope, HttpOnly: true,
			MaxAge: int(load.MaxPause(r.GetSizeBytes()).Seconds()),
		}
		c.HTTP.Response.Header.Add("Set-Cookie", cookie.String())
	}
}

// loadCookie returns the name of the cookie. Its scope alone would not separate ports, tenants, or a repository from
// an organization of the same name.
func (c call) loadCookie() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %s", c.HTTP.Host(), c.Tenant(), c.directory()))
	return fmt.Sprintf("tiercel_load_%x", sum[:8])
}
