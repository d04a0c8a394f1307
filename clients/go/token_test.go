package tiercel

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
	"tiercel/cluster/model"
)

func TestTokenSource_ARejectedRequestIsRepeatedOnlyWithANewToken(t *testing.T) {
	for next, puts := range map[string]int{"old": 1, "new": 2} {
		s := clienttest.New(t)
		var current atomic.Value
		current.Store("old")
		s.Fault = func(r *http.Request) clienttest.Fault {
			if r.Header.Get("Authorization") == "Bearer new" {
				return clienttest.Fault{}
			}
			current.Store(next)
			return clienttest.Fault{Status: 401, Code: "unauthenticated"}
		}
		source := func(context.Context) (string, error) { return current.Load().(string), nil }
		c, err := New(Options{Server: s.URL, TokenSource: source})
		require.NoError(t, err)
		_, err = c.Put(t.Context(), "/x", BytesSource([]byte("x")), PutOptions{})
		assert.Equal(t, next == "new", err == nil, "%v", err)
		assert.Equal(t, puts, s.Count("PUT"))
	}
}

func TestTokenSource_IsRetriedOnlyWhileItIsUnavailable(t *testing.T) {
	s, calls := clienttest.New(t), 0
	c, err := New(Options{Server: s.URL, TokenSource: func(context.Context) (string, error) {
		calls++
		if calls == 1 {
			return "", model.Errorf(model.CodeUnavailable, "", "later")
		}
		return "", os.ErrPermission
	}})
	require.NoError(t, err)
	_, err = c.Put(t.Context(), "/x", BytesSource(nil), PutOptions{})
	assert.ErrorIs(t, err, os.ErrPermission)
	assert.Equal(t, 2, calls)
	assert.Zero(t, s.Count("PUT"))
}

func TestTokenFile_FollowsARotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "token")
		source := TokenFile(path)
		_, err := source(t.Context())
		assert.ErrorContains(t, err, path)
		for _, step := range [][2]string{{"first\n", "first"}, {"", "first"}, {"a b", "first"}, {"second", "second"}} {
			require.NoError(t, os.WriteFile(path, []byte(step[0]), 0o600))
			<-time.After(tokenFileEvery)
			token, err := source(t.Context())
			require.NoError(t, err)
			assert.Equal(t, step[1], token)
		}
	})
}
