package target

import (
	"net/http"
	"net/http/httptest"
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
		err = b.(Locker).RetainLike(t.Context(), "manifest", []string{"pack"})
		assert.Equal(t, c.fails, err != nil, "%s: %v", name, err)
	}
}
