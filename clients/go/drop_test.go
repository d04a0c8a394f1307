package tiercel

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDropUnreadable_DeletesOnlyAnUnlockedTier3VersionThatCannotBeRead(t *testing.T) {
	for _, c := range []struct {
		kept, tier, hold string
		readable, dryRun bool
		deletes          []string
	}{
		{tier: "3", deletes: []string{`"7"`, "version=7"}},
		{tier: "3", dryRun: true},
		{tier: "2", kept: "not in tier 3"},
		{tier: "3", hold: "on", kept: "locked"},
		{tier: "3", readable: true, kept: "readable"},
	} {
		deletes, reads := []string(nil), 0
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method == http.MethodDelete:
				deletes = append(deletes, r.Header.Get("If-Match")+r.URL.RawQuery)
				w.WriteHeader(http.StatusNoContent)
			case r.Method == http.MethodGet && !c.readable:
				reads++
				w.WriteHeader(http.StatusServiceUnavailable)
				fmt.Fprint(w, `{"error":{"code":"unavailable","message":"down","details":{"reason":"stranded"}}}`)
			default:
				for name, value := range map[string]string{
					"ETag": `"7"`, "X-Storage-Tier": c.tier, "X-Storage-Legal-Hold": c.hold, "Content-Length": "0",
					"X-Checksum-Crc32c": "AAAAAA==",
				} {
					w.Header().Set(name, value)
				}
			}
		}))
		conn, err := New(Options{Server: server.URL})
		require.NoError(t, err)
		kept, err := conn.DropUnreadable(t.Context(), "/cache/a", 7, c.dryRun)
		conn.Close()
		server.Close()
		require.NoError(t, err)
		assert.Equal(t, c.kept, kept)
		assert.Equal(t, c.deletes, deletes, "%+v", c)
		assert.LessOrEqual(t, reads, 1, "a stranded read is not retried")
	}
}
