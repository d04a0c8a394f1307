package datadir

import (
	"bytes"
	"fmt"
	"os"
	"path"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/internal/storetest"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
)

var someRandom = strings.Repeat("0123456789abcdefghijklmnopqrstuvwxyz", 4)

func openDataDir(fsys vfs.FS) (*Dir, error) {
	return Open(fsys, strings.NewReader(someRandom), false)
}

func TestDataDir_InUseNamesTheProcess(t *testing.T) {
	fsys, err := vfs.NewDirFS(t.TempDir())
	require.NoError(t, err)
	d, err := openDataDir(fsys)
	require.NoError(t, err)
	_, err = openDataDir(fsys)
	storetest.AssertCode(t, model.CodeUnavailable, err, fmt.Sprintf("in use by process %d on ", os.Getpid()))
	require.NoError(t, fsys.Remove("LOCK")) // as people do who take it for a leftover
	_, err = openDataDir(fsys)
	storetest.AssertCode(t, model.CodeUnavailable, err, "in use by another process")
	require.NoError(t, d.Close())
	d, err = openDataDir(fsys)
	require.NoError(t, err)
	require.NoError(t, d.Close())
}

func TestDataDir_IsLaidOutAsTheContractSays(t *testing.T) {
	storetest.OnEachBackend(t, func(t *testing.T, fsys vfs.FS) {
		d, err := openDataDir(fsys)
		require.NoError(t, err)
		names, err := fsys.List(".")
		require.NoError(t, err)
		assert.Equal(t, []string{
			"LOCK", "VERSION", "log/", "node.spare.yaml", "node.yaml", "quarantine/", "snapshots/", "tmp/", "volumes/",
		}, names)
		names, err = fsys.List("volumes")
		require.NoError(t, err)
		assert.Equal(t, []string{"t1/", "t2/", "t3/"}, names)
		assert.Regexp(t, "^n-[0-9a-f]{16}$", d.node.NodeID)
		assert.Regexp(t, "^c-[0-9a-f]{16}$", d.node.ClusterID)
		assert.EqualValues(t, 1, d.node.Incarnation)
		assert.EqualValues(t, 1, d.node.Generation)
		assert.Positive(t, d.node.RaftID)
		require.NoError(t, d.Close())
	})
}

func TestDataDir_RemembersWhoItIs(t *testing.T) {
	storetest.OnEachBackend(t, func(t *testing.T, fsys vfs.FS) {
		d, err := openDataDir(fsys)
		require.NoError(t, err)
		require.NoError(t, d.UpdateNode(func(n *NodeFile) {
			n.HighestEpoch = model.Epoch{Generation: 3, Term: 1 << 63}
			n.ClusterID = "c-00000000000000ff"
		}))
		want := d.node
		storetest.Put(t, fsys, "tmp/leftover", "x")
		require.NoError(t, d.Close())
		require.NoError(t, d.Close(), "closing again does nothing")

		d, err = Open(fsys, strings.NewReader(""), false) // no random numbers are needed
		require.NoError(t, err)
		want.Incarnation = 2
		assert.Equal(t, want, d.node)
		names, err := fsys.List("tmp")
		require.NoError(t, err)
		assert.Empty(t, names)
		require.NoError(t, d.Close())
	})
}

