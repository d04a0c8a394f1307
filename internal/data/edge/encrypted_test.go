package edge_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// defaultKey is in the keyring of every node of these tests.
var defaultKey = model.Key{ID: 10, Secret: (*[32]byte)([]byte("a secret of exactly 32 bytes ..."))}

func TestEncryption_LeavesNothingInClearInTheDataDirectory(t *testing.T) {
	const marker = "confidential "
	secret := func(n int) []byte { return bytes.Repeat([]byte(marker), n/len(marker)+1)[:n] }
	dir, ctx := t.TempDir(), t.Context()
	n, stop := start(t, dir, 0)
	version := &messages.KeyVersion{Name: model.DefaultKeyName, Version: 1, Id: uint64(defaultKey.ID)}
	require.NoError(t, n.ChangeKey(ctx, &messages.ChangeKey{Activate: version}))
	_, err := n.SetEncoding(ctx,
		&messages.SetEncoding{Tenant: "default", Rule: &messages.EncodingRule{Prefix: "/r/", Encrypt: true}})
	require.NoError(t, err)

	var files []entry
	for i, size := range []int{8 << 10, 0, 100, 56<<10 - 200, 70_000, 1, 600_000} {
		files = append(files, entry{path: fmt.Sprint("/r/", i), body: secret(size)})
	}
	for range 2 { // first with outdated rules
		answers, err := n.batch(t, files...)
		require.NoError(t, err)
		for _, a := range answers {
			require.NoError(t, a.err, a.path)
		}
	}
	for _, size := range []int{0, 64 << 10, model.MaxExtentBytes + 100} {
		f := entry{path: fmt.Sprint("/r/put", size), body: secret(size)}
		_, err = n.Put(ctx, put(f.path, f.body))
		require.NoError(t, err)
		files = append(files, f)
	}
	_, err = n.Copy(ctx, "default", "/r/4", "/cache/copy", false)
	require.NoError(t, err)
	_, err = n.Retier(ctx, &model.RetierRequest{Tenant: "default", Path: "/cache/copy", Tier: model.TierImportant})
	require.NoError(t, err)
	stop()

	require.NoError(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		stored, err := os.ReadFile(path)
		require.False(t, bytes.Contains(stored, []byte(marker)), "content is in clear in %s", path)
		require.False(t, bytes.Contains(stored, defaultKey.Secret[:]), "the key is in %s", path)
		return err
	}))
	n, _ = start(t, dir, 0)
	for _, f := range append(files, entry{path: "/cache/copy", body: files[4].body}) {
		require.True(t, bytes.Equal(f.body, n.read(t, f.path)), f.path)
	}
}
