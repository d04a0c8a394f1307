package watch_test

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/env"
	"tiercel/node/watch"
)

func TestFiles_NoticesWhatIsWrittenSwappedRemovedOrAskedFor(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "f")
	require.NoError(t, os.WriteFile(path, []byte("one"), 0o600))
	ctx, cancel := context.WithCancel(t.Context())
	var reported atomic.Int64
	now, ended := make(chan os.Signal, 1), make(chan struct{})
	files := watch.Files(path)
	// Before it runs, and so before anybody could have read it again.
	require.NoError(t, os.WriteFile(path, []byte("before"), 0o600))
	go func() {
		defer close(ended)
		files.Run(ctx, env.Live{}, time.Millisecond, now, func(bool) error { reported.Add(1); return nil })
	}()
	next := int64(0)
	expect := func(what string) {
		t.Helper()
		next++
		require.Eventually(t, func() bool { return reported.Load() >= next }, time.Minute, time.Millisecond, what)
		next = reported.Load() // a look in the middle of a write sees two changes
	}
	expect("written between the first look and the first run")
	// In one step: emptied and then filled would be two changes.
	f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = f.WriteString("!")
	require.NoError(t, err)
	require.NoError(t, f.Close())
	expect("written")
	swap := filepath.Join(dir, "g")
	require.NoError(t, os.WriteFile(swap, []byte("swapped"), 0o600))
	info, err := os.Stat(path)
	require.NoError(t, err)
	require.NoError(t, os.Chtimes(swap, info.ModTime(), info.ModTime()))
	require.NoError(t, os.Rename(swap, path))
	expect("swapped for one of the same size and time")
	require.NoError(t, os.Remove(path))
	expect("removed")
	now <- os.Interrupt
	expect("asked for")
	cancel()
	<-ended
	assert.Equal(t, next, reported.Load(), "nothing was told twice")
}

func TestRun_RepeatsACallThatHasPanicked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "f")
		files, calls := watch.Files(path), 0
		require.NoError(t, os.WriteFile(path, nil, 0o600))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		assert.Panics(t, func() { files.Run(ctx, env.Live{}, time.Second, nil, func(bool) error { panic("bug") }) })
		assert.True(t, files.Stale(time.Now(), time.Minute))
		files.Run(ctx, env.Live{}, time.Second, nil, func(bool) error { calls++; return nil })
		assert.Equal(t, 1, calls)
		assert.False(t, files.Stale(time.Now(), time.Minute))
	})
}

func TestStale_AfterALeaseOfReloadsThatFailOrHang(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			path, repaired := filepath.Join(t.TempDir(), "f"), make(chan struct{})
			files := watch.Files(path)
			go files.Run(t.Context(), env.Live{}, time.Second, nil, func(bool) error {
				if hangs {
					<-repaired
				}
				select {
				case <-repaired:
					return nil
				default:
					return os.ErrInvalid
				}
			})
			staleAfter := func(d time.Duration) bool {
				env.Live{}.Sleep(t.Context(), d) // on the virtual clock of synctest
				synctest.Wait()
				return files.Stale(time.Now(), time.Minute)
			}
			assert.False(t, staleAfter(time.Hour), "nothing has changed")
			require.NoError(t, os.WriteFile(path, nil, 0o600))
			assert.False(t, staleAfter(59*time.Second))
			assert.True(t, staleAfter(time.Second))
			close(repaired)
			assert.False(t, staleAfter(20*time.Second), "a transient error needs no further change")
		})
	}
}
