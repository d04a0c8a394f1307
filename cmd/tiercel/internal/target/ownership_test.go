//go:build unix

package target

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/platform"
)

// put writes an object into a new directory, and describes that directory and the file.
func put(t *testing.T, dir string) (infos [2]fs.FileInfo) {
	d, err := Open(dir, Options{})
	require.NoError(t, err)
	require.NoError(t, d.Put(t.Context(), "packs/id/1", []byte("content")))
	for i, name := range []string{"packs", "packs/id/1"} {
		infos[i], err = os.Stat(filepath.Join(dir, name))
		require.NoError(t, err)
	}
	return infos
}

func TestPut_GivesTheGroupAccessOnlyInASharedTarget(t *testing.T) {
	for name, c := range map[string]struct{ top, owner, dir, file fs.FileMode }{
		"an ordinary directory":      {top: 0o775, dir: 0o700, file: 0o600},
		"a shared directory":         {top: 0o770 | fs.ModeSetgid, dir: 0o770, file: 0o660},
		"opened for readers later":   {top: 0o755, owner: 0o750, dir: 0o750, file: 0o640},
		"closed for the group later": {top: 0o770 | fs.ModeSetgid, owner: 0o700, dir: 0o700, file: 0o600},
	} {
		dir := t.TempDir()
		require.NoError(t, os.Chmod(dir, c.top))
		if c.owner != 0 {
			require.NoError(t, os.Mkdir(filepath.Join(dir, OwnerDir), 0o700))
			require.NoError(t, os.Chmod(filepath.Join(dir, OwnerDir), c.owner))
		}
		infos := put(t, dir)
		assert.Equal(t, []fs.FileMode{c.dir, c.file}, []fs.FileMode{infos[0].Mode().Perm(), infos[1].Mode()}, name)
	}
}

func TestPut_ByRootLeavesTheTargetToItsOwner(t *testing.T) {
	user, group := os.Geteuid(), os.Getegid()
	if user == 0 { // only root can act for another owner
		user, group = 65534, 65534
	}
	for _, owned := range []string{".", OwnerDir} {
		dir := t.TempDir()
		require.NoError(t, os.MkdirAll(filepath.Join(dir, owned), 0o700))
		require.NoError(t, os.Chown(filepath.Join(dir, owned), user, group))
		for _, info := range put(t, dir) {
			owner, _ := platform.OwnerOf(info)
			assert.Equal(t, []int{user, group}, []int{owner.User, owner.Group}, "%s, %s", owned, info.Name())
		}
	}
}

func TestPut_DoesNotWriteThroughALinkAtItsTemporaryName(t *testing.T) {
	dir, victim := t.TempDir(), filepath.Join(t.TempDir(), "victim")
	require.NoError(t, os.WriteFile(victim, []byte("intact"), 0o600))
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "packs/id"), 0o700))
	require.NoError(t, os.Link(victim, filepath.Join(dir, "packs/id/1"+Unfinished)))
	put(t, dir)
	content, err := os.ReadFile(victim)
	require.NoError(t, err)
	assert.Equal(t, "intact", string(content))
}
