package localnode

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDirOfService_FollowsTheConfigurationFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tiercel.yaml")
	assert.Equal(t, serviceDir, dirOfService(file))
	for text, want := range map[string]string{
		"data-dir: /srv/tiercel\nsecure: true": "/srv/tiercel", "secure: true": serviceDir,
		"data-dir: here": serviceDir,
	} {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		assert.Equal(t, want, dirOfService(file), text)
	}
}
