package transfer

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
	"tiercel/cluster/model"
)

func TestGet_FailsForNamesThatWouldBeOneFile(t *testing.T) {
	s := clienttest.New(t)
	all := map[string]string{"A/x": "1", "a/X": "2", "a/y": "3", "e\u0301": "4", "\u00e9": "5"}
	for name, content := range all {
		s.Store("/d/"+name, content)
	}
	dir := t.TempDir()
	assert.Empty(t, get(t, s, "/d/", dir).Failed)
	assert.Equal(t, all, read(t, dir))
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	assert.Len(t, entries, 4, "a probe is left")

	defer func(probe func(*os.Root, string, string) (bool, error)) { sameName = probe }(sameName)
	sameName = func(*os.Root, string, string) (bool, error) { return true, nil }
	dir = t.TempDir()
	assert.Len(t, get(t, s, "/d/", dir).Failed, 2)
	assert.Equal(t, map[string]string{"A/x": "1", "a/y": "3", "e\u0301": "4"}, read(t, dir))
}

func TestSpellings_KeepsNoNamesForAFileSystemThatDistinguishesThem(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	require.NoError(t, err)
	defer root.Close()
	defer func(probe func(*os.Root, string, string) (bool, error)) { sameName = probe }(sameName)
	for same, kept := range map[bool]int{false: 0, true: 2 * probeAfter} {
		sameName = func(*os.Root, string, string) (bool, error) { return same, nil }
		var s Spellings
		for i := range 2 * probeAfter {
			require.NoError(t, s.Claim(root, strconv.Itoa(i)))
		}
		assert.Equal(t, kept, len(s.first))
	}
}

func TestSameName_AsksTheFileSystem(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	require.NoError(t, err)
	defer root.Close()
	for other, want := range map[string]bool{"d/a": true, "d/b": false} {
		same, err := sameName(root, "d/a", other)
		require.NoError(t, err)
		assert.Equal(t, want, same, other)
	}
}

func TestGet_WritesNoStoredFileUnderATemporaryName(t *testing.T) {
	s := clienttest.New(t)
	reserved := []string{
		filepath.ToSlash(partName("sub", make([]byte, 12))), releasePart + "/a", ".TIERCEL-x.Part", ".tiercel-x.tmp",
	}
	ordinary := map[string]string{"a.part": "1", model.MirrorListing: "2"}
	for _, name := range reserved {
		s.Store("/d/"+name, "planted")
	}
	for name, content := range ordinary {
		s.Store("/d/"+name, content)
	}
	dir := t.TempDir()
	assert.Len(t, get(t, s, "/d/", dir).Failed, len(reserved))
	assert.Equal(t, ordinary, read(t, dir))
}

func TestWalker_SkipsUnfinishedDownloads(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a", TemporaryName("x")} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	w := &walker{tally: &tally{}}
	var targets []string
	w.source(dir, "/d", func(item local, _ error) bool {
		targets = append(targets, item.target)
		return true
	})
	assert.Equal(t, []string{"/d/a"}, targets)
	assert.Len(t, w.tally.sum.Notes, 1)
}
