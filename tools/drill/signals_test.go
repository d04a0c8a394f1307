package drill

import (
	"bufio"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// systemd counts death by SIGHUP or SIGPIPE as success, and does not restart the service.
func TestStart_ANodeOutlivesAHangupAndTheReaderOfItsLog(t *testing.T) {
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	node := exec.CommandContext(t.Context(), build(t), "server", "--secure", "--data-dir", t.TempDir(),
		"--http", "127.0.0.1:0", "--rpc", "127.0.0.1:0", "--s3", "off")
	node.Stdout, node.Stderr = writer, writer
	require.NoError(t, node.Start())
	require.NoError(t, writer.Close())
	for lines := bufio.NewScanner(reader); !strings.HasPrefix(lines.Text(), "ready "); {
		require.True(t, lines.Scan(), "the node has exited")
	}
	require.NoError(t, reader.Close())

	require.NoError(t, node.Process.Signal(syscall.SIGHUP))
	require.NoError(t, node.Process.Signal(syscall.SIGTERM)) // the shutdown writes to the log
	require.NoError(t, node.Wait())
}
