package wal

import (
	"fmt"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/internal/storetest"
	"tiercel/store/vfs"
)

func TestWAL_ADamagedTailIsDroppedButNotDamageThatWasDurable(t *testing.T) {
	build := func(t *testing.T) (*vfs.MemFS, *Log) {
		fsys := vfs.NewMemFS(1)
		w, _ := openWAL(t, fsys)
		for from := uint64(1); from <= 100; from += 5 {
			mustLog(t, w, nil, logged(from, from+4, 1))
		}
		require.Greater(t, len(w.segments), 2)
		require.Greater(t, w.active().size, int64(segmentHeader+500))
		return fsys, w
	}
	t.Run("the last frame", func(t *testing.T) {
		fsys, w := build(t)
		storetest.FlipBit(t, fsys, w.active().path(), w.active().size-1)
		w, rec := openWAL(t, fsys)
		assert.EqualValues(t, 95, rec.Last)
		assert.Positive(t, rec.Torn)
		assertLog(t, w, logged(1, 95, 1))
		_, rec = openWAL(t, fsys)
		assert.Zero(t, rec.Torn, "the torn tail was removed from disk")
	})
	corrupt := map[string]func(t *testing.T, fsys *vfs.MemFS, w *Log) (names []string){
		"a frame before synced ones": func(t *testing.T, fsys *vfs.MemFS, w *Log) []string {
			storetest.FlipBit(t, fsys, w.active().path(), segmentHeader+40)
			return []string{w.active().path(), fmt.Sprintf("byte %d", segmentHeader)}
		},
		"the end of an older segment": func(t *testing.T, fsys *vfs.MemFS, w *Log) []string {
			s := w.segments[1]
			storetest.FlipBit(t, fsys, s.path(), s.size-1)
			return []string{s.path()}
		},
		"an older segment cut off": func(t *testing.T, fsys *vfs.MemFS, w *Log) []string {
			storetest.CutFile(t, fsys, w.segments[0].path(), 3)
			return []string{w.segments[0].path()}
		},
		"a header": func(t *testing.T, fsys *vfs.MemFS, w *Log) []string {
			storetest.FlipBit(t, fsys, w.active().path(), 20)
			return []string{w.active().path(), "byte 0"}
		},
		"an empty newest segment": func(t *testing.T, fsys *vfs.MemFS, w *Log) []string {
			storetest.CutFile(t, fsys, w.active().path(), w.active().size)
			return []string{w.active().path()}
		},
		"a missing segment": func(t *testing.T, fsys *vfs.MemFS, w *Log) []string {
			require.NoError(t, fsys.Remove(w.segments[1].path()))
			return []string{"hole", w.segments[2].path()}
		},
		"a segment under another's name": func(t *testing.T, fsys *vfs.MemFS, w *Log) []string {
			name := path.Join(files.LogDir, fmt.Sprintf("%010d-%020d.wal", w.active().seq, w.active().first+1))
			require.NoError(t, fsys.Rename(w.active().path(), name))
			return []string{name}
		},
	}
	for name, spoil := range corrupt {
		t.Run(name, func(t *testing.T) {
			fsys, w := build(t)
			says := spoil(t, fsys, w)
			before := fsys.Mutations()
			_, _, err := Open(fsys, Options{Verify: true})
			storetest.AssertCode(t, model.CodeCorrupt, err, says...)
			assert.Equal(t, before+2, fsys.Mutations(), "nothing was changed, only two directories were looked after")

			w, _, err = Open(fsys, Options{})
			if strings.Contains(name, "older segment") {
				require.NoError(t, err, "older segments are not read")
				assertLog(t, w, logged(w.active().first, 100, 1))
				_, err = w.Entries(1, 101, 0)
			}
			storetest.AssertCode(t, model.CodeCorrupt, err, says...)
		})
	}
}

func TestWAL_AMissingTailIsNoticedByTheCommitIndex(t *testing.T) {
	fsys := vfs.NewMemFS(1)
	w, _ := openWAL(t, fsys)
	for from := uint64(1); from <= 100; from += 5 {
		mustLog(t, w, &HardState{Term: 1, Commit: from + 4}, logged(from, from+4, 1))
	}
	s := w.active()
	w2 := header{
		seq: s.seq + 1, supersedes: s.seq, first: s.first - 1, prevTerm: 1, state: HardState{Term: 1, Commit: s.first},
		hasState: true,
	}
	storetest.Put(t, fsys, path.Join(files.LogDir, w2.name()), string(w2.encode()))
	_, _, err := Open(fsys, Options{})
	storetest.AssertCode(t, model.CodeCorrupt, err, "committed")
}

