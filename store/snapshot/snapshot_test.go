package snapshot

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/internal/storetest"
	"tiercel/store/kv"
	"tiercel/store/vfs"
)

func pairsOf(n int) []kv.Pair {
	pairs := make([]kv.Pair, n)
	for i := range pairs {
		pairs[i] = kv.Pair{Key: fmt.Sprintf("f/acme\x00/%06d", i), Value: strings.Repeat(fmt.Sprint(i), i%30)}
	}
	return pairs
}

func metaAt(index uint64) Meta {
	return Meta{Index: index, Term: 4, Conf: []byte("conf"), StateHash: []byte("hash"), ClusterVersion: 2}
}

func takeSnapshot(fsys vfs.FS, index uint64, chunks ...[]kv.Pair) error {
	w, err := Create(fsys, metaAt(index))
	for _, c := range chunks {
		if err == nil {
			err = w.WriteChunk(c)
		}
	}
	if err == nil {
		err = w.Finish()
	}
	return err
}

func loadSnapshot(fsys vfs.FS, index uint64) (pairs []kv.Pair, meta Meta, err error) {
	meta, err = Load(fsys, index, func(p []kv.Pair) error {
		pairs = append(pairs, p...)
		return nil
	})
	return pairs, meta, err
}

func TestSnapshot_ComesBackAsItWas(t *testing.T) {
	storetest.OnEachBackend(t, func(t *testing.T, fsys vfs.FS) {
		big := kv.Pair{Key: "z", Value: strings.Repeat("x", MaxPairBytes-1)}
		for index, chunks := range [][][]kv.Pair{
			{},
			{{}},
			{{{Key: "", Value: ""}}},
			{pairsOf(1000)},
			{pairsOf(2000)[:700], pairsOf(2000)[700:701], pairsOf(2000)[701:]},
			{pairsOf(10), {big}},
			{pairsOf(50_000)}, // more than one chunk's worth
		} {
			require.NoError(t, takeSnapshot(fsys, uint64(index), chunks...))
			pairs, meta, err := loadSnapshot(fsys, uint64(index))
			require.NoError(t, err)
			assert.Equal(t, metaAt(uint64(index)), meta)
			assert.True(t, slices.Equal(slices.Concat(chunks...), pairs))
			meta, err = Verify(fsys, uint64(index))
			require.NoError(t, err)
			assert.EqualValues(t, index, meta.Index)
		}
		indexes, err := List(fsys)
		require.NoError(t, err)
		assert.Equal(t, []uint64{0, 1, 2, 3, 4, 5, 6}, indexes)
		require.NoError(t, RemoveBelow(fsys, 5))
		indexes, err = List(fsys)
		require.NoError(t, err)
		assert.Equal(t, []uint64{5, 6}, indexes)
		left, err := fsys.List(files.TmpDir)
		require.NoError(t, err)
		assert.Empty(t, left)
	})
}

func TestSnapshot_IsNothingBeforeItIsFinished(t *testing.T) {
	fsys := vfs.NewMemFS(1)
	indexes, err := List(fsys)
	require.NoError(t, err)
	assert.Empty(t, indexes)
	_, err = Verify(fsys, 1)
	storetest.AssertCode(t, model.CodeNotFound, err)

	w, err := Create(fsys, metaAt(1))
	require.NoError(t, err)
	require.NoError(t, w.WriteChunk(pairsOf(10)))
	indexes, err = List(fsys)
	require.NoError(t, err)
	assert.Empty(t, indexes)
	require.NoError(t, w.Abort())
	require.NoError(t, w.Abort())
	assert.Error(t, w.WriteChunk(pairsOf(1)))
	assert.Error(t, w.Finish())
	assert.Empty(t, fsys.Names())

	w, err = Create(fsys, metaAt(1))
	require.NoError(t, err)
	require.NoError(t, w.Finish())
	require.NoError(t, w.Abort(), "after a good end it does nothing")
	_, err = Verify(fsys, 1)
	assert.NoError(t, err)
}

func TestSnapshot_RefusesKeysOutOfOrder(t *testing.T) {
	for _, keys := range [][]string{{"b", "a"}, {"a", "a"}, {"", ""}} {
		w, err := Create(vfs.NewMemFS(1), metaAt(1))
		require.NoError(t, err)
		require.NoError(t, w.WriteChunk([]kv.Pair{{Key: keys[0]}}))
		storetest.AssertCode(t, model.CodeInternal, w.WriteChunk([]kv.Pair{{Key: keys[1]}}))
		assert.Error(t, w.Finish())
	}
	w, err := Create(vfs.NewMemFS(1), metaAt(1))
	require.NoError(t, err)
	storetest.AssertCode(t, model.CodeInvalidArgument,
		w.WriteChunk([]kv.Pair{{Key: "k", Value: strings.Repeat("x", MaxPairBytes)}}))
}

