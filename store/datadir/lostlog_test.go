package datadir

import (
	"errors"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/internal/storetest"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
	"tiercel/store/wal"
)

// smallSnapshot takes a snapshot of one pair.
func smallSnapshot(fsys vfs.FS, index uint64) error {
	w, err := snapshot.Create(fsys, snapshot.Meta{Index: index, Term: 4})
	if err != nil {
		return err
	}
	return errors.Join(w.WriteChunk([]kv.Pair{{Key: "a", Value: "1"}}), w.Finish())
}

// lived creates the directory of a node that has run before. It has a volume and a log that continues from a snapshot.
// change modifies node.yaml.
func lived(t *testing.T, fsys vfs.FS, change func(*NodeFile)) {
	t.Helper()
	d, err := openDataDir(fsys)
	require.NoError(t, err)
	require.NoError(t, smallSnapshot(fsys, 7))
	w, _, err := wal.Open(fsys, wal.Options{})
	require.NoError(t, err)
	require.NoError(t, w.Reset(7, 1))
	require.NoError(t,
		w.Append(&wal.HardState{Term: 1, Commit: 8}, []wal.Entry{{Index: 8, Term: 1, Data: []byte("x")}}, true))
	require.NoError(t, w.Close())
	require.NoError(t, files.Replace(fsys, "volumes/t1/4.vol", []byte("content")))
	require.NoError(t, d.UpdateNode(change))
	require.NoError(t, d.Close())
}

// empty removes every file of a directory, and gone the directory too.
func empty(t *testing.T, fsys vfs.FS, dirs ...string) {
	t.Helper()
	for _, dir := range dirs {
		names, err := fsys.List(dir)
		require.NoError(t, err)
		for _, name := range names {
			require.NoError(t, fsys.Remove(path.Join(dir, name)))
		}
	}
}

func gone(t *testing.T, fsys vfs.FS, dirs ...string) {
	t.Helper()
	empty(t, fsys, dirs...)
	for _, dir := range dirs {
		require.NoError(t, fsys.Remove(dir))
	}
}

// tree is every name below dir, and what the files hold.
func tree(t *testing.T, fsys vfs.FS, dir string) map[string]string {
	t.Helper()
	all := make(map[string]string)
	names, err := fsys.List(dir)
	require.NoError(t, err)
	for _, name := range names {
		full := path.Join(dir, name)
		if strings.HasSuffix(name, "/") {
			all[full+"/"] = ""
			for below, data := range tree(t, fsys, full) {
				all[below] = data
			}
			continue
		}
		data, err := vfs.ReadFile(fsys, full, 1<<20)
		require.NoError(t, err)
		all[full] = string(data)
	}
	return all
}

func TestOpenToStart_ALostLogIsRefusedEveryTimeAndTheDirectoryStaysAsItIs(t *testing.T) {
	held := func(n *NodeFile) { n.HeldLog = true }
	joined := func(n *NodeFile) { n.HeldLog, n.Joined = true, true }
	before := func(*NodeFile) {} // a bootstrap node that has not recorded that it holds the log
	for _, c := range []struct {
		name   string
		change func(*NodeFile)
		lose   func(t *testing.T, fsys vfs.FS)
		says   string
	}{
		{"the segments", held, func(t *testing.T, fsys vfs.FS) { empty(t, fsys, "log") }, "log/ is empty"},
		{"the segments of one that joined", joined, func(t *testing.T, fsys vfs.FS) { empty(t, fsys, "log") },
			"log/ is empty"},
		{"the directory of the log", held, func(t *testing.T, fsys vfs.FS) { gone(t, fsys, "log") }, "log/ is empty"},
		{"the snapshots", held, func(t *testing.T, fsys vfs.FS) { empty(t, fsys, "snapshots") }, "snapshots/ is empty"},
		{"the snapshots of one that joined", joined, func(t *testing.T, fsys vfs.FS) {
			empty(t, fsys, "snapshots")
		}, "snapshots/ is empty"},
		{"the directory of the snapshots", joined, func(t *testing.T, fsys vfs.FS) {
			gone(t, fsys, "snapshots")
		}, "snapshots/ is empty"},
		{"both", held, func(t *testing.T, fsys vfs.FS) { gone(t, fsys, "log", "snapshots") }, "log/ is empty"},
		{"both, of one that joined", joined, func(t *testing.T, fsys vfs.FS) {
			gone(t, fsys, "log", "snapshots")
		}, "log/ is empty"},
		{"the log, and an empty one was begun", held, func(t *testing.T, fsys vfs.FS) {
			gone(t, fsys, "log", "snapshots")
			w, _, err := wal.Open(fsys, wal.Options{})
			require.NoError(t, err)
			require.NoError(t, w.Close())
			require.NoError(t, fsys.MkdirAll("snapshots"))
			require.NoError(t, smallSnapshot(fsys, snapshot.FirstIndex))
		}, "log/ is empty"},
		{"the log of the first node", before, func(t *testing.T, fsys vfs.FS) { empty(t, fsys, "log") },
			"snapshots/ has more"},
		{"the snapshots of the first node", before, func(t *testing.T, fsys vfs.FS) {
			empty(t, fsys, "snapshots")
		}, "snapshots/ is empty but log/ is not"},
		{"both, of the first node", before, func(t *testing.T, fsys vfs.FS) { empty(t, fsys, "snapshots", "log") },
			"snapshots/ is empty but volumes/t1/ is not"},
	} {
		t.Run(c.name, func(t *testing.T) {
			storetest.OnEachBackend(t, func(t *testing.T, fsys vfs.FS) {
				lived(t, fsys, c.change)
				c.lose(t, fsys)
				want := tree(t, fsys, ".")
				for range 2 {
					_, err := OpenToStart(fsys, strings.NewReader(someRandom), true)
					storetest.AssertCode(t, model.CodeCorrupt, err, c.says, "restore", "tiercel recover")
					assert.Equal(t, want, tree(t, fsys, "."), "a refused start changes nothing")
				}
				// Who repairs it may open it.
				d, err := openDataDir(fsys)
				require.NoError(t, err)
				require.NoError(t, d.Close())
				what, err := LostLog(fsys, d.Identity())
				require.NoError(t, err)
				assert.Contains(t, what, c.says, "and finds the same")
			})
		})
	}
}

