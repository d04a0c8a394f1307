package issuers

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"

	"tiercel/internal/env"
	"tiercel/messages"
	"tiercel/messages/decode"
)

const (
	refreshInterval = time.Minute
	retryInterval   = 10 * time.Second
	// minInterval is the pause after each fetch. It limits the rate of the fetches that forged tokens cause.
	minInterval = 2 * time.Second
	// keyLifetime is how long fetched keys work while the issuer is unreachable.
	keyLifetime  = 12 * time.Hour
	fetchTimeout = 10 * time.Second
	// waitTimeout and maxWaiters limit the requests that wait for a fetch.
	waitTimeout = 4 * time.Second
	maxWaiters  = 256

	maxDocumentBytes = 1 << 20
	maxHeaderBytes   = 64 << 10
	maxRedirects     = 3
)

// origin has the settings of an issuer on which its keys and endpoints depend.
// jwks is a static key set that an admin has given, or "". discovers is false if the issuer is never contacted.
type origin struct {
	url, caPEM, jwks string
	discovers        bool
}

// originOf returns the origin of an issuer. An issuer with static keys is contacted only if it has a client id, because
// people who sign in need its endpoints.
func originOf(issuer *messages.IssuerRow) origin {
	return origin{issuer.Url, issuer.CaPem, issuer.Jwks, issuer.Jwks == "" || issuer.ClientId != ""}
}

// provider keeps the keys and endpoints of one origin current.
type provider struct {
	origin
	client  *http.Client
	env     env.Env
	wanted  chan struct{} // requests an early fetch
	waiters atomic.Int32
	state   atomic.Pointer[fetched]
}

// fetched is the state of a provider after a fetch. It never changes.
type fetched struct {
	endpoints   oidc.ProviderConfig
	endpointsAt time.Time
	keys        []jose.JSONWebKey
	keysAt      time.Time // zero for a static JWKS

	began    time.Time // zero before the first fetch
	err      error
	failures int           // consecutive
	replaced chan struct{} // closed after the next fetch
}

// usableKeys returns nil once the keys are too old.
func (f *fetched) usableKeys(now time.Time) []jose.JSONWebKey {
	if !f.keysAt.IsZero() && now.Sub(f.keysAt) >= keyLifetime {
		return nil
	}
	return f.keys
}

func newTransport(caPEM string) http.RoundTripper {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if caPEM != "" {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM([]byte(caPEM))
	}
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, TLSHandshakeTimeout: fetchTimeout,
		MaxResponseHeaderBytes: maxHeaderBytes, DisableKeepAlives: true,
	}
}

func newProvider(e env.Env, o origin, transport http.RoundTripper) *provider {
	p := &provider{origin: o, env: e, wanted: make(chan struct{}, 1)}
	p.client = &http.Client{Transport: transport, CheckRedirect: func(r *http.Request, via []*http.Request) error {
		if len(via) > maxRedirects || !secureURL(r.URL.String(), o.url) {
			return errors.New("too many redirects, or one without https")
		}
		return nil
	}}
	static, _, _ := parseKeys([]byte(o.jwks)) // empty, or accepted by Check
	p.state.Store(&fetched{keys: static, replaced: make(chan struct{})})
	return p
}

// run fetches until ctx ends.
func (p *provider) run(ctx context.Context) {
	for ctx.Err() == nil {
		last := p.state.Load()
		next := *last
		interval := refreshInterval
		next.began = p.env.Now()
		next.failures = 0
		next.replaced = make(chan struct{})
		if next.err = p.fetch(ctx, &next); next.err != nil {
			next.failures = last.failures + 1
			interval = retryInterval
		}
		p.state.Store(&next)
		close(last.replaced)
		p.env.Sleep(ctx, minInterval)
		p.env.WaitFor(ctx, interval-minInterval, p.wanted)
	}
}