func TestWAL_AFailedWriteIsCutOffAndALaterAppendSucceeds(t *testing.T) {
	for name, rule := range map[string]vfs.FaultRule{
		"no space":                           {Op: vfs.FaultWrite, Match: "log/*.wal", Times: 1, NoSpace: true},
		"short":                              {Op: vfs.FaultWrite, Match: "log/*.wal", Times: 1, ShortWrite: true},
		"no space for the next segment":      {Op: vfs.FaultWrite, Match: "tmp/*.wal", Times: 1, NoSpace: true},
		"the next segment cannot be created": {Op: vfs.FaultCreate, Match: "tmp/*.wal", Times: 1},
		"the next segment cannot be named":   {Op: vfs.FaultRename, Match: "log/*.wal", Times: 1},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := vfs.NewFaultFS(vfs.NewMemFS(1), 1)
			w, _ := openWAL(t, fsys)
			fsys.Add(rule)
			var failures int
			for at := uint64(1); at <= 40; {
				err := w.Append(nil, logged(at, at+3, 1), true)
				if err != nil {
					want := model.CodeUnavailable
					if rule.NoSpace {
						want = model.CodeClusterFull
					}
					storetest.AssertCode(t, want, err, "log/")
					failures++
					continue
				}
				at += 4
			}
			assert.Equal(t, 1, failures)
			assertLog(t, w, logged(1, 40, 1))
			w, _ = openWAL(t, fsys)
			assertLog(t, w, logged(1, 40, 1))
		})
	}
}

func TestWAL_EntriesThatANewSegmentVoidsStayVoid(t *testing.T) {
	fsys := vfs.NewFaultFS(vfs.NewMemFS(1), 1)
	w, _ := openWAL(t, fsys)
	for from := uint64(1); from <= 100; from += 5 {
		mustLog(t, w, nil, logged(from, from+4, 1))
	}
	fsys.Add(vfs.FaultRule{Op: vfs.FaultWrite, Match: "log/*.wal"})
	storetest.AssertCode(t, model.CodeUnavailable, w.Append(nil, logged(30, 32, 2), true))
	fsys.Clear()
	assertLog(t, w, logged(1, 29, 1))
	w, _ = openWAL(t, fsys)
	assertLog(t, w, logged(1, 29, 1))
	mustLog(t, w, nil, logged(30, 40, 2))
	require.NoError(t, w.TruncateBefore(30))
	w, _ = openWAL(t, fsys)
	assertLog(t, w, logged(30, 40, 2))
}

func TestWAL_AFailedSyncPoisonsForGood(t *testing.T) {
	for name, rule := range map[string]vfs.FaultRule{
		"of the segment":          {Op: vfs.FaultSync, Match: "log/*.wal", Times: 1},
		"of the directory":        {Op: vfs.FaultSyncDir, Match: "log", Times: 1},
		"and what it wrote stays": {Op: vfs.FaultTruncate, Match: "log/*.wal"},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := vfs.NewFaultFS(vfs.NewMemFS(1), 1)
			w, _ := openWAL(t, fsys)
			mustLog(t, w, nil, logged(1, 10, 1))
			fsys.Add(rule)
			if rule.Op == vfs.FaultTruncate {
				fsys.Add(vfs.FaultRule{Op: vfs.FaultWrite, Match: "log/*.wal", Times: 1, ShortWrite: true})
			}
			var err error
			last := uint64(10)
			for err == nil {
				if err = w.Append(nil, logged(last+1, last+10, 1), true); err == nil {
					last += 10
				}
				require.Less(t, last, uint64(1000))
			}
			fsys.Clear()
			for _, again := range []error{
				w.Append(nil, logged(last+1, last+2, 1), true), w.TruncateBefore(5), w.Reset(500, 1),
			} {
				storetest.AssertCode(t, model.CodeInternal, again, "end this process")
			}
			assertLog(t, w, logged(1, last, 1))
		})
	}
}

func TestWAL_WhatAFailedSyncLeftReadableIsWrittenAgainAtOpen(t *testing.T) {
	fsys := vfs.NewMemFS(1)
	w, _ := openWAL(t, fsys)
	mustLog(t, w, nil, logged(1, 5, 1))
	fsys.FailNextSync("log/*.wal", 1)
	storetest.AssertCode(t, model.CodeInternal, w.Append(nil, logged(6, 10, 1), true))

	fsys = fsys.Crash(storetest.Rand(1), false)
	_, rec := openWAL(t, fsys)
	require.EqualValues(t, 10, rec.Last, "it can be read")
	for seed := range uint64(10) {
		_, again := openWAL(t, fsys.Crash(storetest.Rand(seed), true))
		assert.Equal(t, rec.Last, again.Last, "so it must stay, seed %d", seed)
	}
}

