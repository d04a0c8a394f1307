package lsm

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/store/kv"
)

// rig writes numbered batches. The state of its index is the number of the newest one.
type rig struct {
	t       *testing.T
	dir     *Dir
	x       kv.Stored
	batches int
}

const rowsPerBatch = 50

// start continues with the index on a file system, or creates one.
func start(t *testing.T, fs vfs.FS) *rig {
	r := &rig{t: t, dir: NewDir(Options{
		Path: "index", FS: fs, CacheBytes: 512 << 10, Tables: []string{"f/"}, Log: slog.New(slog.DiscardHandler),
	})}
	t.Cleanup(func() { _ = r.dir.Close() })
	store := r.dir.Attach()
	err := store.Open(func(x kv.Stored, state []byte) (err error) {
		r.x = x
		r.batches, err = strconv.Atoi(string(state))
		return err
	})
	if errors.Is(err, kv.ErrNoIndex) {
		err = store.Create(func(x kv.Stored) error { r.x = x; return nil })
	}
	require.NoError(t, err)
	r.x.Persist(func() []byte { return []byte(strconv.Itoa(r.batches)) })
	return r
}

func rowKey(batch, i int) string { return fmt.Sprintf("f/%03d/%06d", i, batch) }

func (r *rig) write(batches int) error {
	return kv.Try(func() {
		for range batches {
			r.batches++
			r.x.Begin()
			for i := range rowsPerBatch {
				r.x.Set(rowKey(r.batches, i), strings.Repeat("v", 100))
			}
			r.x.Set("count", strconv.Itoa(r.batches))
			r.x.End()
		}
	})
}

// requireWhole checks that the index has exactly the batches that its state names.
func (r *rig) requireWhole() {
	rows := 0
	r.x.Ascend("", func(string, string) bool { rows++; return true })
	require.Equal(r.t, r.batches*rowsPerBatch+min(r.batches, 1), rows)
	require.Equal(r.t, rows, r.x.Len())
	if count, found := r.x.Get("count"); r.batches > 0 || found {
		require.Equal(r.t, strconv.Itoa(r.batches), count)
	}
}

func TestPowerLoss_LeavesWholeBatchesAndAllThatWereFlushed(t *testing.T) {
	random, fs, flushed := rand.New(rand.NewPCG(1, 2)), vfs.NewCrashableMem(), 0
	for range 25 {
		r := start(t, fs)
		r.requireWhole()
		require.GreaterOrEqual(t, r.batches, flushed)
		require.NoError(t, r.write(random.IntN(30)))
		if random.IntN(2) == 0 {
			require.NoError(t, r.x.Flush()())
			flushed = r.batches
		}
		require.NoError(t, r.write(random.IntN(30)))
		fs = fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * random.IntN(3), RNG: random})
		require.NoError(t, r.dir.Close())
	}
}

func TestClose_KeepsEverything(t *testing.T) {
	fs := vfs.NewMem()
	r := start(t, fs)
	require.NoError(t, errors.Join(r.write(3), r.dir.Close()))
	r = start(t, fs)
	require.Equal(t, 3, r.batches)
	r.requireWhole()
}

func TestOpen_IgnoresAndRemovesUnfinishedAndInvalidIndexes(t *testing.T) {
	fs := vfs.NewMem()
	r := start(t, fs)
	require.NoError(t, r.write(3))
	require.NoError(t, user{r.dir, r.dir.user.Load()}.Create(func(x kv.Stored) error {
		x.Load([]kv.Pair{{Key: "f/unfinished"}})
		return x.Flush()()
	}))
	require.NoError(t, r.dir.Close())
	r = start(t, fs)
	require.Equal(t, 3, r.batches)
	names, _ := fs.List("index")
	require.Equal(t, []string{"1"}, names)

	require.NoError(t, r.x.Flush()())
	r.x.Invalidate()
	require.ErrorIs(t, NewDir(r.dir.opt).Attach().Open(nil), kv.ErrNoIndex, "also if its process did not close it")
	names, _ = fs.List("index")
	require.Empty(t, names)
}

func TestAttach_EndsTheEarlierUser(t *testing.T) {
	r := start(t, vfs.NewMem())
	earlier := r.dir.Attach()
	r.dir.Attach()
	assert.ErrorIs(t, r.write(1), kv.ErrClosed)
	assert.ErrorIs(t, earlier.Open(nil), kv.ErrClosed, "it would close the index of the new user")
}

