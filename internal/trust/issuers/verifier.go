package issuers

import (
	"context"
	"crypto/sha256"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// Directory has the node's copy of the access table (internal/trust/identity).
type Directory interface {
	Table(now time.Time) (*access.Table, error)
	TableSince(moment time.Time) (*access.Table, error)
	Last() *access.Table
	Changed() <-chan struct{}
}

// Verifier is safe for concurrent use.
type Verifier struct {
	env       env.Env
	directory Directory
	transport func(caPEM string) http.RoundTripper

	replacing sync.Mutex
	current   atomic.Pointer[trusted]
	replaced  chan struct{} // signals a change of current
}

// trusted is one version of all issuers, with the tokens that were verified against it.
type trusted struct {
	rows      []*messages.AccessRow
	providers map[origin]*provider
	cache     cache
}

func (t *trusted) providerOf(row *messages.AccessRow) *provider {
	return t.providers[originOf(row.GetIssuer())]
}

// New returns a verifier. It fetches keys only during Run.
func New(e env.Env, directory Directory) *Verifier {
	v := &Verifier{env: e, directory: directory, transport: newTransport, replaced: make(chan struct{}, 1)}
	v.current.Store(&trusted{})
	return v
}

// Run fetches keys until ctx ends. It follows the table, so that it has the keys of an issuer before its first token
// arrives.
func (v *Verifier) Run(ctx context.Context, e env.Env) error {
	e.Go(func() { v.runProviders(ctx, e) })
	for {
		// Take the channel before the table is read, so that no change is missed. trusted is called for its effect: it
		// creates the providers of new issuers, and signals runProviders.
		changed := v.directory.Changed()
		v.trusted()
		if err := e.Wait(ctx, changed); err != nil {
			return err
		}
	}
}

// runProviders runs the current providers until ctx ends.
func (v *Verifier) runProviders(ctx context.Context, e env.Env) {
	running := map[*provider]context.CancelFunc{}
	for ok := true; ok; ok = e.Wait(ctx, v.replaced) == nil {
		t := v.current.Load()
		for p, stop := range running {
			if t.providers[p.origin] != p {
				stop()
				delete(running, p)
			}
		}
		for _, p := range t.providers {
			if p.discovers && running[p] == nil {
				ctx, stop := context.WithCancel(ctx)
				running[p] = stop
				e.Go(func() { p.run(ctx) })
			}
		}
	}
}

// trusted returns the issuers of the newest table. Providers survive a change of mappings, and so keep their keys.
func (v *Verifier) trusted() *trusted {
	const kind = messages.AccessKind_ACCESS_ISSUER
	// The rows are compared as pointers. Rows never change in place, so equal pointers mean equal issuers.
	if t := v.current.Load(); slices.Equal(t.rows, v.directory.Last().Rows(kind)) {
		return t
	}
	v.replacing.Lock()
	defer v.replacing.Unlock()
	old := v.current.Load()
	t := &trusted{rows: v.directory.Last().Rows(kind), providers: map[origin]*provider{}}
	if slices.Equal(old.rows, t.rows) {
		return old
	}
	for _, row := range t.rows {
		if o := originOf(row.GetIssuer()); old.providers[o] != nil {
			t.providers[o] = old.providers[o]
		} else if t.providers[o] == nil {
			t.providers[o] = newProvider(v.env, o, v.transport(o.caPEM))
		}
	}
	v.current.Store(t)
	select {
	case v.replaced <- struct{}{}:
	default: // a signal is pending
	}
	return t
}

// Identify is an identity.Bearer. It returns the first principal of a JWT.
func (v *Verifier) Identify(secret string, now time.Time) (*model.Principal, error) {
	// Leave the cluster's own tokens, and anything else without the three parts of a JWT, to the directory.
	if strings.HasPrefix(secret, model.TokenPrefix) || strings.Count(secret, ".") != 2 {
		return nil, nil
	}
	all, err := v.Principals(secret, now)
	if err != nil {
		return nil, err
	}
	return &all[0], nil
}

// Principals returns at least one principal of a JWT that was presented at now, in the order of the mappings. It
// returns unauthenticated, or unavailable if this node has no lease or cannot fetch the key. It may wait for seconds.
func (v *Verifier) Principals(jwt string, now time.Time) ([]model.Principal, error) {
	if len(jwt) > access.MaxJWTBytes {
		return nil, rejected("the token has more than %d bytes; configure its issuer to include fewer groups",
			access.MaxJWTBytes)
	}
	table, err := v.directory.Table(now)
	if err != nil {
		return nil, err
	}
	t := v.trusted()
	hash := sha256.Sum256([]byte(jwt))
	if cached := t.cache.get(hash, now); cached != nil {
		// The cache saves only the verification. The principals come from the current table, and a rejection takes the
		// full path below, which may read a newer one.
		if all, err := cached.Principals(table, now); err == nil {
			return all, nil
		}
	}
	token, err := parseToken(jwt, hash)
	if err != nil {
		return nil, err
	}
	all, err := t.verify(token, table, now)
	// Neither a newer table nor newer keys can help an expired token.
	if err == nil || errors.Is(err, access.ErrJWTExpired) {
		return all, err
	}
	// The issuer or the mapping may be newer than this node's table.
	newer, tableErr := v.directory.TableSince(now)
	if tableErr != nil {
		return nil, tableErr
	}
	// A read that finds no change returns the same table, with which the result would be the same.
	if newer != table {
		t = v.trusted()
		all, err = t.verify(token, newer, now)
	}
	// Only an unknown key is a reason to contact the issuer, which may have rotated its keys.
	if !errors.Is(err, errUnknownKey) {
		return all, err
	}
	if err := t.awaitKey(token, now); err != nil {
		return nil, err
	}
	if table, err = v.directory.Table(now); err != nil { // seconds may have passed
		return nil, err
	}
	return v.trusted().verify(token, table, now)
}

// issuersOf returns the issuers with the URL that a token claims. All Kubernetes clusters have the same by default.
func (t *trusted) issuersOf(token *token) []*messages.AccessRow {
	return slices.DeleteFunc(slices.Clone(t.rows), func(row *messages.AccessRow) bool {
		return row.GetIssuer().Url != token.issuerURL
	})
}

// verify returns the principals from the first issuer that accepts a token with its known keys.
func (t *trusted) verify(token *token, table *access.Table, now time.Time) ([]model.Principal, error) {
	var reason error
	for _, row := range t.issuersOf(token) {
		p := t.providerOf(row)
		state := p.state.Load()
		verified, err := token.verify(row, state.usableKeys(now), now)
		if err == nil {
			var all []model.Principal
			if all, err = verified.Principals(table, now); err == nil {
				t.cache.put(token.hash, entry{verified, p, state.keysAt})
				return all, nil
			}
		}
		// An issuer that lacks the key is probably not the token's, so prefer the reason of any other.
		if reason == nil || errors.Is(reason, errUnknownKey) {
			reason = err
		}
	}
	if reason == nil {
		reason = rejected("the cluster does not trust the issuer of this token; compare its claim iss with " +
			"'tiercel access issuer ls'")
	}
	return nil, reason
}

// awaitKey fetches keys until an issuer has the key of a token.
func (t *trusted) awaitKey(token *token, now time.Time) error {
	reason := rejected("%w; get a new token, or ask an admin to update the issuer's JWKS", errUnknownKey)
	for _, row := range t.issuersOf(token) {
		switch err := t.providerOf(row).awaitKey(token, now); {
		case err == nil:
			return nil
		case errors.Is(err, errUnreachable):
			reason = model.Errorf(model.CodeUnavailable, "authenticate", "%w; try again, or see 'tiercel status'", err)
		}
	}
	return reason
}

func rejected(format string, args ...any) error {
	return model.Errorf(model.CodeUnauthenticated, "authenticate", format, args...)
}
