package lsm

import (
	"bytes"
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"tiercel/store/kv"
)

func (r *rig) requireRow(key, want string) {
	r.t.Helper()
	value, found := r.x.Get(key)
	require.True(r.t, value == want && found == (want != ""), "%q is %q (found: %v), not %q", key, value, found, want)
}

func TestGet_SeesEachWriteToTheKeyThatWasReadLast(t *testing.T) {
	r := start(t, vfs.NewMem())
	r.requireRow("f/a", "")
	r.x.Load([]kv.Pair{{Key: "f/a", Value: "loaded"}})
	r.requireRow("f/a", "loaded")
	r.x.Set("f/a", "set")
	r.requireRow("f/a", "set")
	r.x.Delete("f/a")
	r.requireRow("f/a", "")
}

func TestGet_FindsTheRowsAtBothEndsOfAnEmptyRange(t *testing.T) {
	r := start(t, vfs.NewMem())
	x, _ := r.x.(*index)
	x.Set("f/z", "end")
	for n := 0; len(x.absent.empty.sorted) == 0; n++ {
		require.Less(t, n, probeEvery, "no range is learned")
		x.Get(fmt.Sprintf("f/%03d", n))
	}
	r.requireRow("f/z", "end")
	first := x.absent.empty.sorted[0].from
	x.Set(first, "first")
	x.Load([]kv.Pair{{Key: "f/m", Value: "loaded"}})
	r.requireRow(first, "first")
	r.requireRow("f/m", "loaded")
}

func TestGet_LearnsAnAscendingSequenceBetweenRandomKeys(t *testing.T) {
	for offset := range 2 {
		x, _ := start(t, vfs.NewMem()).x.(*index)
		x.Set("f/y", "between the two")
		x.Set("f/zz", "end")
		for n := offset; n < 4*probeEvery; n++ {
			if n%2 == 0 {
				x.Set(fmt.Sprintf("f/%03d", 999-n), "descending, which no range helps")
			} else {
				x.Set(fmt.Sprintf("f/z%03d", n), "ascending")
			}
		}
		_, learned := x.absent.empty.end("f/z999")
		require.True(t, learned, "offset %d", offset)
	}
}

// Pebble reports corruption to its listener, but any other read error only to the reader.
func TestFailedRead_IsNeitherAMissingRowNorTheEndOfTheRows(t *testing.T) {
	for name, read := range map[string]func(x kv.Stored){
		"Get":    func(x kv.Stored) { x.Get(rowKey(2, rowsPerBatch/2)) },
		"Ascend": func(x kv.Stored) { x.Ascend("", func(string, string) bool { return true }) },
		"Walk":   func(x kv.Stored) { (&kv.Walk{View: x.Snapshot()}).Next(1 << 30) },
		"View":   func(x kv.Stored) { x.Snapshot().Get(rowKey(2, rowsPerBatch/2)) },
	} {
		t.Run(name, func(t *testing.T) {
			// Pebble's background reads succeed. Their failure would end every later read, and hide a missing check.
			var broken atomic.Bool
			fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpFileReadAt && broken.Load() && bytes.Contains(debug.Stack(), []byte("kv.Try")) {
					return syscall.EIO
				}
				return nil
			}))
			r := start(t, fs)
			require.NoError(t, errors.Join(r.write(4), r.dir.Close()))
			r = start(t, fs)
			broken.Store(true)
			require.ErrorIs(t, kv.Try(func() { read(r.x) }), syscall.EIO)
			require.ErrorIs(t, r.x.Err(), syscall.EIO)
		})
	}
}

func TestFlush_StoresTheCurrentStateOfANewIndexDurably(t *testing.T) {
	fs := vfs.NewCrashableMem()
	r := start(t, fs)
	r.batches = 7
	require.NoError(t, r.x.Flush()())
	require.Equal(t, 7, start(t, fs.CrashClone(vfs.CrashCloneCfg{})).batches)
}

func TestOpen_TakesTheNewerOfTwoCompleteIndexes(t *testing.T) {
	fs := vfs.NewMem()
	r := start(t, fs)
	require.NoError(t, r.write(3))
	require.NoError(t, user{r.dir, r.dir.user.Load()}.Create(func(x kv.Stored) error {
		x.Persist(func() []byte { return []byte("9") })
		return x.Flush()()
	}))
	require.NoError(t, r.dir.Close())
	require.Equal(t, 9, start(t, fs).batches)
	names, _ := fs.List("index")
	require.Equal(t, []string{"2"}, names)
}

func TestOpen_ThatANewUserInterruptsKeepsTheIndex(t *testing.T) {
	fs := vfs.NewMem()
	r := start(t, fs)
	require.NoError(t, r.write(3))
	require.ErrorIs(t, r.dir.Attach().Open(func(x kv.Stored, _ []byte) error {
		r.dir.Attach()
		x.Get(rowKey(1, 0))
		return nil
	}), kv.ErrClosed)
	require.NoError(t, r.dir.Close())
	require.Equal(t, 3, start(t, fs).batches)
}
