package target

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRetainLike_FailsIfALockMayBeHidden(t *testing.T) {
	for name, c := range map[string]struct {
		version string
		status  int // of GetObjectRetention
		fails   bool
	}{
		"the right is missing":    {"v1", http.StatusForbidden, true},
		"no versioning":           {"", http.StatusForbidden, false},
		"suspended versioning":    {"null", http.StatusForbidden, false},
		"no default retention":    {"v1", http.StatusNotFound, false},
		"a bucket without locks":  {"v1", http.StatusBadRequest, false},
		"a service without locks": {"v1", http.StatusNotImplemented, false},
	} {
		service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT")
			w.Header().Set("X-Amz-Version-Id", c.version)
			if r.Method != http.MethodHead {
				w.WriteHeader(c.status)
			}
		}))
		t.Cleanup(service.Close)
		vars := map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "here"}
		b, err := Open("s3://backups", Options{Endpoint: service.URL, Getenv: func(v string) string { return vars[v] }})
		require.NoError(t, err)
		_, err = b.(Locker).RetainLike(t.Context(), "manifest", []string{"pack"})
		assert.Equal(t, c.fails, err != nil, "%s: %v", name, err)
	}
}

func TestRetainLike_ExtendsAGovernanceLockThatItMayNotChange(t *testing.T) {
	const early, late = "2040-01-01T00:00:00Z", "2041-01-01T00:00:00Z"
	var accepted atomic.Value
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mode, until := "GOVERNANCE", early
		if strings.HasSuffix(r.URL.Path, "manifest") {
			mode, until = "COMPLIANCE", late
		}
		w.Header().Set("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT")
		w.Header().Set("X-Amz-Object-Lock-Mode", mode)
		w.Header().Set("X-Amz-Object-Lock-Retain-Until-Date", until)
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "COMPLIANCE") {
			w.WriteHeader(http.StatusForbidden)
		} else if r.Method == http.MethodPut {
			accepted.Store(string(body))
		}
	}))
	defer service.Close()
	vars := map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "here"}
	b, err := Open("s3://backups", Options{Endpoint: service.URL, Getenv: func(v string) string { return vars[v] }})
	require.NoError(t, err)
	weaker, err := b.(Locker).RetainLike(t.Context(), "manifest", []string{"pack"})
	require.NoError(t, err)
	assert.EqualValues(t, 1, weaker)
	assert.Contains(t, accepted.Load(), late)
}
