package catalog

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/messages"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
)

// withChanges returns a catalog whose next snapshot takes many steps.
func withChanges(t *testing.T) (*rig, *member) {
	r := newRig(t, 1, 0)
	r.sessions(100)
	r.members[0].catchUp()
	return r, r.members[0]
}

func TestSnapshot_ThatReadsBackDamagedFails(t *testing.T) {
	r, m := withChanges(t)
	fs := m.node.FS()
	m.ask(&messages.TakeSnapshot{})
	r.until("it is not written", func() bool { return !snapshot.Gone(fs, r.last()) })
	names, err := fs.List("snapshots")
	require.NoError(t, err)
	name := "snapshots/" + slices.Max(names)
	info, err := fs.Stat(name)
	require.NoError(t, err)
	require.NoError(t, fs.Damage(name, info.Size/2))
	r.until("it never ends", m.snapshotEnded)
	taken, _ := answer[*messages.SnapshotTaken](m)
	require.NotNil(t, taken.Error, "the log relies on a damaged snapshot")
}

func TestSnapshot_OnAFullDiskFailsAndLeavesNothing(t *testing.T) {
	for _, room := range []int64{0, 500} {
		r, m := withChanges(t)
		fs := m.node.FS()
		before := fs.Names()
		total, free, err := fs.Usage()
		require.NoError(t, err)
		fs.SetCapacity(total - free + room)
		require.NotNil(t, m.snapshot().Error)
		r.world.Run(time.Second)
		require.Equal(t, before, fs.Names())
		fs.SetCapacity(total)
		require.Nil(t, m.snapshot().Error)
	}
}

func TestSnapshot_ThatIsSlowReportsProgressAndRefusesAnother(t *testing.T) {
	r, m := withChanges(t)
	m.node.SlowDisk(reportEvery/2, time.Hour)
	m.ask(&messages.TakeSnapshot{})
	r.until("no progress is reported", func() bool { _, ok := answer[*messages.SnapshotAdvanced](m); return ok })
	require.Contains(t, m.snapshot().Error.GetMessage(), "in progress")
}

func TestSnapshot_AHurryAfterItsEndIsIgnored(t *testing.T) {
	r, m := withChanges(t)
	m.snapshot()
	r.sessions(1)
	m.catchUp()
	m.ask(&messages.HurrySnapshot{})
	require.Equal(t, r.last(), m.where())
}

func TestSnapshot_OfAnUnchangedCatalogIsWrittenOnlyIfTheFileIsBad(t *testing.T) {
	for name, spoil := range map[string]func(fs *vfs.MemFS, name string) error{
		"intact":  nil,
		"damaged": func(fs *vfs.MemFS, name string) error { return fs.Damage(name, 200) },
		"deleted": (*vfs.MemFS).Remove,
	} {
		t.Run(name, func(t *testing.T) {
			r, m := withChanges(t)
			older := m.snapshot().Index
			r.sessions(10)
			m.catchUp()
			newest := m.snapshot().Index
			r.world.Run(time.Second)
			fs := m.node.FS()
			names, err := fs.List("snapshots")
			require.NoError(t, err)
			if spoil != nil {
				require.NoError(t, spoil(fs, "snapshots/"+slices.Max(names)))
			}

			before := fs.Mutations()
			again := m.snapshot()
			require.Nil(t, again.Error)
			require.Equal(t, newest, again.Index)
			r.world.Run(time.Second)
			require.Equal(t, spoil != nil, fs.Mutations() > before, "whether it was written")
			kept, err := snapshot.List(fs)
			require.NoError(t, err)
			require.Equal(t, []uint64{older, newest}, kept)
			for check, done := snapshot.NewReader(fs, newest, nil), false; !done; {
				done, err = check.Next()
				require.NoError(t, err)
			}
		})
	}
}
