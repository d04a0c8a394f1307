package storetest

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/vfs"
)

// AssertCode checks an error's code and that its message contains each of names.
func AssertCode(t *testing.T, want model.Code, err error, names ...string) {
	t.Helper()
	if !assert.Error(t, err) {
		return
	}
	assert.Equal(t, want, model.CodeOf(err), "%v", err)
	for _, name := range names {
		assert.ErrorContains(t, err, name)
	}
}

// FlipBit damages one byte of a file, in place.
func FlipBit(t *testing.T, fsys vfs.FS, name string, at int64) {
	t.Helper()
	f, err := fsys.Open(name)
	require.NoError(t, err)
	p := make([]byte, 1)
	require.NoError(t, vfs.ReadFull(f, p, at))
	p[0] ^= 0x10
	_, err = f.WriteAt(p, at)
	require.NoError(t, err)
	require.NoError(t, f.Sync())
	require.NoError(t, f.Close())
}

// CutFile shortens a file by n bytes.
func CutFile(t *testing.T, fsys vfs.FS, name string, n int64) {
	t.Helper()
	f, err := fsys.Open(name)
	require.NoError(t, err)
	size, err := f.Size()
	require.NoError(t, err)
	require.NoError(t, f.Truncate(size-n))
	require.NoError(t, f.Close())
}

// Body returns size bytes that differ for each seed.
func Body(seed, size int) []byte {
	p := make([]byte, size)
	for i := range p {
		p[i] = byte(seed*131 + i*7 + i>>8)
	}
	return p
}

// CrashSuite crashes a scenario before each of its mutating operations in turn, and after the last. It tries each crash
// with several seeds and passes the resulting file system to Check. For some seeds it first runs Recover and crashes
// that too.
type CrashSuite struct {
	Seeds    uint64
	Scenario func(fsys *vfs.MemFS) (acked any) // stops at the first error
	Recover  func(fsys *vfs.MemFS)             // opens the store and discards the result
	Check    func(t *testing.T, fsys *vfs.MemFS, acked any)
}

// Run runs the suite, with a subtest for each crash.
func (s CrashSuite) Run(t *testing.T) {
	count := vfs.NewMemFS(1)
	s.Scenario(count)
	total := count.Mutations()
	require.Greater(t, total, 10, "the scenario does too little")
	for n := 1; n <= total+1; n++ {
		fsys := vfs.NewMemFS(uint64(n))
		fsys.CrashAfter(n, nil)
		acked := s.Scenario(fsys)
		for seed := range s.Seeds {
			random := Rand(uint64(n)<<16 | seed)
			// Seeds cycle through four cases. 0 and 2: one power loss. 1: a power loss, and another during recovery. 3:
			// the process dies, and dies again during recovery.
			next := fsys.Crash(random, seed%4 != 3)
			if seed%2 == 1 {
				next.CrashAfter(1+random.IntN(8), nil)
				s.Recover(next)
				next = next.Crash(random, seed%4 == 1)
			}
			ok := t.Run(fmt.Sprintf("operation %d seed %d", n, seed), func(t *testing.T) { s.Check(t, next, acked) })
			if !ok {
				return
			}
		}
	}
}

// ErrInjected is an error to inject.
var ErrInjected = errors.New("boom")

// EqualBytes compares long contents without printing them.
func EqualBytes(t *testing.T, want, got []byte, what string) {
	t.Helper()
	assert.True(t, bytes.Equal(want, got), "%s: %d bytes differ from the %d expected", what, len(got), len(want))
}

// backends are the implementations that must behave alike.
var backends = []struct {
	name string
	make func(t *testing.T) vfs.FS
}{
	{"DirFS", func(t *testing.T) vfs.FS {
		d, err := vfs.NewDirFS(t.TempDir())
		require.NoError(t, err)
		return d
	}},
	{"MemFS", func(*testing.T) vfs.FS { return vfs.NewMemFS(1) }},
	{"FaultFS without rules", func(*testing.T) vfs.FS { return vfs.NewFaultFS(vfs.NewMemFS(1), 1) }},
}

// OnEachBackend runs a test on an empty file system of each kind.
func OnEachBackend(t *testing.T, test func(t *testing.T, fsys vfs.FS)) {
	for _, b := range backends {
		t.Run(b.name, func(t *testing.T) { test(t, b.make(t)) })
	}
}

// Put makes a file with content.
func Put(t *testing.T, fsys vfs.FS, name, content string) {
	t.Helper()
	f, err := fsys.Create(name)
	require.NoError(t, err)
	_, err = f.WriteAt([]byte(content), 0)
	require.NoError(t, err)
	require.NoError(t, f.Sync())
	require.NoError(t, f.Close())
}

// Content returns what a file holds.
func Content(t *testing.T, fsys vfs.FS, name string) string {
	t.Helper()
	data, err := vfs.ReadFile(fsys, name, 1<<30)
	require.NoError(t, err)
	return string(data)
}

// Rand returns a random source that repeats itself for the same seed.
func Rand(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 7)) }
