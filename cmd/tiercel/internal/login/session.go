package login

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"net/url"
	"slices"
	"sync"
	"time"

	"tiercel/cluster/model"
)

// After a failed refresh, the next one waits this long.
const (
	retryWhileValid  = 30 * time.Second
	retryWhenExpired = 2 * time.Second
)

// Session is a saved login in use. It is safe for concurrent use, also with other processes.
type Session struct {
	store Store
	now   func() time.Time

	mu      sync.Mutex
	login   *Login
	failure error     // of the last refresh
	triedAt time.Time // when that ended
	closed  bool
}

// Open returns the login that was made for all of the servers, or nil.
func (s Store) Open(servers string) (*Session, error) {
	all, err := s.read()
	if errors.Is(err, fs.ErrPermission) {
		return nil, nil // HOME belongs to another user, as it may under sudo
	}
	for _, l := range all {
		// The client may send the token to any of the servers, so the login must cover each of them.
		if len(slices.DeleteFunc(origins(servers), l.covers)) == 0 {
			return &Session{store: s, now: time.Now, login: l}, nil
		}
	}
	return nil, err
}

// Token returns the ID token, and refreshes it when that is due. A failed refresh is an error only once the token has
// expired: unavailable if the issuer cannot be reached, and otherwise unauthenticated.
func (s *Session) Token(ctx context.Context) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.due() {
		s.failure = s.refresh(ctx)
		s.triedAt = s.now()
	}
	if s.now().Before(s.login.ExpiresAt) {
		return s.login.IDToken, nil
	}
	if _, unreachable := errors.AsType[*url.Error](s.failure); unreachable {
		return "", model.Errorf(model.CodeUnavailable, "", "cannot refresh your login: %w", s.failure)
	}
	cause := s.failure
	if cause == nil {
		cause = errors.New("it cannot be refreshed")
	}
	return "", model.Errorf(model.CodeUnauthenticated, "", "your login has expired: %w; run 'tiercel login'", cause)
}

// due reports whether a refresh is possible and should be tried now.
func (s *Session) due() bool {
	now := s.now()
	pause := retryWhenExpired
	if now.Before(s.login.ExpiresAt) {
		pause = retryWhileValid
	}
	return !s.closed && s.login.RefreshToken != "" && !now.Before(s.login.RefreshAt) &&
		(s.failure == nil || now.Sub(s.triedAt) >= pause)
}

// refresh holds the file's lock from reading the refresh token until its successor is saved. An issuer may revoke the
// login if a refresh token is used twice.
func (s *Session) refresh(ctx context.Context) error {
	var failure error
	err := s.store.edit(func(all []*Login) []*Login {
		i := slices.IndexFunc(all, func(l *Login) bool { return l.ID == s.login.ID })
		if i < 0 {
			failure = errors.New("it was removed or replaced while this command ran")
			return all
		}
		// Another process may have rotated the refresh token, so the saved login replaces the one in memory. It is
		// changed in place, and edit saves it even if the refresh fails.
		s.login = all[i]
		if s.due() { // unless another process has refreshed it
			failure = s.login.refresh(ctx, s.now())
		}
		return all
	})
	return cmp.Or(err, failure)
}

// Close waits until a refresh in flight is saved, and prevents further ones. s may be nil.
func (s *Session) Close() {
	if s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.closed = true
	}
}
