package sts

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
	"tiercel/messages/decode"
)

const (
	purpose       = "sts session"
	maxTokenBytes = 8 << 10
	maxCacheBytes = 32 << 20
)

var (
	errInvalidToken = s3err.New(http.StatusBadRequest, "InvalidToken",
		"The provided token is malformed or otherwise invalid.")
	errExpiredToken = s3err.New(http.StatusBadRequest, "ExpiredToken", "The provided token has expired.")
)

// Sealer encrypts session tokens (internal/trust/sealing).
type Sealer interface {
	Seal(ctx context.Context, purpose string, plain []byte) ([]byte, error)
	Open(purpose string, sealed []byte) ([]byte, error)
}

// Rows is the node's leased copy of the access table (internal/trust/identity).
type Rows interface {
	Table(now time.Time) (*access.Table, error)
	TableSince(moment time.Time) (*access.Table, error)
}

// Sessions issues and resolves session tokens. It is safe for concurrent use.
type Sessions struct {
	Sealer Sealer
	Rows   Rows
	Keys   access.KeyLookup
	// WebIdentity returns the principals to which a JWT is mapped. It is nil on a node without authentication.
	WebIdentity func(jwt string, now time.Time) ([]model.Principal, error)

	mu         sync.RWMutex
	cache      map[string]*Opened // by token
	cacheBytes int
	cacheTable uint64 // the digest of the table for which the cache is valid; another may have a new sealing key
}

// Opened is a decrypted session token. It is never modified.
type Opened struct {
	access.STSSession
	Parsed *policy.Policy // nil without a policy
}

// cost is an upper estimate of the memory of a cache entry.
func (o *Opened) cost(token string) int { return 256 + 2*len(token) + 40*len(o.Policy) }

// issue gives a session its keys, and returns its token and its principal. The session ends no later than its origin.
func (s *Sessions) issue(ctx context.Context, of *access.STSSession, now time.Time) (string, *model.Principal, error) {
	table, err := s.Rows.Table(now)
	if err != nil {
		return "", nil, err
	}
	who, err := of.Principal(table, s.Keys, now)
	if err != nil {
		return "", nil, err
	}
	of.Expires = who.Expires.Unix()
	if of.Access, of.Secret, err = access.NewKey(rand.Reader); err != nil {
		return "", nil, err
	}
	head, err := json.Marshal(of) //nolint:gosec // it is sealed below
	if err != nil {
		return "", nil, err
	}
	// A token holds one line of JSON and then the policy as it is; open splits them again.
	sealed, err := s.Sealer.Seal(ctx, purpose, append(head, "\n"+of.Policy...))
	if err != nil {
		return "", nil, err
	}
	token := model.TokenPrefix + base64.RawURLEncoding.EncodeToString(sealed)
	if len(token) > maxTokenBytes {
		return "", nil, invalid("the identity and the policy are too long for a session token; shorten the policy")
	}
	return token, who, nil
}

// Resolve returns the session of an access key and its token, and its principal with the current rights. It returns
// InvalidToken, ExpiredToken, or unavailable if this node cannot tell.
func (s *Sessions) Resolve(accessKey, token string, now time.Time) (*Opened, *model.Principal, error) {
	if len(token) > maxTokenBytes || !strings.HasPrefix(token, model.TokenPrefix) {
		return nil, nil, errInvalidToken
	}
	// The token may be so new that this node's copy of the access table lacks its credential or its sealing key. Before
	// rejecting it, try again with a table that was read after now.
	for _, read := range [...]func(Rows, time.Time) (*access.Table, error){Rows.Table, Rows.TableSince} {
		table, err := read(s.Rows, now)
		if err != nil {
			return nil, nil, err
		}
		o, who, err := s.resolveIn(table, accessKey, token, now)
		if code := model.CodeOf(err); code != model.CodeUnauthenticated && code != model.CodeInvalidArgument {
			return o, who, err
		}
	}
	return nil, nil, errInvalidToken // without the reason, because anybody may have the token of a presigned URL
}

func (s *Sessions) resolveIn(t *access.Table, key, token string, now time.Time) (*Opened, *model.Principal, error) {
	o, err := s.open(t.Digest(), token)
	switch {
	case err != nil:
		return nil, nil, err
	// The token belongs to another access key than the one with which the request is signed.
	case o.Access != key:
		return nil, nil, errInvalidToken
	case now.Unix() >= o.Expires:
		return nil, nil, errExpiredToken
	}
	// Only the decrypted token is cached. The rights are looked up for each request, so a revocation ends the session.
	who, err := o.Principal(t, s.Keys, now)
	return o, who, err
}

func (s *Sessions) open(table uint64, token string) (*Opened, error) {
	s.mu.RLock()
	o := s.cache[token]
	current := s.cacheTable == table
	s.mu.RUnlock()
	if o != nil && current {
		return o, nil
	}
	// The decoder skips line breaks, with which one token could fill the cache.
	sealed, err := base64.RawURLEncoding.Strict().DecodeString(token[len(model.TokenPrefix):])
	if err != nil || strings.ContainsAny(token, "\r\n") {
		return nil, errInvalidToken
	}
	plain, err := s.Sealer.Open(purpose, sealed)
	if err != nil {
		return nil, err
	}
	head, text, _ := bytes.Cut(plain, []byte("\n"))
	o = &Opened{STSSession: access.STSSession{Policy: string(text)}}
	if err = decode.Small.JSON(head, &o.STSSession); err == nil && o.Policy != "" {
		o.Parsed, err = policy.ParseSession(o.Policy)
	}
	if err != nil {
		return nil, errInvalidToken
	}
	s.remember(table, token, o)
	return o, nil
}

// remember caches a session. A full or outdated cache starts empty again.
func (s *Sessions) remember(table uint64, token string, o *Opened) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cacheTable != table || s.cacheBytes+o.cost(token) > maxCacheBytes {
		s.cache = map[string]*Opened{}
		s.cacheBytes = 0
		s.cacheTable = table
	}
	s.cache[strings.Clone(token)] = o // the original shares its memory with all headers
	s.cacheBytes += o.cost(token)
}