func TestDataDir_RefusesWhatItCannotTrust(t *testing.T) {
	cases := []struct {
		name  string
		spoil func(t *testing.T, fsys vfs.FS)
		code  model.Code
		says  []string
	}{
		{"another version", func(t *testing.T, fsys vfs.FS) {
			require.NoError(t, files.Replace(fsys, "VERSION", []byte("9\n")))
		}, model.CodeInvalidArgument, []string{"VERSION", "9"}},
		{"an endless version", func(t *testing.T, fsys vfs.FS) {
			require.NoError(t, files.Replace(fsys, "VERSION", make([]byte, 1000)))
		}, model.CodeInvalidArgument, []string{"VERSION"}},
		{"data without a version", func(t *testing.T, fsys vfs.FS) {
			require.NoError(t, fsys.Remove("VERSION"))
		}, model.CodeCorrupt, []string{"VERSION is missing", "log/"}},
		{"another process", func(t *testing.T, fsys vfs.FS) {
			_, err := fsys.Lock("LOCK")
			require.NoError(t, err)
		}, model.CodeUnavailable, []string{"is in use by", "LOCK", "stop that process"}},
		{"a node.yaml with a flipped bit", func(t *testing.T, fsys vfs.FS) {
			at := strings.Index(storetest.Content(t, fsys, "node.yaml"), "raft_id: ") + 10
			storetest.FlipBit(t, fsys, "node.yaml", int64(at))
		}, model.CodeCorrupt, []string{"node.yaml", "restore"}},
		{"a node.yaml that is cut off", func(t *testing.T, fsys vfs.FS) {
			storetest.CutFile(t, fsys, "node.yaml", 30)
		}, model.CodeCorrupt, []string{"node.yaml"}},
		{"a node.yaml without end", func(t *testing.T, fsys vfs.FS) {
			require.NoError(t, files.Replace(fsys, "node.yaml", make([]byte, maxNodeFile+1)))
		}, model.CodeCorrupt, []string{"node.yaml"}},
		{"data without node.yaml", func(t *testing.T, fsys vfs.FS) {
			require.NoError(t, fsys.Remove("node.yaml"))
			storetest.Put(t, fsys, "volumes/t2/1.vol", "x")
		}, model.CodeCorrupt, []string{"node.yaml is missing", "volumes/t2/1.vol"}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			storetest.OnEachBackend(t, func(t *testing.T, fsys vfs.FS) {
				d, err := openDataDir(fsys)
				require.NoError(t, err)
				require.NoError(t, d.Close())
				c.spoil(t, fsys)
				before := storetest.Content(t, fsys, "LOCK")
				_, err = openDataDir(fsys)
				storetest.AssertCode(t, c.code, err, c.says...)
				assert.Equal(t, before, storetest.Content(t, fsys, "LOCK"))
			})
		})
	}
}

func TestDataDir_ADirectoryOfSomebodyElseIsRefusedAndNothingInItIsTouched(t *testing.T) {
	for _, c := range []struct {
		name  string
		files []string
		says  []string // nil: it is taken
	}{
		{"nothing", nil, nil},
		{"the root of a new file system", []string{"lost+found/"}, nil},
		{"a first start that was cut short", []string{"LOCK", "tmp/VERSION"}, nil},
		{"a file", []string{"notes.txt"}, []string{"notes.txt", "--data-dir"}},
		{"somebody's tmp", []string{"tmp/thesis.txt"}, []string{"tmp/thesis.txt", "nothing was changed"}},
		{"a directory below tmp", []string{"tmp/work/"}, []string{"tmp/work"}},
		{"a root directory", []string{"bin/", "boot/", "dev/", "etc/", "home/", "lib/", "tmp/x"},
			[]string{"bin/, boot/, dev/, etc/, home/ and 2 more"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			storetest.OnEachBackend(t, func(t *testing.T, fsys vfs.FS) {
				for _, name := range c.files {
					if strings.HasSuffix(name, "/") {
						require.NoError(t, fsys.MkdirAll(strings.TrimSuffix(name, "/")))
						continue
					}
					require.NoError(t, fsys.MkdirAll(path.Dir(name)))
					storetest.Put(t, fsys, name, "precious")
				}
				isNew, newErr := IsNew(fsys)
				before, err := fsys.List(".")
				require.NoError(t, err)
				d, err := openDataDir(fsys)
				if c.says == nil {
					require.NoError(t, err)
					require.NoError(t, newErr)
					assert.True(t, isNew)
					require.NoError(t, d.Close())
					return
				}
				storetest.AssertCode(t, model.CodeConflict, err, c.says...)
				storetest.AssertCode(t, model.CodeConflict, newErr, c.says...)
				after, err := fsys.List(".")
				require.NoError(t, err)
				assert.Equal(t, before, after)
				for _, name := range c.files {
					if !strings.HasSuffix(name, "/") {
						assert.Equal(t, "precious", storetest.Content(t, fsys, name))
					}
				}
			})
		})
	}
}

func TestDataDir_SaysThatItCannotBeWritten(t *testing.T) {
	for _, c := range []struct {
		rule vfs.FaultRule
		code model.Code
	}{
		{vfs.FaultRule{Op: vfs.FaultLock}, model.CodeUnavailable},
		{vfs.FaultRule{Op: vfs.FaultCreate}, model.CodeUnavailable},
		{vfs.FaultRule{Op: vfs.FaultMkdir, After: 1}, model.CodeUnavailable},
		{vfs.FaultRule{Op: vfs.FaultSync}, model.CodeUnavailable},
		{vfs.FaultRule{Op: vfs.FaultSyncDir}, model.CodeUnavailable},
		{vfs.FaultRule{Op: vfs.FaultWrite, NoSpace: true}, model.CodeClusterFull},
		{vfs.FaultRule{Op: vfs.FaultRename}, model.CodeUnavailable},
	} {
		fsys := vfs.NewFaultFS(vfs.NewMemFS(1), 1, c.rule)
		_, err := openDataDir(fsys)
		storetest.AssertCode(t, c.code, err)
		assert.Positive(t, fsys.Hits())
		fsys.Clear()
		_, err = openDataDir(fsys)
		assert.NoError(t, err, "%s: the failed opening let go of the lock and left nothing in the way", c.rule.Op)
	}
}