func TestOpenToStart_WhatIsNotLostStarts(t *testing.T) {
	for _, c := range []struct {
		name string
		make func(t *testing.T, fsys vfs.FS)
	}{
		{"nothing yet", func(*testing.T, vfs.FS) {}},
		{"a voter", func(t *testing.T, fsys vfs.FS) { lived(t, fsys, func(n *NodeFile) { n.HeldLog = true }) }},
		{"a worker that never held the log", func(t *testing.T, fsys vfs.FS) {
			lived(t, fsys, func(n *NodeFile) { n.Joined = true })
			empty(t, fsys, "log", "snapshots")
		}},
		{"a newcomer that was to install its first snapshot", func(t *testing.T, fsys vfs.FS) {
			lived(t, fsys, func(n *NodeFile) { n.Joined = true })
			empty(t, fsys, "log")
		}},
		{"the first node when it has its first snapshot and no log yet", func(t *testing.T, fsys vfs.FS) {
			d, err := openDataDir(fsys)
			require.NoError(t, err)
			require.NoError(t, d.Close())
			require.NoError(t, smallSnapshot(fsys, snapshot.FirstIndex))
		}},
		{"a voter whose data is to be quarantined", func(t *testing.T, fsys vfs.FS) {
			lived(t, fsys, func(n *NodeFile) { n.HeldLog, n.SupersededBy, n.Abandoned = true, 9, true })
			gone(t, fsys, "log", "snapshots")
			require.NoError(t, fsys.MkdirAll("log"))
			require.NoError(t, fsys.MkdirAll("snapshots"))
		}},
		{"a damaged log is not lost; its reader reports the damage", func(t *testing.T, fsys vfs.FS) {
			lived(t, fsys, func(n *NodeFile) { n.HeldLog = true })
			names, err := fsys.List("log")
			require.NoError(t, err)
			storetest.FlipBit(t, fsys, path.Join("log", names[0]), 3)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			storetest.OnEachBackend(t, func(t *testing.T, fsys vfs.FS) {
				c.make(t, fsys)
				d, err := OpenToStart(fsys, strings.NewReader(someRandom+someRandom), true)
				require.NoError(t, err)
				require.NoError(t, d.Close())
			})
		})
	}
}

func TestOpenWAL_ReadOnlyReadsEverythingAndChangesNothing(t *testing.T) {
	storetest.OnEachBackend(t, func(t *testing.T, fsys vfs.FS) {
		w, rec, err := wal.Open(fsys, wal.Options{ReadOnly: true})
		require.NoError(t, err, "there is no log/ at all")
		assert.Zero(t, rec.Last)
		require.NoError(t, w.Close())
		names, err := fsys.List(".")
		require.NoError(t, err)
		assert.Empty(t, names)

		w, _, err = wal.Open(fsys, wal.Options{SegmentBytes: 100})
		require.NoError(t, err)
		require.NoError(t, w.Reset(3, 1))
		for n := range uint64(20) {
			require.NoError(t, w.Append(&wal.HardState{Term: 1, Commit: n},
				[]wal.Entry{{Index: 4 + n, Term: 1, Data: storetest.Body(int(n), 50)}}, true))
		}
		require.NoError(t, w.Close())
		names, err = fsys.List("log")
		require.NoError(t, err)
		require.Greater(t, len(names), 3)
		// An append that was cut off: a start would drop it, and write the segment anew.
		last := path.Join("log", names[len(names)-1])
		storetest.CutFile(t, fsys, last, 3)
		want := tree(t, fsys, ".")
		w, rec, err = wal.Open(fsys, wal.Options{ReadOnly: true})
		require.NoError(t, err)
		assert.EqualValues(t, 22, rec.Last)
		assert.Positive(t, rec.Torn)
		entries, err := w.Entries(4, 23, 0)
		require.NoError(t, err)
		assert.Len(t, entries, 19)
		storetest.AssertCode(t, model.CodeInternal, w.Append(nil, []wal.Entry{{Index: 23, Term: 1}}, true), "read only")
		require.NoError(t, w.Close())
		assert.Equal(t, want, tree(t, fsys, "."))
	})
}
