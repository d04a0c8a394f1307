package worker

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/messages"
	"tiercel/store/vfs"
)

func TestWorker_ABareMountPointStaysEmptyUntilAFileSystemReplacesTheDisk(t *testing.T) {
	r := newRig(t)
	old := r.at("/a").Disk
	r.node.Unmount("/a")
	for _, step := range []func(){r.run, r.restart} {
		step()
		require.Contains(t, r.at("/a").Failing, "not mounted")
		require.True(t, r.at("/b").AcceptsWrites)
	}
	names, _ := r.node.Directory("/a").FS().List(".")
	require.Empty(t, names)

	r.mountNew("/a")
	r.run()
	require.NotEqual(t, old, r.at("/a").Disk)
	require.Len(t, r.last.Disks, 3)
	r.logged(&messages.DiskRow{Id: r.at("/a").Disk, Path: "/a"}, 0)
	r.restart()
	require.Len(t, r.last.Disks, 2)
	require.Empty(t, r.last.DataDir.Warnings)
}

func TestWorker_DisksMaySwapTheirPaths(t *testing.T) {
	r := newRig(t)
	for _, step := range []func(){r.run, r.restart} {
		before := r.at("/a")
		a, b := r.node.Unmount("/a"), r.node.Unmount("/b")
		r.world.Run(time.Second)
		r.node.Mount("/a", b)
		r.node.Mount("/b", a)
		step()
		require.Equal(t, before.Disk, r.at("/b").Disk)
		require.NotEqual(t, before.Attachment, r.at("/b").Attachment)
		require.True(t, r.at("/a").AcceptsWrites && r.at("/b").AcceptsWrites)
	}
}

func TestWorker_ACloneLosesToASlowerOriginalAndStaysRefusedWithoutIt(t *testing.T) {
	r := newRig(t)
	r.node.Mount("/a", r.node.NewDisk(r.node.DiskAt("/b").FS().Copy()))
	r.node.DiskAt("/b").Slow(time.Second, 4*time.Second)
	r.restart()
	require.Contains(t, r.at("/a").Failing, "clone")
	require.True(t, r.at("/b").AcceptsWrites)
	r.node.Unmount("/b")
	r.run()
	require.Contains(t, r.at("/a").Failing, "outdated clone")
}

func TestWorker_StartsWithoutAHungDiskAndFindsItsReplacement(t *testing.T) {
	r := newRig(t)
	r.node.DiskAt("/a").Hang(time.Hour)
	r.restart()
	require.False(t, r.last.Opening)
	require.Contains(t, r.at("/a").Failing, "does not respond")
	require.True(t, r.at("/b").AcceptsWrites)
	r.mountNew("/a")
	r.run()
	require.True(t, r.at("/a").AcceptsWrites)
}

func TestWorker_ClosesAReadOnlyDiskOnceTheLogHasNoVolumeOnIt(t *testing.T) {
	r := newRig(t)
	r.node.DiskAt("/a").Fail(vfs.FaultRule{Op: vfs.FaultMutate, Err: syscall.EROFS})
	r.observe = func(c *messages.CapacityReport) { c.Failing = "read-only" }
	r.restart()
	row := &messages.DiskRow{Id: r.at("/a").Disk, State: messages.DiskState_DISK_FAILED}
	r.logged(row, 1)
	require.True(t, r.locked("/a"))
	r.logged(row, 0)
	r.observe = nil
	r.run()
	require.False(t, r.locked("/a"))
	require.True(t, r.at("/a").Unreadable && !r.at("/a").Missing)
	r.node.DiskAt("/a").Recover()
	r.run()
	require.Empty(t, r.at("/a").Failing)
}

func TestWorker_ClosesADrainedOrRemovedDisk(t *testing.T) {
	r := newRig(t)
	id := r.at("/a").Disk
	r.logged(&messages.DiskRow{Id: id, Draining: true}, 0)
	require.False(t, r.locked("/a"))
	r.logged(&messages.DiskRow{Id: id}, 0)
	require.True(t, r.locked("/a"))
	r.logged(&messages.DiskRow{Id: id, State: messages.DiskState_DISK_REMOVED}, 0)
	require.False(t, r.locked("/a"))
	r.restart()
	require.Nil(t, r.at("/a"))
	require.Empty(t, r.last.DataDir.Warnings)
}

