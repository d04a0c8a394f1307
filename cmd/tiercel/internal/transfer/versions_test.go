package transfer

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	tiercel "tiercel/clients/go"
	"tiercel/httpapi/api"
)

func TestPast_FindsARetieredVersionAndRefusesADeleteMarker(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodHead && r.URL.Query().Get("version") != "67" {
			w.WriteHeader(http.StatusNotFound)
		}
		w.Header().Set("ETag", `"42-00000000"`)
		w.Header().Set("Content-Type", "application/json")
		assert.NoError(t, json.NewEncoder(w).Encode(api.VersionListing{Versions: []api.FileVersion{
			{File: api.File{Version: 70}, DeleteMarker: true},
			{File: api.File{Version: 66, ETag: `"42-00000000"`}},
		}}))
	}))
	defer s.Close()
	c, err := tiercel.New(tiercel.Options{Server: s.URL})
	require.NoError(t, err)
	defer c.Close()
	file, err := Past{Version: 67}.file(t.Context(), c, "/f")
	require.NoError(t, err)
	assert.Equal(t, `"42-00000000"`, file.ETag)
	for version, want := range map[uint64]string{70: "delete marker", 4: "no version"} {
		_, err = PlanRollback(t.Context(), c, "/f", Past{Version: version})
		assert.ErrorContains(t, err, want)
	}
}
