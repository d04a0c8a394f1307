//go:build disks

package drill

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/internal/procs"
)

// The index is on a separate disk here, so that it meets each fault before the log does.
func TestDisk_OneThatIsFullOrFailsUnderTheIndexLosesNothing(t *testing.T) {
	d, disks := newIndexDrill(t), t.TempDir()
	moveIndex := func(to *disk) {
		require.NoError(t, os.RemoveAll(filepath.Join(d.dir, "index")))
		require.NoError(t, os.Symlink(to.at, filepath.Join(d.dir, "index")))
	}
	says := func(text string) {
		t.Helper()
		require.True(t, procs.Until(procs.Timeout, func() bool { return strings.Contains(d.s.logs.String(), text) }),
			"%s", d.s.logs)
	}
	d.fill(30)
	d.must(http.MethodGet, "/cluster/backup", nil)
	d.killUnderLoad()

	small := mounted(t, disks, 1, "-t", "tmpfs", "-o", "size=128k", "tmpfs")
	moveIndex(small)
	d.launch()
	says("the index waits for room on its disk")
	require.NoError(t, d.s.cmd.Process.Signal(syscall.SIGTERM))
	require.NoError(t, d.s.cmd.Wait(), "a build that waits prevents a clean stop: %s", d.s.logs)
	require.NotContains(t, d.s.logs.String(), "ERROR")
	d.launch()
	says("the index waits for room on its disk")
	command(t, "mount", "-o", "remount,size=256m", small.at)
	says("ready http=")
	d.s.kill()

	failing := ext4(t, disks, 2)
	moveIndex(failing)
	d.restart()
	d.fill(1)
	failing.ask(ext4Shutdown, noLogFlush)
	go d.s.do(http.DefaultClient, http.MethodGet, "/cluster/backup", nil) //nolint:errcheck // it only causes a flush
	says("index/ cannot be read or written")
	require.Error(t, d.s.cmd.Wait())
	command(t, "umount", failing.at)
	command(t, "mount", "-o", "loop", filepath.Join(disks, "disk-2"), failing.at)
	d.restart()
	d.s.kill()
}
