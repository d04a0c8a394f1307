package lsm

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"tiercel/store/kv"
)

func TestView_IsReplacedWhileTheManifestWaitsForTheDisk(t *testing.T) {
	var full, replaced atomic.Bool
	r := start(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWrite && strings.Contains(op.Path, "MANIFEST") && full.Load() {
			return syscall.ENOSPC
		}
		return nil
	})))
	v := r.x.Snapshot()
	full.Store(true)
	r.x.Flush()
	require.Eventually(t, r.dir.DiskFull, time.Minute, time.Millisecond)
	replace := func() {
		for range 3 {
			v.Close()
			r.x.Set("f/a", "a")
			v = r.x.Snapshot()
		}
	}
	go func() { replaced.Store(kv.Try(replace) == nil) }()
	require.Eventually(t, replaced.Load, 10*time.Second, time.Millisecond, "closing a view waits for the disk")
	r.x.Invalidate()
	if err := r.x.Close(); err != nil {
		require.NotContains(t, err.Error(), "leaked")
	}
}
