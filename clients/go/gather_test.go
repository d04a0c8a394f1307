package tiercel

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// serveReleases returns a client of a server on which each file has the id of its release as content. "latest" means
// another release in each request. The files /m/none and /m/gone are errors.
func serveReleases(t *testing.T) *Client {
	published := 0
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var asked api.BatchRead
		assert.NoError(t, json.NewDecoder(r.Body).Decode(&asked))
		id := r.URL.Query().Get("release")
		if id == api.LatestRelease {
			published++
			id = strings.Repeat(fmt.Sprint(published), 40)
		}
		w.Header().Set(api.HeaderReleaseID, id)
		archive := tar.NewWriter(w)
		for _, path := range asked.Paths {
			h := &tar.Header{Name: path[1:], Size: int64(len(id)), PAXRecords: map[string]map[string]string{
				"/m/none": {paxError: "not_found"},
				"/m/gone": {paxError: "not_found", paxReason: model.ReasonNoRelease},
			}[path]}
			if h.PAXRecords != nil {
				h.Size = 0
			}
			assert.NoError(t, archive.WriteHeader(h))
			assert.NoError(t, errorOf(archive.Write([]byte(id[:h.Size]))))
		}
		assert.NoError(t, archive.Close())
	}))
	t.Cleanup(s.Close)
	c, err := New(Options{Server: s.URL, BackOff: time.Millisecond})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

func TestGather_StaysInOneReleaseAcrossRequests(t *testing.T) {
	files := 0
	in := serveReleases(t).InRelease(api.LatestRelease)
	for content, err := range in.Gather(t.Context(), slices.Repeat([]string{"/m/a"}, gatherPaths+1)) {
		require.NoError(t, err)
		require.Equal(t, strings.Repeat("1", 40), string(content))
		files++
	}
	assert.Equal(t, gatherPaths+1, files)
}

func TestGather_AcceptsOnlyWhatAVerifiedReleaseLists(t *testing.T) {
	id := strings.Repeat("7", 40)
	sum := fmt.Sprintf("%x", sha256.Sum256([]byte(id)))
	in := serveReleases(t).InRelease(id)
	in.manifest = Manifest{{Path: "/m/a", SHA256: sum}, {Path: "/m/changed"}, {Path: "/m/gone"}, {Path: "/m/none"}}
	var got []string
	for content, err := range in.Gather(t.Context(), []string{"/m/a", "/m/changed", "/m/added", "/m/none", "/m/gone"}) {
		got = append(got, string(content)+string(model.CodeOf(err))+model.ReasonOf(err))
	}
	assert.Equal(t, []string{id, "corrupt", "corrupt", "corrupt", "not_found" + model.ReasonNoRelease}, got)
}