// failing returns a file system on which operations of some kinds return err while the switch is on.
func failing(fs vfs.FS, err error, kinds ...errorfs.OpKind) (vfs.FS, *atomic.Bool) {
	on := new(atomic.Bool)
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		for _, kind := range kinds {
			if op.Kind == kind && on.Load() {
				return err
			}
		}
		return nil
	})), on
}

func TestFullDisk_DelaysWritesAndLosesNothing(t *testing.T) {
	for _, kind := range []errorfs.OpKind{errorfs.OpCreate, errorfs.OpFileWrite} {
		fs, full := failing(vfs.NewMem(), syscall.ENOSPC, kind)
		r := start(t, fs)
		full.Store(true)
		done := make(chan error, 1)
		go func() { done <- r.write(300) }()
		require.Eventually(t, r.dir.DiskFull, time.Minute, time.Millisecond)
		require.Never(t, func() bool { return len(done) > 0 }, 300*time.Millisecond, time.Millisecond, "no stall")
		full.Store(false)
		require.NoError(t, errors.Join(<-done, r.x.Flush()(), r.dir.Close()))
		require.False(t, r.dir.DiskFull())
		r = start(t, fs)
		require.Equal(t, 300, r.batches)
		r.requireWhole()
	}
}

func TestFullDisk_DoesNotBlockClose(t *testing.T) {
	fs, full := failing(vfs.NewMem(), syscall.ENOSPC, errorfs.OpFileWrite)
	r := start(t, fs)
	require.NoError(t, errors.Join(r.write(2), r.x.Flush()(), r.write(1)))
	full.Store(true)
	require.NoError(t, r.dir.Close())
	full.Store(false)
	r = start(t, fs)
	require.Equal(t, 2, r.batches)
}

func TestFullDisk_DoesNotBlockAUserThatStops(t *testing.T) {
	fs, full := failing(vfs.NewMem(), syscall.ENOSPC, errorfs.OpFileWrite)
	r := start(t, fs)
	full.Store(true)
	done := make(chan error, 1)
	go func() { done <- r.write(300) }()
	require.Eventually(t, r.dir.DiskFull, time.Minute, time.Millisecond)
	r.dir.Unthrottle()
	require.Eventually(t, func() bool { return len(done) > 0 }, time.Minute, time.Millisecond)
	require.NoError(t, <-done)
}

func TestFullDisk_AnOpenThatIsInterruptedKeepsTheIndex(t *testing.T) {
	for _, kind := range []errorfs.OpKind{errorfs.OpCreate, errorfs.OpFileWrite} {
		disk := vfs.NewCrashableMem()
		fs, full := failing(disk, syscall.ENOSPC, kind)
		r := start(t, fs)
		require.NoError(t, errors.Join(r.write(2), r.dir.Close()))
		full.Store(true)
		store, done := r.dir.Attach(), make(chan error, 1)
		go func() { done <- store.Open(func(kv.Stored, []byte) error { return nil }) }()
		require.Eventually(t, r.dir.DiskFull, time.Minute, time.Millisecond)
		require.NoError(t, r.dir.Close())
		require.ErrorIs(t, <-done, kv.ErrClosed)
		nextProcess := vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 2))}
		require.Equal(t, 2, start(t, disk.CrashClone(nextProcess)).batches)
	}
}

func TestOpen_ReturnsIfTheDiskFails(t *testing.T) {
	for _, kind := range []errorfs.OpKind{errorfs.OpCreate, errorfs.OpFileWrite, errorfs.OpFileSync} {
		fs, broken := failing(vfs.NewMem(), syscall.EIO, kind)
		r := start(t, fs)
		require.NoError(t, errors.Join(r.write(2), r.dir.Close()))
		broken.Store(true)
		store, done := r.dir.Attach(), make(chan error, 1)
		go func() { done <- store.Open(func(kv.Stored, []byte) error { return nil }) }()
		require.Eventually(t, func() bool { return len(done) > 0 }, 20*time.Second, time.Millisecond, "Open hangs")
		require.ErrorContains(t, <-done, syscall.EIO.Error())
		broken.Store(false)
		require.NoError(t, store.Create(func(kv.Stored) error { return nil }))
	}
}

func TestFailedSync_EndsTheIndexForGood(t *testing.T) {
	fs, broken := failing(vfs.NewMem(), syscall.EIO, errorfs.OpFileSync, errorfs.OpFileSyncData)
	r := start(t, fs)
	require.NoError(t, errors.Join(r.write(2), r.x.Flush()(), r.write(1)))
	broken.Store(true)
	require.ErrorIs(t, r.x.Flush()(), syscall.EIO)
	broken.Store(false)
	require.ErrorIs(t, r.write(1), syscall.EIO)
	_ = r.dir.Close()
	require.Zero(t, start(t, fs).batches)
}