func TestDataDir_SurvivesACrashAnywhere(t *testing.T) {
	type acked struct {
		opened, saved int // incarnations and epochs that were acknowledged
		id            model.NodeID
	}
	storetest.CrashSuite{
		Seeds: 8,
		Scenario: func(fsys *vfs.MemFS) any {
			var a acked
			for range 3 {
				d, err := openDataDir(fsys)
				if err != nil {
					return a
				}
				a.opened, a.id = int(d.node.Incarnation), d.node.NodeID
				if d.UpdateNode(func(n *NodeFile) { n.HighestEpoch.Term++ }) != nil {
					return a
				}
				a.saved = int(d.node.HighestEpoch.Term)
				if d.Close() != nil {
					return a
				}
			}
			return a
		},
		Recover: func(fsys *vfs.MemFS) { _, _ = openDataDir(fsys) },
		Check: func(t *testing.T, fsys *vfs.MemFS, v any) {
			a := v.(acked)
			d, err := openDataDir(fsys)
			require.NoError(t, err)
			assert.Greater(t, int(d.node.Incarnation), a.opened)
			assert.GreaterOrEqual(t, int(d.node.HighestEpoch.Term), a.saved)
			assert.LessOrEqual(t, int(d.node.HighestEpoch.Term), a.saved+1)
			if a.opened > 0 {
				assert.Equal(t, a.id, d.node.NodeID)
			}
		},
	}.Run(t)
}

func FuzzNodeFileDecoder(f *testing.F) {
	n, err := newNodeFile(bytes.NewReader([]byte(someRandom)), false)
	if err != nil {
		f.Fatal(err)
	}
	good, err := n.encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(good)
	f.Add([]byte("node_id: [1, 2]\n"))
	f.Add([]byte("a: &a [*a, *a]\n"))
	f.Add(append(good, "---\n"...))
	f.Fuzz(func(t *testing.T, p []byte) {
		n, err := decodeNodeFile(p)
		if err != nil {
			return
		}
		text, err := n.encode()
		if err != nil {
			t.Fatal(err)
		}
		if again, err := decodeNodeFile(text); err != nil || !reflect.DeepEqual(again, n) {
			t.Fatalf("%+v became %+v: %v", n, again, err)
		}
	})
}

func TestDataDir_ASnapshotThatAKilledProcessHadNamedIsDurableAfterTheNextStart(t *testing.T) {
	fsys := vfs.NewMemFS(1)
	d, err := openDataDir(fsys)
	require.NoError(t, err)
	before := fsys.Mutations()
	require.NoError(t, smallSnapshot(d.FS, 1))
	last := fsys.Mutations() - before

	fsys = vfs.NewMemFS(1)
	_, err = openDataDir(fsys)
	require.NoError(t, err)
	fsys.CrashAfter(last, nil) // the sync of the directory
	require.Error(t, smallSnapshot(fsys, 1))
	fsys = fsys.Crash(storetest.Rand(1), false)
	_, err = openDataDir(fsys)
	require.NoError(t, err)
	_, err = snapshot.Verify(fsys, 1)
	require.NoError(t, err, "the next start sees it")
	for seed := range uint64(20) {
		_, err = snapshot.Verify(fsys.Crash(storetest.Rand(seed), true), 1)
		assert.NoError(t, err, "and so it must stay, seed %d", seed)
	}
}

func TestOpen_AcceptsTheSpareInPlaceOfADamagedNodeFile(t *testing.T) {
	fsys := vfs.NewMemFS(1)
	d, err := Open(fsys, strings.NewReader(someRandom), false)
	require.NoError(t, err)
	require.NoError(t, d.RaiseEpoch(model.Epoch{Generation: 1, Term: 7}))
	before := d.Identity()
	require.NoError(t, d.Close())
	storetest.CutFile(t, fsys, "node.yaml", 30)
	_, err = Open(fsys, strings.NewReader(someRandom), false)
	require.ErrorContains(t, err, "copy node.spare.yaml to node.yaml")

	require.NoError(t, fsys.Remove("node.yaml"))
	isNew, err := IsNew(fsys)
	require.NoError(t, err)
	require.False(t, isNew)
	require.NoError(t, fsys.Rename("node.spare.yaml", "node.yaml"))
	d, err = Open(fsys, strings.NewReader(someRandom), false)
	require.NoError(t, err)
	before.Incarnation++
	require.Equal(t, before, d.Identity())
}