// next waits for the state after last. It returns nil if too many wait, or after a timeout. That counts from a moment,
// so that any number of calls for one moment take no longer than one.
func (p *provider) next(last *fetched, moment time.Time) *fetched {
	defer p.waiters.Add(-1)
	if p.waiters.Add(1) > maxWaiters {
		return nil
	}
	if !p.env.WaitFor(context.Background(), moment.Add(waitTimeout).Sub(p.env.Now()), last.replaced) {
		return nil
	}
	return p.state.Load()
}

// awaitKey fetches the keys unless they have the key of a token that was presented at now. It returns errUnknownKey if
// a later fetch lacks it too, and errUnreachable if that fetch fails.
func (p *provider) awaitKey(token *token, now time.Time) error {
	for state := p.state.Load(); state != nil; state = p.next(state, now) {
		// A wrong signature also ends the wait: the key is there, and the caller verifies the token again.
		if _, err := verifySignature(token.signed, state.usableKeys(now)); !errors.Is(err, errUnknownKey) {
			return nil
		}
		// Static keys never change, and keys that were fetched after the token arrived would include its key.
		if p.jwks != "" || state.keysAt.After(now) {
			return errUnknownKey
		}
		// A fetch began after the token arrived, but brought no keys.
		if state.began.After(now) {
			break
		}
		select {
		case p.wanted <- struct{}{}:
		default:
		}
	}
	return errUnreachable
}

var errUnreachable = errors.New("this node cannot fetch the keys of the token's issuer")

// fetch updates f. If only the discovery fails, it still reads the keys from their last known URL.
func (p *provider) fetch(ctx context.Context, f *fetched) (discoveryErr error) {
	// An early fetch, as for an unknown key, does not repeat a recent discovery.
	if f.began.Sub(f.endpointsAt) >= refreshInterval {
		discoveryErr = p.discover(ctx, f)
	}
	// Static keys are never replaced by fetched ones. The URL is empty until a discovery has succeeded.
	if p.jwks != "" || f.endpoints.JWKSURL == "" {
		return discoveryErr
	}
	body, err := p.get(ctx, f.endpoints.JWKSURL)
	if err != nil {
		return err
	}
	keys, _, err := parseKeys(body)
	if err != nil {
		return fmt.Errorf("%s: %w", f.endpoints.JWKSURL, err)
	}
	f.keys = keys // an empty set withdraws all keys
	f.keysAt = f.began
	if len(keys) == 0 {
		return errNoKeys
	}
	return discoveryErr
}

func (p *provider) discover(ctx context.Context, f *fetched) error {
	body, err := p.get(ctx, strings.TrimSuffix(p.url, "/")+"/.well-known/openid-configuration")
	if err != nil {
		return err
	}
	var found oidc.ProviderConfig
	if decode.Small.JSON(body, &found) != nil || !secureURL(found.JWKSURL, p.url) {
		return errors.New("its discovery document is not valid, or has no jwks_uri with https")
	}
	if found.IssuerURL != p.url {
		return fmt.Errorf("its discovery document has the issuer %.200q; the URL must be equal to it", found.IssuerURL)
	}
	for _, endpoint := range []*string{&found.AuthURL, &found.TokenURL} {
		if !secureURL(*endpoint, p.url) { // not an error: EKS has a URN here
			*endpoint = ""
		}
	}
	f.endpoints = found
	f.endpointsAt = f.began
	return nil
}

func (p *provider) get(ctx context.Context, url string) ([]byte, error) {
	ctx, cancel := p.env.Timeout(ctx, fetchTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Cache-Control", "no-cache")
	response, err := p.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
	case http.StatusUnauthorized, http.StatusForbidden:
		return nil, fmt.Errorf("%s requires authentication; give the keys with --jwks", url)
	default:
		return nil, fmt.Errorf("%s responds with status %d", url, response.StatusCode)
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, maxDocumentBytes+1))
	if len(body) > maxDocumentBytes {
		return nil, fmt.Errorf("%s has more than %d bytes", url, maxDocumentBytes)
	}
	return body, err
}