func TestWorker_AChildThatKeepsCrashingFailsOnlyItsDisk(t *testing.T) {
	r := newRig(t)
	r.send(&messages.SettingsChanged{})
	r.observe = func(*messages.CapacityReport) { panic("planned") }
	r.run()
	require.Contains(t, r.at("/a").Failing, "crashed")
	require.True(t, r.at("/b").AcceptsWrites)
	r.observe = nil
	r.run()
	require.True(t, r.at("/a").AcceptsWrites && r.hasSet["/a"])
}

func TestWorker_AnAdditionSurvivesRestartsOfTheActorAndTheNode(t *testing.T) {
	for steps := range 30 {
		t.Run("", func(t *testing.T) {
			r := newRig(t)
			r.mountNew("/c")
			r.send(&messages.AddDisk{Path: "/c"})
			for range steps {
				r.world.Step()
			}
			r.send(&messages.Padding{})
			for _, step := range []func(){r.run, r.restart} {
				step()
				require.Equal(t, r.added.Disk, r.at("/c").Disk)
				require.True(t, r.at("/a").AcceptsWrites && r.at("/c").AcceptsWrites)
			}
		})
	}
}

func TestWorker_ARefusedAdditionLeavesNoTrace(t *testing.T) {
	r := newRig(t)
	require.NoError(t, r.node.Directory("/c").FS().MkdirAll("photos"))
	r.send(&messages.AddDisk{Path: "/c"})
	r.run()
	require.Contains(t, r.added.Error.GetMessage(), "photos")
	names, _ := r.node.Directory("/c").FS().List(".")
	require.Len(t, names, 1)
	r.mountNew("/c")
	r.run()
	require.Nil(t, r.at("/c"))
}

func TestWorker_RestoresADeletedDiskFile(t *testing.T) {
	r := newRig(t)
	require.NoError(t, r.node.DiskAt("/a").FS().Remove("disk.yaml"))
	r.run()
	_, err := r.node.DiskAt("/a").FS().Stat("disk.yaml")
	require.NoError(t, err)
}

func TestWorker_RestoresADamagedDiskFile(t *testing.T) {
	r := newRig(t)
	f, err := r.node.DiskAt("/a").FS().Open("disk.yaml")
	require.NoError(t, err)
	_, err = f.WriteAt(make([]byte, 100), 0)
	require.NoError(t, err)
	require.NoError(t, f.Sync())
	r.run()
	r.restart()
	require.True(t, r.at("/a").AcceptsWrites)
}

func TestWorker_ACloneOfARunningDiskStaysRefusedWithoutIt(t *testing.T) {
	r := newRig(t)
	r.node.Mount("/a", r.node.NewDisk(r.node.DiskAt("/b").FS().Copy()))
	r.run()
	original := r.node.Unmount("/b")
	for _, step := range []func(){r.run, r.restart} {
		step()
		require.Contains(t, r.at("/a").Failing, "outdated clone")
	}
	r.node.Mount("/a", original)
	r.run()
	require.True(t, r.at("/a").AcceptsWrites)
}

func TestWorker_WarnsOnceAboutDisksThatShareADevice(t *testing.T) {
	for name, c := range map[string]struct{ dataDir, a, b, want string }{
		"unknown devices":               {},
		"separate devices":              {"sda", "sdb", "sdc", ""},
		"two disks":                     {"", "sdb", "sdb", "/a and /b|/b and /a"},
		"a disk and the data directory": {"sda", "sdb", "sda", "/data and /b"},
		"all three":                     {"sda", "sda", "sda", "/data and /[ab]"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.devices = map[string]string{"/data": c.dataDir, "/a": c.a, "/b": c.b}
			r.restart()
			require.True(t, r.at("/a").AcceptsWrites && r.at("/b").AcceptsWrites)
			warnings := r.last.DataDir.Warnings
			if c.want == "" {
				require.Empty(t, warnings)
				return
			}
			require.Len(t, warnings, 1)
			require.Equal(t, "disks_share_device", warnings[0].Code)
			require.Regexp(t, c.want, warnings[0].Text)
		})
	}
}