func TestWAL_ARestartAfterAFailedSyncFindsOnlyWhatStays(t *testing.T) {
	// Entries of more than a block each: what is cut off or written again at the end
	// does not bring the blocks before it to the disk.
	large := func(from, to, term uint64) (entries []Entry) {
		for i := from; i <= to; i++ {
			entries = append(entries, Entry{Index: i, Term: term, Data: storetest.Body(int(i), 2*vfs.MemBlock)})
		}
		return entries
	}
	open := func(fsys vfs.FS) (*Log, *Recovery) {
		w, rec, err := Open(fsys, Options{})
		require.NoError(t, err)
		return w, rec
	}
	for _, before := range []uint64{0, 5} { // entries that were durable; with none the segment is new
		for _, cut := range []int64{0, 1, 3 * vfs.MemBlock, 1 << 20} { // what the next start cannot read
			t.Run(fmt.Sprintf("%d entries before, %d bytes cut off", before, cut), func(t *testing.T) {
				fsys := vfs.NewMemFS(1)
				w, _ := open(fsys)
				if before > 0 {
					mustLog(t, w, &HardState{Term: 1, Commit: before}, large(1, before, 1))
				}
				durable := w.active().size
				require.NoError(t, w.Append(nil, large(before+1, before+3, 1), false))
				fsys.FailNextSync("log/*.wal", 1)
				storetest.AssertCode(t, model.CodeInternal,
					w.Append(&HardState{Term: 2, Vote: 9, Commit: before}, large(before+2, before+4, 2), true))
				storetest.CutFile(t, fsys, w.active().path(), min(cut, w.active().size-durable))

				fsys = fsys.Crash(storetest.Rand(1), false) // the process exits, but the machine keeps running
				w, rec := open(fsys)
				require.GreaterOrEqual(t, rec.Last, before)
				found, err := w.Entries(1, rec.Last+1, 0)
				require.NoError(t, err)
				for seed := range uint64(10) {
					w, again := open(fsys.Crash(storetest.Rand(seed), true))
					require.Equal(t, rec.State, again.State, "seed %d", seed)
					require.Equal(t, rec.Last, again.Last, "seed %d", seed)
					require.Zero(t, again.Torn, "seed %d: what was dropped came back", seed)
					assertLog(t, w, found)
				}
			})
		}
	}
}

func TestWAL_ALargeAppendMayBeTornInAnyOfItsFrames(t *testing.T) {
	// The disk writes blocks in any order: a later frame can be whole where an earlier
	// one of the same append is not. None was acknowledged, so that is no damage.
	const frames = 3
	var entries []Entry
	for i := range uint64(frames) {
		entries = append(entries, Entry{Index: 6 + i, Term: 2, Data: storetest.Body(int(i), frameTarget)})
	}
	for torn := range frames {
		t.Run(fmt.Sprintf("frame %d", torn+1), func(t *testing.T) {
			fsys := vfs.NewMemFS(1)
			w, _, err := Open(fsys, Options{})
			require.NoError(t, err)
			mustLog(t, w, &HardState{Term: 1, Commit: 5}, logged(1, 5, 1))
			require.NoError(t, w.Append(&HardState{Term: 2, Commit: 8}, entries, false))
			require.Len(t, w.index.spans, 1+frames)
			storetest.FlipBit(t, fsys, w.active().path(), w.index.spans[1+torn].offset+frameHeader+100)

			w, rec, err := Open(fsys, Options{})
			require.NoError(t, err)
			assert.EqualValues(t, 5+torn, rec.Last)
			assert.Equal(t, HardState{Term: 1, Commit: 5}, rec.State)
			assert.Positive(t, rec.Torn)
			assertLog(t, w, append(logged(1, 5, 1), entries[:torn]...))
		})
	}
}

func FuzzWALFrameDecoder(f *testing.F) {
	frame := func(state *HardState, entries []Entry) []byte {
		buf, _ := appendFrame(nil, state, entries, 80)
		return buf
	}
	f.Add([]byte{})
	f.Add(frame(&HardState{1, 2, 3}, nil))
	f.Add(frame(nil, logged(5, 9, 2)))
	f.Add(frame(&HardState{1, 2, 3}, logged(5, 9, 2)))
	f.Add((&header{seq: 1, first: 1}).encode())
	lying := frame(nil, logged(5, 9, 2))
	le.PutUint32(lying[12:], 1<<31)
	le.PutUint32(lying[frameCRCAt:], frameCRC(lying))
	f.Add(lying)
	f.Fuzz(func(t *testing.T, p []byte) {
		if h, err := decodeHeader(p); err == nil {
			if again, err := decodeHeader(h.encode()); err != nil || again != h {
				t.Fatalf("%+v became %+v: %v", h, again, err)
			}
		}
		for _, resum := range []bool{false, true} {
			if resum && len(p) >= frameHeader {
				p = append([]byte(nil), p...)
				le.PutUint32(p[frameCRCAt:], frameCRC(p)) // so that what is behind the checksum is reached
			}
			frame, err := decodeFrame(p)
			if err != nil {
				continue
			}
			var state *HardState
			if frame.hasState {
				state = &frame.state
			}
			if len(p) > frameTarget {
				continue
			}
			again, _ := appendFrame(nil, state, frame.entries, frame.durable)
			if _, err := decodeFrame(again); err != nil || len(again) != len(p) {
				t.Fatalf("what was decoded does not encode again: %v", err)
			}
		}
	})
}
