package keyring

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/env"
)

func TestSource_ReadsOnlyAPrivateFileOutsideTheDataDirectory(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	require.NoError(t, os.MkdirAll("data/sub", 0o700))
	for path, mode := range map[string]os.FileMode{
		"data.keys": 0o400, "data/sub/keys": 0o600, "data/..keys": 0o600, "group": 0o640, "world": 0o602, "huge": 0o600,
	} {
		require.NoError(t, os.WriteFile(path, []byte(first), mode))
		require.NoError(t, os.Chmod(path, mode))
	}
	require.NoError(t, os.Truncate("huge", MaxBytes+1))
	for link, target := range map[string]string{"to-keys": "data.keys", "to-data": "data", "inward": "data/sub/keys"} {
		require.NoError(t, os.Symlink(target, link))
	}
	const inside = "in the data directory"
	for _, c := range []struct{ file, dataDir, want string }{
		{"data.keys", "data", ""},
		{"data.keys", "not-created-yet", ""},
		{"to-keys", "data", ""}, // as Kubernetes mounts a secret
		{"data/sub/keys", filepath.Join(root, "data"), inside},
		{"data/sub/keys", "to-data", inside},
		{"data/..keys", "data", inside},
		{"inward", "data", inside},
		{"group", "data", "chmod 600"},
		{"world", "data", "chmod 600"},
		{"missing", "data", "no such file"},
		{"huge", "data", "not a regular file of at most"},
		{"data", "other", "not a regular file"},
	} {
		ring, err := Source{File: c.file, DataDir: c.dataDir}.Read(t.Context(), env.Live{})
		if c.want == "" {
			assert.NoError(t, err, c)
			assert.Len(t, ring, 1, c)
		} else {
			assert.ErrorContains(t, err, c.want, c)
			assert.Empty(t, ring, c)
		}
	}
}

func TestSource_RejectsAKeyringThatWouldLeaveASecretOnADataDisk(t *testing.T) {
	ring, _, err := Append(nil, "named", 1, []string{"*"})
	require.NoError(t, err)
	for want, s := range map[string]Source{
		"no default key":        {NeedsDefault: true},
		"in the data directory": {DataDir: t.TempDir(), Disks: []string{"."}, Secrets: []string{"", "doc.go"}},
	} {
		s.Command = "echo '" + string(ring) + "'"
		_, err := s.Read(t.Context(), env.Live{})
		assert.ErrorContains(t, err, want)
	}
}

// expiredEnv lets every timeout expire immediately.
type expiredEnv struct{ env.Live }

func (expiredEnv) Timeout(ctx context.Context, _ time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, 0)
}

func TestSource_ReportsAFailedCommandWithoutItsTextOrOutput(t *testing.T) {
	echo := "echo '" + first + "'"
	ring, err := Source{Command: "echo a warning >&2; " + echo}.Read(t.Context(), env.Live{})
	require.NoError(t, err)
	assert.Len(t, ring, 1)

	_, err = Source{Command: echo + "; " + echo + " >&2; false"}.Read(t.Context(), env.Live{})
	require.ErrorContains(t, err, "keyring-command")
	assert.NotContains(t, err.Error(), secret("a"))

	_, err = Source{Command: echo}.Read(t.Context(), expiredEnv{})
	assert.ErrorContains(t, err, "in time")
}