func TestDamagedTable_IsAFailureAndNotAMissingRow(t *testing.T) {
	fs := vfs.NewMem()
	r := start(t, fs)
	require.NoError(t, errors.Join(r.write(4), r.dir.Close()))
	r = start(t, fs)
	names, _ := fs.List("index/1")
	for _, name := range names {
		if strings.HasSuffix(name, ".sst") {
			data, err := fs.UnsafeGetFileDataBuffer("index/1/" + name)
			require.NoError(t, err)
			data[len(data)/3] ^= 1
		}
	}
	require.Error(t, kv.Try(func() {
		for i := range rowsPerBatch * 4 {
			_, found := r.x.Get(rowKey(1+i%4, i/4))
			require.True(t, found)
		}
	}))
	require.Error(t, r.x.Err())
}

func TestAscend_CrossesTombstonesOnlyOnce(t *testing.T) {
	r := start(t, vfs.NewMem())
	x, _ := r.x.(*index)
	key := func(n int) string { return fmt.Sprintf("f/%05d", n) }
	x.Begin() // compaction cannot remove the tombstones of an open batch
	defer x.End()
	for n := range 3000 {
		x.Set(key(n), "")
	}
	for n := range 2000 { // a queue
		x.Ascend("f/", func(first, _ string) bool { assert.Equal(t, key(n), first); return false })
		x.Delete(key(n))
	}
	to, _ := x.gaps.end("f/")
	assert.Equal(t, key(1999), to)

	for n := 2100; n < 2900; n++ { // the middle of a directory
		x.Delete(key(n))
	}
	x.Ascend("f/", func(string, string) bool { return true })
	to, _ = x.gaps.end(key(2100))
	assert.Equal(t, key(2900), to)

	for n := 2200; n < 2800; n++ {
		x.Set(key(n), "")
	}
	assert.Less(t, len(x.gaps.sorted), 20, "ascending rows leave no gap between each two")
}

func TestScratch_MovesALargeIndexToDiskAndRemovesIt(t *testing.T) {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	entries := func() int { names, _ := vfs.Default.List(tmp); return len(names) }
	err := WithScratch([]string{"f/"}, func(s *Scratch) error {
		s.spillRows = 3 * rowsPerBatch
		r := &rig{t: t, x: s.NewIndex()}
		require.NoError(t, r.write(3))
		assert.Zero(t, entries())
		require.NoError(t, r.write(3))
		assert.Equal(t, 1, entries())
		r.requireWhole()
		panic(kv.Failure{Err: syscall.ENOSPC})
	})
	assert.ErrorContains(t, err, "TMPDIR")
	assert.ErrorIs(t, err, ErrScratch)
	assert.Zero(t, entries())
}

func TestScratch_AnInterruptEndsLoadsBatchesAndScans(t *testing.T) {
	for name, work := range map[string]func(kv.Stored){
		"load":  func(x kv.Stored) { x.Load(nil) },
		"batch": func(x kv.Stored) { x.Begin() },
		"scan":  func(x kv.Stored) { kv.Each(x, "", func(string, string) {}) },
	} {
		tmp, stop := t.TempDir(), make(chan struct{})
		t.Setenv("TMPDIR", tmp)
		err := WithScratch([]string{"f/"}, func(s *Scratch) error {
			s.spillRows, s.Stop = rowsPerBatch, stop
			r := &rig{t: t, x: s.NewIndex()}
			require.NoError(t, r.write(3))
			close(stop)
			work(r.x)
			return nil
		})
		assert.Equal(t, ErrInterrupted, err, name)
		left, _ := vfs.Default.List(tmp)
		assert.Empty(t, left, name)
	}
}

func TestScratch_AnInterruptInsideABatchRemovesTheIndex(t *testing.T) {
	tmp, stop := t.TempDir(), make(chan struct{})
	t.Setenv("TMPDIR", tmp)
	err := WithScratch([]string{"f/"}, func(s *Scratch) error {
		s.spillRows, s.Stop = rowsPerBatch, stop
		r := &rig{t: t, x: s.NewIndex()}
		require.NoError(t, r.write(3))
		r.x.Begin()
		close(stop)
		r.x.Ascend("f/", func(string, string) bool { return true })
		return nil
	})
	assert.Equal(t, ErrInterrupted, err)
	left, _ := vfs.Default.List(tmp)
	assert.Empty(t, left)
}
