//go:build oidc

package drill

import (
	"bytes"
	"crypto/rand"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

// laptop is a user's machine. Its cluster gives ada the directory /models/, and its issuer's tokens last ten seconds.
type laptop struct {
	*fortress
	issuer *provider
	door   frontDoor
	dir    string
}

func newLaptop(t *testing.T) *laptop {
	l := &laptop{fortress: &fortress{t: t}, issuer: startTLSProvider(t, "--seconds=10"), dir: t.TempDir()}
	s := start(t, t.TempDir())
	l.door = frontDoor{t, s.url, s.endpoint()}
	t.Setenv("TIERCEL_TLS_CA", s.CAFile)
	l.door.run("access principal set researchers --tenant acme --grant read,write:/models/")
	l.door.run("access issuer set corp --audience tiercel --client-id tiercel --scope email --url " + l.issuer.url +
		" --ca " + l.issuer.ca + " --map acme/researchers:email=ada@example.com")
	t.Setenv("XDG_CONFIG_HOME", l.dir)
	t.Setenv("TIERCEL_SERVER", l.door.server)
	t.Setenv("BROWSER", filepath.Join(l.dir, "browser"))
	require.NoError(t, os.WriteFile(os.Getenv("BROWSER"), []byte("#!/bin/sh\necho \"$1\" >\"$0.page\"\n"), 0o700))
	return l
}

// login runs `tiercel login`, and submits the provider's forms as the user.
func (l *laptop) login(user string, flags ...string) (output string, err error) {
	t, out := l.t, &said{}
	flags = append(flags, "--trust", "tiercel@"+l.issuer.url)
	cmd := exec.CommandContext(t.Context(), build(t), append([]string{"login"}, flags...)...)
	cmd.Stdout, cmd.Stderr = out, out
	require.NoError(t, cmd.Start())
	var page string
	require.True(t, procs.Until(procs.Timeout, func() bool {
		page = regexp.MustCompile(`https://\S+\n`).FindString(out.String())
		opened, _ := os.ReadFile(os.Getenv("BROWSER") + ".page")
		return page != "" && (string(opened) == page || strings.Contains(page, "user_code"))
	}), "%s", out)

	browser := *l.issuer.client
	browser.Jar, _ = cookiejar.New(nil)
	resp, err := browser.Get(strings.TrimSpace(page))
	for range 8 {
		require.NoError(t, err)
		html, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		require.Equal(t, http.StatusOK, resp.StatusCode, "%s", html)
		action := regexp.MustCompile(`<form[^>]* action="([^"]+)"`).FindSubmatch(html)
		if action == nil {
			break
		}
		form := url.Values{"login": {user}, "password": {"any"}}
		for _, field := range regexp.MustCompile(`"hidden" name="(\w+)" value="([^"]*)"`).FindAllSubmatch(html, -1) {
			form.Set(string(field[1]), string(field[2]))
		}
		resp, err = browser.PostForm(string(action[1]), form)
	}
	err = cmd.Wait()
	t.Log(out)
	return out.String(), err
}

func (l *laptop) awaitExpiry(token string) {
	assert.True(l.t, procs.Until(procs.Timeout, func() bool { return l.door.rest(token, "GET", "/whoami") == 401 }))
}

func (l *laptop) fails(want string, env ...string) {
	l.t.Helper()
	_, stderr, _ := l.cli(env, "whoami")
	assert.Contains(l.t, stderr, want)
}

func TestOIDC_ALoginIsSharedByProcessesUntilTheLogout(t *testing.T) {
	l := newLaptop(t)
	file := filepath.Join(l.dir, "tiercel", "logins.json")
	out, err := l.login("mallory")
	require.Error(t, err)
	assert.Regexp(t, "but the cluster has not.*mapping", out)
	assert.NoFileExists(t, file)

	out, err = l.login("ada")
	require.NoError(t, err)
	assert.Contains(t, out, "as ada@example.com, with the rights of researchers")
	info, err := os.Stat(file)
	require.NoError(t, err)
	assert.EqualValues(t, 0o600, info.Mode())
	l.fails("a token is needed", "TIERCEL_SERVER="+strings.Replace(l.door.server, "127.0.0.1", "localhost", 1))
	l.fails("a token is needed", "TIERCEL_TOKEN=")
	jobs := filepath.Join(l.dir, "job-token")
	require.NoError(t, os.WriteFile(jobs, []byte(l.issuer.token("job", time.Hour)), 0o600))
	l.fails("mapping", "TIERCEL_TOKEN_FILE="+jobs)

	for range 2 { // the second round fails if the first has used a refresh token twice
		l.awaitExpiry(l.must("login", "--print-token"))
		var all sync.WaitGroup
		for range 6 {
			all.Go(func() {
				stdout, stderr, _ := l.cli(nil, "whoami")
				assert.Contains(t, stdout, "researchers", stderr)
			})
		}
		all.Wait()
	}

	last := l.must("login", "--print-token")
	assert.Equal(t, 200, l.door.rest(last, "GET", "/whoami"))
	stolen, err := os.ReadFile(file)
	require.NoError(t, err)
	assert.Contains(t, l.must("logout"), "signed out")
	l.fails("a token is needed")
	require.NoError(t, os.WriteFile(file, stolen, 0o600))
	require.True(t, procs.Until(procs.Timeout, func() bool {
		_, stderr, _ := l.cli(nil, "whoami")
		return strings.Contains(stderr, "your login has expired")
	}), "the logout has revoked the refresh token")
}

// pausing is an empty reader that calls a function.
type pausing func()

func (p pausing) Read([]byte) (int, error) { p(); return 0, io.EOF }

func TestOIDC_TransfersOutlastTheTokensOfADeviceLogin(t *testing.T) {
	l := newLaptop(t)
	target, err := url.Parse(l.door.server)
	require.NoError(t, err)
	// The proxy stops the next large body halfway, until its token has expired and the node has noticed.
	var armed atomic.Bool
	var paused sync.WaitGroup
	defer paused.Wait()
	delay := func(r *http.Request, body io.ReadCloser, length int64) io.ReadCloser {
		if length < 64<<10 || r.Method == http.MethodHead || !armed.Swap(false) {
			return body
		}
		return io.NopCloser(io.MultiReader(io.LimitReader(body, length/2), pausing(func() {
			paused.Add(1)
			defer paused.Done()
			l.awaitExpiry(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
			l.awaitExpiry(l.issuer.mint(providerClient,
				map[string]any{"sub": "ada", "email": "ada@example.com", "email_verified": true}, 4*time.Second))
		}), body))
	}
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Transport: l.door.s3.Anonymous().Transport,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			r.Out.Body = delay(r.In, r.Out.Body, r.In.ContentLength)
		},
		ModifyResponse: func(r *http.Response) error {
			r.Body = delay(r.Request, r.Body, r.ContentLength)
			return nil
		},
	})
	defer proxy.Close()
	t.Setenv("TIERCEL_SERVER", proxy.URL)
	t.Setenv("TIERCEL_NO_SPREAD", "true")
	_, err = l.login("ada", "--device")
	require.NoError(t, err)

	content, large, small := make([]byte, 40<<20), filepath.Join(l.dir, "large"), t.TempDir()
	_, _ = rand.Read(content)
	require.NoError(t, os.WriteFile(large, content, 0o600))
	for range 200 {
		require.NoError(t, os.WriteFile(filepath.Join(small, rand.Text()), content[:4096], 0o600))
	}
	for _, args := range [][]string{
		{"put", large, "/models/large"}, {"get", "/models/large", large + ".back"},
		{"put", small + "/", "/models/small"},
	} {
		armed.Store(true)
		stdout, stderr, status := l.cli(nil, args...)
		t.Log(stdout, stderr)
		assert.Zero(t, status, args)
		assert.False(t, armed.Load(), args)
	}
	back, err := os.ReadFile(large + ".back")
	require.NoError(t, err)
	assert.True(t, bytes.Equal(content, back))
}
