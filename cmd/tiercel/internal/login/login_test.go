package login

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

// fakeIssuer misbehaves in ways that the real provider of the drills does not. Its clock is decades behind, its tokens
// last an hour, and it returns the code as the nonce.
type fakeIssuer struct {
	*httptest.Server
	issued atomic.Int32 // also the only valid refresh token
}

func newFakeIssuer(t *testing.T, page string) *fakeIssuer {
	f := &fakeIssuer{}
	f.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		response := map[string]string{
			"issuer": f.URL, "authorization_endpoint": page, "token_endpoint": f.URL + "/token",
			"device_authorization_endpoint": f.URL + "/device", "verification_uri": page,
		}
		if used := r.FormValue("refresh_token"); used != "" && used != fmt.Sprint(f.issued.Load()) {
			w.WriteHeader(http.StatusBadRequest)
			response["error"] = "invalid_grant"
		} else if r.URL.Path == "/token" {
			n, encode := f.issued.Add(1), base64.RawURLEncoding.EncodeToString
			claims := fmt.Appendf(nil, `{"iss":%q,"aud":"cli","iat":%d,"exp":%d,"nonce":%q}`,
				f.URL, n, n+3600, r.FormValue("code"))
			response["id_token"] = encode([]byte(`{"alg":"ES256"}`)) + "." + encode(claims) + ".c2ln"
			response["access_token"], response["refresh_token"] = "unused", fmt.Sprint(n)
		}
		_ = json.NewEncoder(w).Encode(response)
	}))
	t.Cleanup(f.Close)
	return f
}

// signIn plays the browser. A forged redirect arrives first. override precedes the parameters of the true one.
func (f *fakeIssuer) signIn(t *testing.T, override string) (*Login, error) {
	issuer, err := Discover(t.Context(), f.URL, "", "cli", nil)
	require.NoError(t, err)
	return issuer.WithBrowser(t.Context(), 0, func(page string) {
		u, err := url.Parse(page)
		require.NoError(t, err)
		q := u.Query()
		genuine := override + "&state=" + q.Get("state") + "&code=" + q.Get("nonce")
		for _, query := range []string{"state=x&code=x", genuine} {
			resp, err := http.Get(q.Get("redirect_uri") + "?" + query)
			require.NoError(t, err)
			resp.Body.Close()
		}
	})
}

func TestWithBrowser_RejectsAResponseOfAnotherSignIn(t *testing.T) {
	f := newFakeIssuer(t, "https://id/auth")
	for override, want := range map[string]string{
		"code=replayed": "nonce", "iss=https://other": "another issuer", "error=access_denied": "access_denied",
	} {
		_, err := f.signIn(t, override)
		assert.ErrorContains(t, err, want)
	}
}

func TestIssuer_NeitherCallsNorShowsAnUnsafeURL(t *testing.T) {
	for _, page := range []string{
		"file:///etc/passwd", "javascript:alert(1)", "--new-window", "http://id.example/", "https://id@evil/",
		"https://id/$(reboot)", "https://id/a b", "http://127.0.0.1.evil/", "https:///a",
	} {
		issuer, err := Discover(t.Context(), newFakeIssuer(t, page).URL, "", "cli", nil)
		require.NoError(t, err)
		_, err = issuer.WithBrowser(t.Context(), 0, func(string) { t.Fatal("opened", page) })
		assert.ErrorContains(t, err, "not a plain")
		_, err = issuer.WithDevice(t.Context(), func(string, string) { t.Fatal("showed", page) })
		assert.ErrorContains(t, err, "not a plain")
		_, err = Discover(t.Context(), page, "", "cli", nil)
		assert.Error(t, err)
	}
}

func TestStore_OffersALoginOnlyToItsServers(t *testing.T) {
	s := Store(filepath.Join(t.TempDir(), "logins.json"))
	require.NoError(t, s.Save("https://a, https://b:8880", &Login{}))
	require.NoError(t, s.Save("https://c", &Login{}))
	for servers, want := range map[string]bool{
		"https://A:443/": true, "https://b:8880,https://a": true, "https://c": true,
		"http://a:443": false, "b:8880": false, "https://b": false, "https://a,https://c": false, "": false,
	} {
		session, err := s.Open(servers)
		require.NoError(t, err)
		assert.Equal(t, want, session != nil, servers)
	}
}

// signedIn returns a function that opens the saved login as another process would, some minutes later.
func signedIn(t *testing.T) (*fakeIssuer, Store, func(minutes int) *Session) {
	f, s := newFakeIssuer(t, "https://id/auth"), Store(filepath.Join(t.TempDir(), "logins.json"))
	l, err := f.signIn(t, "")
	require.NoError(t, err)
	require.NoError(t, s.Save("a", l))
	return f, s, func(minutes int) *Session {
		session, err := s.Open("a")
		require.NoError(t, err)
		session.now = func() time.Time { return time.Now().Add(time.Duration(minutes) * time.Minute) }
		return session
	}
}

func TestSession_ConcurrentProcessesRefreshOnce(t *testing.T) {
	f, _, after := signedIn(t)
	first, err := after(1).Token(t.Context())
	require.NoError(t, err)
	var all sync.WaitGroup
	for _, s := range []*Session{after(31), after(31), after(31), after(31)} {
		all.Go(func() {
			token, err := s.Token(t.Context())
			assert.NoError(t, err)
			assert.NotEqual(t, first, token)
		})
	}
	all.Wait()
	assert.EqualValues(t, 2, f.issued.Load())
}

func TestSession_AFailedRefreshMattersOnlyOnceTheTokenHasExpired(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*fakeIssuer, Store)
		want  model.Code
	}{
		"the issuer is down":   {func(f *fakeIssuer, _ Store) { f.Close() }, model.CodeUnavailable},
		"the grant is revoked": {func(f *fakeIssuer, _ Store) { f.issued.Add(1) }, model.CodeUnauthenticated},
		"the user has left":    {func(_ *fakeIssuer, s Store) { _, _ = s.Remove("a") }, model.CodeUnauthenticated},
	} {
		f, store, after := signedIn(t)
		valid, expired := after(31), after(61)
		c.event(f, store)
		_, err := valid.Token(t.Context())
		assert.NoError(t, err, name)
		_, err = expired.Token(t.Context())
		assert.Equal(t, c.want, model.CodeOf(err), name)
	}
}
