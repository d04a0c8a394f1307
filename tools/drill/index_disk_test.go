//go:build disks

package drill

import (
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// The index is on a separate disk here, so that it meets each fault before the log does.
func TestDisk_OneThatIsFullOrFailsUnderTheIndexLosesNothing(t *testing.T) {
	d, disks := newIndexDrill(t), t.TempDir()
	moveIndex := func(to *disk) {
		require.NoError(t, os.RemoveAll(filepath.Join(d.dir, "index")))
		require.NoError(t, os.Symlink(to.at, filepath.Join(d.dir, "index")))
	}
	d.fill(30)
	d.must(http.MethodGet, "/cluster/backup", nil)
	d.killUnderLoad()

	small := mounted(t, disks, 1, "-t", "tmpfs", "-o", "size=128k", "tmpfs")
	moveIndex(small)
	d.launch()
	d.says("the index waits for room on its disk")
	require.NoError(t, d.s.cmd.Process.Signal(syscall.SIGTERM))
	require.NoError(t, d.s.cmd.Wait(), "a build that waits prevents a clean stop: %s", d.s.logs)
	require.NotContains(t, d.s.logs.String(), "ERROR")
	d.launch()
	d.says("the index waits for room on its disk")
	command(t, "mount", "-o", "remount,size=256m", small.at)
	d.says("ready http=")
	d.s.kill()
	d.restart()
	d.stallUntilThereIsRoom(small)
	d.s.kill()

	failing := ext4(t, disks, 2)
	moveIndex(failing)
	d.restart()
	d.fill(1)
	failing.ask(ext4Shutdown, noLogFlush)
	go d.s.do(http.MethodGet, "/cluster/backup", nil) //nolint:errcheck // it only causes a flush
	d.says("index/ cannot be read or written")
	require.Error(t, d.s.cmd.Wait())
	command(t, "umount", failing.at)
	command(t, "mount", "-o", "loop", filepath.Join(disks, "disk-2"), failing.at)
	d.restart()
	d.s.kill()
}

// stallUntilThereIsRoom fills the disk of the index while the node serves, and frees it once the catalog has stalled.
func (d *indexDrill) stallUntilThereIsRoom(index *disk) {
	ballast := filepath.Join(index.at, "ballast")
	require.ErrorIs(d.t, os.WriteFile(ballast, make([]byte, 256<<20), 0o600), syscall.ENOSPC)
	var writing sync.WaitGroup
	var stop atomic.Bool
	writing.Go(func() {
		for batch := 1000; !stop.Load(); batch++ {
			_ = d.post(batch) // it may time out
		}
	})
	defer stop.Store(true)
	d.says("the catalog has stopped applying the log")
	require.Contains(d.t, string(d.must(http.MethodGet, "/cluster/status", nil)), "the file index waits for room")
	stop.Store(true)
	require.NoError(d.t, os.Remove(ballast))
	writing.Wait()
	d.fill(1)
}

// The disk drops all that was not synced, as in a power loss. The index is behind the log, and has flushed before.
func TestDisk_OneThatLosesPowerKeepsTheIndexAndEveryFile(t *testing.T) {
	disks := t.TempDir()
	data := ext4(t, disks, 1)
	d := &indexDrill{t: t, dir: data.at}
	d.restart()
	first := d.inIndex("*")
	d.must(http.MethodGet, "/cluster/backup", nil) // takes a snapshot, which waits for a flush
	for range 2 {
		d.fill(6)
		require.NoError(t, d.s.cmd.Process.Signal(syscall.SIGSTOP)) // it must not see the disk fail
		data.ask(ext4Shutdown, noLogFlush)
		d.s.kill()
		command(t, "umount", data.at)
		command(t, "mount", "-o", "loop", filepath.Join(disks, "disk-1"), data.at)
		d.restart()
		require.NotContains(t, d.s.logs.String(), "the index cannot be used")
		require.Equal(t, first, d.inIndex("*"))
	}
	d.s.kill()
}
