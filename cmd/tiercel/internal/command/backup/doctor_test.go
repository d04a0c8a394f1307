package backup

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

// A peer that listens keeps the doctor from advising a takeover.
func TestDoctor_LooksForPeersWhileTheSecureNodeOfThisMachineIsStopped(t *testing.T) {
	peer, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer peer.Close()
	path, peers := t.TempDir(), []string{peer.Addr().String()}
	fs, err := vfs.OpenDirFS(path)
	require.NoError(t, err)
	dir, err := datadir.Open(fs, rand.NewChaCha8([32]byte{}), true)
	require.NoError(t, err)
	require.NoError(t, dir.UpdateNode(func(n *datadir.NodeFile) { n.Peers = peers }))
	require.NoError(t, dir.Close())
	require.NoError(t, os.WriteFile(filepath.Join(path, "SECURE"), nil, 0o600))

	var stdout, stderr bytes.Buffer
	app := &cli.App{Stdout: &stdout, Stderr: &stderr, Environ: []string{"TIERCEL_DATA_DIR=" + path}}
	root := &cli.Command{Use: "tiercel"}
	root.AddCommand(doctorCommand())
	app.Run(t.Context(), root, []string{"doctor", "--data-dir", path, "--output", "json"})
	var result struct {
		Findings struct{ Listening []string }
	}
	require.NoError(t, json.Unmarshal(stdout.Bytes(), &result), stderr.String())
	assert.Equal(t, peers, result.Findings.Listening)
}
