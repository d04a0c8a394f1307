package hubimport

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/mirroring"
	"tiercel/httpapi/api"
	"tiercel/internal/data/upstream"
)

func TestImport_FailsIfAnExistingReleaseIsNotConfirmed(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path.Base(r.URL.Path) {
		case "releases":
			_, _ = io.WriteString(w, `{"releases":[{"id":"id","name":"name","current":true}]}`)
		case "files":
			_, _ = io.WriteString(w, `{"files":[{"path":"/models/a/b/f"}]}`)
		case "stat":
			var asked api.BatchStat
			assert.NoError(t, json.NewDecoder(r.Body).Decode(&asked))
			assert.Equal(t, []string{"/models/a/b/f"}, asked.Paths)
			assert.Equal(t, "confirm=true&release=id", r.URL.RawQuery)
			http.Error(w, `{"error":{"code":"conflict","message":"unconfirmed"}}`, http.StatusConflict)
		}
	}))
	defer s.Close()
	c, err := tiercel.New(tiercel.Options{Server: s.URL})
	require.NoError(t, err)
	defer c.Close()
	for _, commit := range []string{"id", "name"} {
		_, err := Import(t.Context(), c, Snapshot{
			Repo: mirroring.Repo{Kind: "models", Name: "a/b"}, Commit: commit, files: []upstream.File{{Path: "f"}},
		}, Options{})
		assert.ErrorContains(t, err, "unconfirmed", commit)
	}
}
