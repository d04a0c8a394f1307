package peer

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

func newToken() string {
	token, _ := access.NewSecret(rand.Reader)
	return token
}

func open(t *testing.T, secrets string) (*Dialer, error) {
	path := filepath.Join(t.TempDir(), "secrets.yaml")
	require.NoError(t, os.WriteFile(path, []byte("secrets: ["+secrets+"]"), 0o600))
	return Open(env.Live{}, path)
}

func node(t *testing.T, serve http.HandlerFunc) string {
	s := httptest.NewServer(serve)
	t.Cleanup(s.Close)
	return s.URL
}

// echo answers with its own URL and the Authorization that it got.
func echo(w http.ResponseWriter, r *http.Request) {
	names := []string{"http://" + r.Host, r.Header.Get("Authorization")}
	chunks, _, _ := messages.EncodeLink(&messages.LinkAnswer{Page: &messages.LinkPage{Names: names}})
	w.Header().Set("Content-Type", messages.FramesType(model.LinkFormat))
	w.Write(bytes.Join(chunks, nil))
}

func refusing(status int, code string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error":{"code":"`+code+`","message":"no","details":{"reason":"no_link"}}}`, status)
	}
}

func silent(_ http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
}

func caller(t *testing.T, d *Dialer, name string, endpoints ...string) func() ([]string, error) {
	site, err := d.Dial(&messages.LinkDial{TokenName: name, Endpoints: endpoints})
	require.NoError(t, err)
	return func() ([]string, error) {
		answer, err := site(t.Context(), &messages.LinkCall{})
		return answer.GetPage().GetNames(), err
	}
}

func TestDial_ATokenGoesOnlyWhereItIsSafe(t *testing.T) {
	d, err := open(t,
		fmt.Sprintf("{name: any, token: %s}, {name: one, token: %[1]s, endpoints: [https://West:1/]}", newToken()))
	require.NoError(t, err)
	for _, c := range []struct{ name, endpoint, refusal string }{
		{"any", "https://west:2", ""}, {"any", "http://[::1]:1", ""}, {"one", "https://west:1", ""},
		{"", "http://west:1", ""},
		{"any", "http://west:1", "unencrypted"}, {"any", "http://127.0.0.1.example", "unencrypted"},
		{"one", "https://west:2", "not among"}, {"other", "https://west:1", "no entry"},
		{"", "west:1", "must be a URL"}, {"", "https://a:b@west", "must be a URL"},
		{"", "http://west/x#", "must be a URL"},
	} {
		if _, err := d.Dial(&messages.LinkDial{TokenName: c.name, Endpoints: []string{c.endpoint}}); c.refusal == "" {
			assert.NoError(t, err, c)
		} else {
			assert.ErrorContains(t, err, c.refusal, c)
		}
	}
}

func TestSecrets_ABadFileIsRefusedWithoutQuotingAToken(t *testing.T) {
	token := newToken()
	good := "{name: a, token: " + token
	for text, want := range map[string]string{
		"{" + token + "}": "line 1", "{name: a}": "token:", good + "}, " + good + "}": "unique name",
		good + ", ca: secrets.yaml}": "no certificate", good + ", endpoints: [x]}": "must be a URL",
	} {
		_, err := open(t, text)
		require.ErrorContains(t, err, want)
		assert.NotContains(t, err.Error(), token)
	}
}

func TestSecrets_ARunningLinkGetsANewTokenOnlyFromAPrivateFile(t *testing.T) {
	old, fresh := newToken(), newToken()
	d, err := open(t, "{name: a, token: "+old+"}")
	require.NoError(t, err)
	call := caller(t, d, "a", node(t, echo))
	require.NoError(t, os.WriteFile(d.path, []byte("secrets: [{name: a, token: "+fresh+"}]"), 0o600))
	require.NoError(t, os.Chmod(d.path, 0o640))
	assert.ErrorContains(t, d.Reload(), "chmod 600")
	assert.Len(t, d.Warnings(), 1)
	got, _ := call()
	assert.Contains(t, got, "Bearer "+old)

	require.NoError(t, os.Chmod(d.path, 0o600))
	require.NoError(t, d.Reload())
	assert.Empty(t, d.Warnings())
	got, _ = call()
	assert.Contains(t, got, "Bearer "+fresh)
}

func TestCall_SkipsEndpointsThatFailAndUsesThemAgainLater(t *testing.T) {
	d, _ := Open(env.Live{}, "")
	d.timeouts.quiet = 10 * time.Millisecond
	var back atomic.Bool
	stuck := node(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case back.Load():
			echo(w, r)
		case r.Method == http.MethodHead:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			silent(w, r)
		}
	})
	d.timeouts.probe, d.timeouts.silent = time.Hour, time.Hour
	good := node(t, echo)
	call := caller(t, d, "", "http://127.0.0.1:1", node(t, refusing(503, "unavailable")), stuck, good)
	for range 8 {
		got, err := call()
		require.NoError(t, err, "one endpoint works")
		assert.Equal(t, good, got[0])
	}
	back.Store(true)
	for _, want := range []string{stuck, good} {
		require.Eventually(t, func() bool {
			got, err := call()
			return err == nil && got[0] == want
		}, time.Minute, time.Millisecond)
	}
}

func TestCall_KeepsTheErrorsOfTheClusterAndMakesAllOthersUnavailable(t *testing.T) {
	d, _ := Open(env.Live{}, "")
	_, err := caller(t, d, "", node(t, refusing(404, "not_found")))()
	assert.Equal(t, &model.Error{
		Code: model.CodeNotFound, Op: "link", Message: "no", Details: map[string]string{"reason": "no_link"},
	}, err)

	d.timeouts.quiet, d.timeouts.silent = 10*time.Millisecond, 200*time.Millisecond
	for name, serve := range map[string]http.HandlerFunc{
		"a redirect":     http.RedirectHandler(node(t, echo), http.StatusTemporaryRedirect).ServeHTTP,
		"another server": refusing(404, "NoSuchBucket"),
		"silence":        silent,
		"a huge answer": func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Length", fmt.Sprint(1<<60))
			echo(w, r)
		},
	} {
		_, err := caller(t, d, "", node(t, serve))()
		assert.Equal(t, model.CodeUnavailable, model.CodeOf(err), name)
	}
}

func TestCall_RejectsAnAnswerOfAnotherFormat(t *testing.T) {
	d, err := open(t, "")
	require.NoError(t, err)
	for _, format := range []string{"", fmt.Sprint("; format=", model.LinkFormat.Newest+1)} {
		_, err := caller(t, d, "", node(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/vnd.tiercel.link"+format)
		}))()
		assert.Equal(t, model.ReasonFormat, model.ReasonOf(err), format)
	}
}

func TestReady_AProbeMayTimeOutWhileOtherCallsAreAnswered(t *testing.T) {
	for _, answers := range []bool{false, true} {
		ctx, timeOut := context.WithCancel(t.Context())
		e := newEndpoint(env.Live{}, "", secret{}, timeouts{quiet: time.Hour, probe: time.Hour})
		e.url = node(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodHead {
				echo(w, r)
				return
			}
			if answers {
				_, err := e.post(t.Context(), [][]byte{{0}}, 1, false)
				assert.NoError(t, err)
			}
			timeOut()
			silent(w, r)
		})
		assert.Equal(t, answers, e.ready(ctx))
	}
}
