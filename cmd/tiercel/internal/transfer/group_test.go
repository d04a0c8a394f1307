package transfer

import (
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
)

func TestPut_SendsOnlyWhatHasChanged(t *testing.T) {
	s, files := clienttest.New(t), tree()
	dir := write(t, files)
	put(t, s, "/d", dir)
	assert.Equal(t, 1, s.Count("PUT"), "small files travel in batches")
	t.Chdir(dir)
	before, err := os.Stat(".hidden")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(".hidden", []byte("H"), 0o666))
	require.NoError(t, os.Chtimes(".hidden", time.Time{}, before.ModTime()))
	require.NoError(t, os.Chtimes("many/001", time.Time{}, time.Unix(1e9, 0)))
	require.NoError(t, os.Chmod("many/002", 0o700))
	lost := s.Tenants["default"]["/d/many/003"]
	lost.InDoubt = true
	s.Tenants["default"]["/d/many/003"] = lost

	sum := put(t, s, "/d", dir)
	assert.Equal(t, "H", s.Files()["/d/.hidden"], "only its checksum differs")
	assert.Equal(t, []int64{4, int64(len(files) - 4)}, []int64{sum.Files, sum.Unchanged})
	for _, o := range []PutOptions{{Force: true}, {Tier: 3}, {Meta: map[string]string{"run": "8"}}} {
		o.Jobs, o.Progress = 2, Silent{}
		sum, err := Put(t.Context(), newClient(t, s), []string{dir}, "/d", o)
		require.NoError(t, err)
		assert.EqualValues(t, len(files), sum.Files, "%+v", o)
	}
}

func TestPut_SkipsNoUnconfirmedFile(t *testing.T) {
	s, dir := clienttest.New(t), write(t, map[string]string{"a": "1"})
	put(t, s, "/d", dir)
	s.Fault = func(r *http.Request) (f clienttest.Fault) {
		if r.URL.Query().Get("confirm") == "true" {
			f.Status, f.Code = 409, "conflict" // it is not retried
		}
		return f
	}
	sum := put(t, s, "/d", dir)
	assert.Equal(t, []int64{0, 1}, []int64{sum.Unchanged, sum.FailedFiles})

	sum, err := Put(t.Context(), newClient(t, s), []string{dir}, "/d", PutOptions{Tier: 2, Jobs: 1, Progress: Silent{}})
	require.NoError(t, err)
	assert.True(t, sum.OK(), "tier 2 needs no standby")
}

func TestPut_FindsClashesAmongManyFilesWithFewRequests(t *testing.T) {
	s, files := clienttest.New(t), map[string]string{}
	for i := range 300 {
		if files[fmt.Sprint(i)] = "x"; i%3 == 0 {
			s.Store(fmt.Sprint("/d/", i, "/below"), "y")
		}
	}
	sum := put(t, s, "/d", write(t, files))
	assert.Equal(t, []int64{200, 100}, []int64{sum.Files, sum.FailedFiles})
	assert.Less(t, s.Count("GET"), 2*listAfterChecks)
}

func TestPut_SendsALargeFileInOneRequestIfItsUploadIsGone(t *testing.T) {
	s := clienttest.New(t) // it answers not_found for uploads in parts
	sum := put(t, s, "/d", write(t, map[string]string{"a": strings.Repeat("1", resumableFile+1)}))
	assert.True(t, sum.OK(), "%+v", sum.Failed)
	assert.Equal(t, 1, s.Count("PUT"))
}

func TestGet_RestoresModesAndTimes(t *testing.T) {
	const umask = 0o027
	defer syscall.Umask(syscall.Umask(umask))
	s, out, at := clienttest.New(t), t.TempDir(), time.Unix(1e9, 5000)
	modes := map[string]fs.FileMode{"script": 0o777, "read-only": 0o444, "large": 0o600}
	dir := write(t, map[string]string{"script": "1", "read-only": "2", "large": strings.Repeat("3", groupedFile+1)})
	for name, mode := range modes {
		require.NoError(t, os.Chmod(filepath.Join(dir, name), mode))
		require.NoError(t, os.Chtimes(filepath.Join(dir, name), at, at))
	}
	put(t, s, "/d", dir)
	s.Tenants["default"]["/d/script"].Meta.Set("X-Meta-Permissions", "4777") // setuid is never restored
	for range 2 {
		require.Empty(t, get(t, s, "/d/", out).Failed)
		for name, mode := range modes {
			info, err := os.Stat(filepath.Join(out, name))
			require.NoError(t, err)
			assert.Equal(t, mode&^umask, info.Mode(), name)
			assert.True(t, at.Equal(info.ModTime()), "%s: %s", name, info.ModTime())
		}
	}
}