func TestSnapshot_EveryDamageIsNoticed(t *testing.T) {
	fsys := vfs.NewMemFS(1)
	require.NoError(t, takeSnapshot(fsys, 1, pairsOf(20), pairsOf(40)[20:], pairsOf(60)[40:]))
	name := fileName(1)
	whole := storetest.Content(t, fsys, name)
	put2 := func(text string) {
		require.NoError(t, files.Replace(fsys, name, []byte(text)))
	}
	for at := range len(whole) {
		storetest.FlipBit(t, fsys, name, int64(at))
		_, err := Verify(fsys, 1)
		storetest.AssertCode(t, model.CodeCorrupt, err, name)
		storetest.FlipBit(t, fsys, name, int64(at))
	}
	for n := range len(whole) {
		put2(whole[:n])
		_, err := Verify(fsys, 1)
		storetest.AssertCode(t, model.CodeCorrupt, err, name)
	}
	put2(whole + "x")
	_, err := Verify(fsys, 1)
	storetest.AssertCode(t, model.CodeCorrupt, err, "after its end")

	// Whole blocks missing, doubled or exchanged, each with its checksum right.
	blocks := splitBlocks(whole)
	require.Len(t, blocks, 5)
	for _, order := range [][]int{
		{0, 1, 2, 4}, {0, 1, 1, 2, 3, 4}, {0, 2, 1, 3, 4}, {0, 1, 2, 3}, {1, 2, 3, 4}, {0, 1, 2, 3, 3},
		{0, 0, 1, 2, 3, 4},
	} {
		text := ""
		for _, i := range order {
			text += blocks[i]
		}
		put2(text)
		_, err := Verify(fsys, 1)
		storetest.AssertCode(t, model.CodeCorrupt, err, name)
	}
	// Blocks of other snapshots that would fit: only the checksum of the whole, or
	// the order of the keys, tells.
	other := pairsOf(20)
	other[7].Value += "!"
	require.NoError(t, takeSnapshot(fsys, 3, other))
	put2(blocks[0] + splitBlocks(storetest.Content(t, fsys, fileName(3)))[1] + strings.Join(blocks[2:], ""))
	_, err = Verify(fsys, 1)
	storetest.AssertCode(t, model.CodeCorrupt, err, "the file does not match")
	w, err := Create(fsys, metaAt(4))
	require.NoError(t, err)
	for _, key := range []string{"b", "a"} {
		require.NoError(t, w.WriteChunk([]kv.Pair{{Key: key}}))
		w.pairs, w.last = 0, "" // so that it does not notice
	}
	w.pairs = 2
	require.NoError(t, w.Finish())
	_, err = Verify(fsys, 4)
	storetest.AssertCode(t, model.CodeCorrupt, err, "not in order")

	put2(whole)
	require.NoError(t, fsys.Rename(name, fileName(2)))
	_, err = Verify(fsys, 2)
	storetest.AssertCode(t, model.CodeCorrupt, err, "the state at 1")
	_, err = Load(fsys, 2, func([]kv.Pair) error { return storetest.ErrInjected })
	assert.Equal(t, storetest.ErrInjected, err)
}

func splitBlocks(whole string) []string {
	var blocks []string
	for len(whole) > 0 {
		n := blockHeader + int(le.Uint32([]byte(whole[4:8])))
		blocks, whole = append(blocks, whole[:n]), whole[n:]
	}
	return blocks
}

func TestSnapshot_FailuresOfTheDiskAreCoded(t *testing.T) {
	noise := make([]byte, vfs.WritebackFrom) // a chunk that is written immediately
	rand.NewChaCha8([32]byte{}).Read(noise)
	for _, c := range []struct {
		rule vfs.FaultRule
		code model.Code
	}{
		{vfs.FaultRule{Op: vfs.FaultCreate}, model.CodeUnavailable},
		{vfs.FaultRule{Op: vfs.FaultWrite, NoSpace: true}, model.CodeClusterFull},
		{vfs.FaultRule{Op: vfs.FaultWrite, After: 1, NoSpace: true}, model.CodeClusterFull},
		{vfs.FaultRule{Op: vfs.FaultWrite, After: 2, ShortWrite: true}, model.CodeUnavailable},
		{vfs.FaultRule{Op: vfs.FaultSync}, model.CodeUnavailable},
		{vfs.FaultRule{Op: vfs.FaultRename}, model.CodeUnavailable},
		{vfs.FaultRule{Op: vfs.FaultSyncDir}, model.CodeUnavailable},
	} {
		fsys := vfs.NewFaultFS(vfs.NewMemFS(1), 1, c.rule)
		storetest.AssertCode(t, c.code, takeSnapshot(fsys, 1, pairsOf(10), []kv.Pair{{Key: "z", Value: string(noise)}}))
		assert.Equal(t, 1, fsys.Hits())
		fsys.Clear()
		require.NoError(t, takeSnapshot(fsys, 1, pairsOf(10)))
		fsys.Add(vfs.FaultRule{Op: vfs.FaultRead})
		_, err := Verify(fsys, 1)
		storetest.AssertCode(t, model.CodeUnavailable, err)
	}
}

