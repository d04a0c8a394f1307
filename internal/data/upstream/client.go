package upstream

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/env"
)

const (
	op           = "read upstream"
	stallTimeout = 30 * time.Second // for a response, and for each read of its body
	firstBackoff = 250 * time.Millisecond
	maxBackoff   = 5 * time.Minute

	// HeaderVia lists the mirrors that a request has passed, separated by commas.
	HeaderVia = "X-Storage-Mirrors"
	// ReasonNoRevision is the reason of not_found if the repository exists.
	ReasonNoRevision = "no_revision"
)

// Config describes a hub.
type Config struct {
	URL           *url.URL // from ParseURL
	TokenFile     string   // read for each request; empty: no token
	RedirectHosts []string // HOST, HOST:PORT or *.DOMAIN that redirects may reach at any address

	Env       env.Env           // nil: the real clock
	Transport http.RoundTripper // replaces the network and its checks, for the simulator
}

// ParseURL parses the URL of a hub.
func ParseURL(text string) (*url.URL, error) {
	u, err := url.Parse(strings.TrimRight(text, "/"))
	if err != nil || u.Hostname() == "" || (u.Scheme != "http" && u.Scheme != "https") || u.User != nil ||
		strings.ContainsAny(text, "?#") {
		return nil, errors.New("must be a URL without a password or a query, such as https://huggingface.co")
	}
	return u, nil
}

func (c Config) token() (string, error) {
	if c.TokenFile == "" {
		return "", nil
	}
	text, err := os.ReadFile(c.TokenFile)
	if err != nil { // the name is left out, because it may be the token itself
		return "", unavailable("the file of --hub-token cannot be read: %v", errors.Unwrap(err))
	}
	return strings.TrimSpace(string(text)), nil
}

// Client reads from one hub. It is safe for concurrent use.
type Client struct {
	cfg  Config
	http *http.Client
	via  string
}

// New returns a client. It honors HTTPS_PROXY and SSL_CERT_FILE.
func New(cfg Config) Client {
	cfg.Env = env.OrLive(cfg.Env)
	if cfg.Transport == nil {
		cfg.Transport = newTransport(cfg)
	}
	return Client{cfg: cfg, http: &http.Client{Transport: cfg.Transport}}
}

// Via returns a client that sends HeaderVia.
func (c Client) Via(mirrors string) Client {
	c.via = mirrors
	return c
}

// get returns a successful response, from an offset on. The caller closes its body.
func (c Client) get(ctx context.Context, target string, offset int64) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return nil, invalid("a URL is malformed")
	}
	req.Header.Set("User-Agent", "tiercel")
	// Sizes and ranges must refer to the bytes of the file, not to a compressed form.
	req.Header.Set("Accept-Encoding", "identity")
	if c.via != "" {
		req.Header.Set(HeaderVia, c.via)
	}
	if offset > 0 {
		req.Header.Set("Range", "bytes="+strconv.FormatInt(offset, 10)+"-")
	}
	ctx, cancel := context.WithCancelCause(ctx)
	watched := &body{env: c.cfg.Env, cancel: cancel}
	stop := watched.watch()
	resp, err := c.http.Do(req.WithContext(ctx))
	stop()
	if err != nil {
		cancel(nil)
		// The transport has rejected a redirect or could not read the token. That error keeps its code.
		if own, ok := errors.AsType[*model.Error](err); ok {
			return nil, own
		}
		// The outer error quotes the URL, which after a redirect may carry a signature.
		return nil, unavailable("the upstream is unreachable: %.200v", errors.Unwrap(err)) // without a signed URL
	}
	watched.ReadCloser = resp.Body
	resp.Body = watched
	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusPartialContent {
		defer resp.Body.Close()
		return nil, statusError(resp)
	}
	return resp, nil
}

func statusError(resp *http.Response) error {
	switch status, code := resp.StatusCode, resp.Header.Get("X-Error-Code"); {
	case code == "RevisionNotFound":
		return model.Errorf(model.CodeNotFound, op, "the upstream has no such revision").
			With(model.DetailReason, ReasonNoRevision)
	// Without a token, the public hub does not distinguish a missing repository from a private one.
	case status == http.StatusNotFound, code == "RepoNotFound",
		status == http.StatusUnauthorized && code == "" && resp.Request.Header.Get("Authorization") == "":
		return model.Errorf(model.CodeNotFound, op,
			"not found upstream (status %d); check the name, or set --hub-token if it is private", status)
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return denied("the upstream denies access (status %d); --hub-token needs a valid token, "+
			"whose account has accepted the terms of a gated repository", status)
	}
	err := unavailable("the upstream responds with status %d", resp.StatusCode)
	// 16 bits keep the multiplication from overflowing. A date in this header is ignored.
	seconds, _ := strconv.ParseUint(resp.Header.Get("Retry-After"), 10, 16) // 0 without the header
	err.RetryAfter = min(time.Duration(seconds)*time.Second, maxBackoff)
	return err
}

func unavailable(format string, args ...any) *model.Error {
	return model.Errorf(model.CodeUnavailable, op, format, args...)
}

func invalid(format string, args ...any) error {
	return model.Errorf(model.CodeCorrupt, op, "the upstream's response is invalid: "+format, args...)
}

// retry calls try until it returns something other than unavailable, at most so many times.
func (c Client) retry(ctx context.Context, attempts int, try func() error) error {
	for n := 0; ; n++ {
		err := try()
		failure, ok := errors.AsType[*model.Error](err)
		if !ok || failure.Code != model.CodeUnavailable || n+1 == attempts {
			return err
		}
		if !c.cfg.Env.Sleep(ctx, max(firstBackoff<<n, failure.RetryAfter)) {
			return err
		}
	}
}

// body cancels its request if a read makes no progress.
type body struct {
	io.ReadCloser
	env    env.Env
	cancel context.CancelCauseFunc
}

// watch cancels the request after stallTimeout, unless stop is called first.
func (b *body) watch() (stop func() bool) {
	return b.env.After(stallTimeout, func() { b.cancel(os.ErrDeadlineExceeded) })
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	stop := b.watch()
	defer stop()
	return b.ReadCloser.Read(p)
}

// Close implements io.Closer.
func (b *body) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}