func TestSnapshots_SurviveACrashAnywhere(t *testing.T) {
	type acked struct{ taken, removing int }
	storetest.CrashSuite{
		Seeds: 12,
		Scenario: func(fsys *vfs.MemFS) any {
			var a acked
			if fsys.MkdirAll(files.TmpDir) != nil {
				return a
			}
			for i := 1; i <= 4; i++ {
				if takeSnapshot(fsys, uint64(i), pairsOf(50*i), nil) != nil {
					return a
				}
				a.taken = i
				a.removing = i - 1
				if RemoveBelow(fsys, uint64(i-1)) != nil {
					return a
				}
			}
			return a
		},
		Recover: func(fsys *vfs.MemFS) { _ = takeSnapshot(fsys, 5, pairsOf(250)) },
		Check: func(t *testing.T, fsys *vfs.MemFS, v any) {
			a := v.(acked)
			indexes, err := List(fsys)
			require.NoError(t, err)
			for _, index := range indexes {
				pairs, _, err := loadSnapshot(fsys, index)
				require.NoError(t, err, "what has a name is whole")
				require.Equal(t, pairsOf(50*int(index)), pairs)
			}
			for i := max(1, a.removing); i <= a.taken; i++ {
				assert.Contains(t, indexes, uint64(i))
			}
		},
	}.Run(t)
}

func FuzzSnapshotDecoder(f *testing.F) {
	fsys := vfs.NewMemFS(1)
	if err := takeSnapshot(fsys, 1, pairsOf(5), pairsOf(9)[5:]); err != nil {
		f.Fatal(err)
	}
	good, err := vfs.ReadFile(fsys, fileName(1), 1<<20)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(good)
	f.Add(good[:len(good)-1])
	f.Add([]byte{})
	for _, b := range splitBlocks(string(good)) {
		f.Add([]byte(b)[blockHeader:])
	}
	f.Fuzz(func(t *testing.T, p []byte) {
		r := Reader{
			window: files.NewWindow(bytes.NewReader(p), int64(len(p))), fn: func([]kv.Pair) error { return nil },
		}
		for {
			if done, err := r.Next(); done || err != nil {
				break
			}
		}
		// And what stands behind the checksums.
		var again []byte
		raw, err := unpackChunk(p, nil, func(key, value []byte) error {
			again = appendPair(again, kv.Pair{Key: string(key), Value: string(value)})
			return nil
		})
		if err == nil && len(again) > len(raw) {
			t.Fatal("the pairs are more than what was unpacked")
		}
		const formatBytes = 4 // a writer always states the oldest format, and a reader accepts any that it knows
		if m, err := decodeMeta("fuzz", p); err == nil && !bytes.Equal(m.encode()[formatBytes:], p[formatBytes:]) {
			t.Fatal("what was decoded does not encode to the same bytes")
		}
	})
}

func TestIndex_LoadFillsFromASnapshot(t *testing.T) {
	allPairs := func(x kv.Index) (pairs []kv.Pair) {
		x.Ascend("", func(key, value string) bool {
			pairs = append(pairs, kv.Pair{Key: key, Value: value})
			return true
		})
		return pairs
	}
	fsys := vfs.NewMemFS(1)
	x := kv.NewIndex()
	x.Load(pairsOf(5000))
	w, err := Create(fsys, metaAt(1))
	require.NoError(t, err)
	walk := kv.Walk{View: x.Snapshot()}
	for pairs := walk.Next(1000); pairs != nil; pairs = walk.Next(1000) {
		require.NoError(t, w.WriteChunk(pairs))
	}
	require.NoError(t, w.Finish())
	y := kv.NewIndex()
	_, err = Load(fsys, 1, func(p []kv.Pair) error { y.Load(p); return nil })
	require.NoError(t, err)
	assert.Equal(t, allPairs(x), allPairs(y))
	assert.Equal(t, 5000, y.Len())
}

func TestLoadFile_RejectsAnotherFormat(t *testing.T) {
	for _, format := range []uint32{model.CatalogFormat.Oldest - 1, model.CatalogFormat.Newest + 1} {
		fs := vfs.NewMemFS(1)
		f, err := fs.Create("backup")
		require.NoError(t, err)
		_, err = f.WriteAt(appendBlock(nil, headerMagic, le.AppendUint32(nil, format)), 0)
		require.NoError(t, err)
		_, err = LoadFile(fs, "backup", nil)
		assert.Equal(t, model.ReasonFormat, model.ReasonOf(err), "%v", err)
		assert.Equal(t, err, CheckHeader(fs, "backup"))
	}
}
