package serve

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// Mounts of a host and of two containers on it, as the kernel lists them.
const (
	hostMounts = `22 1 254:0 / / rw,relatime shared:1 - ext4 /dev/vda rw
30 22 259:1 / /srv rw - xfs /dev/nvme0n1p1 rw,prjquota
31 22 0:40 / /btr rw - btrfs /dev/sdb rw,subvol=/
32 22 0:41 /logs /btr/logs rw - btrfs /dev/sdb rw,subvol=/logs
33 22 0:50 / /pool/a rw - zfs tank/a rw
34 22 0:51 / /pool/b\040b rw - zfs tank/b rw
35 22 0:60 / /net rw - nfs4 filer:/export rw
36 22 8:1 / /srv2 rw - ext4 /dev/sda1 rw
37 22 8:2 / /srv2 rw - ext4 /dev/sda2 rw
`
	containerMounts = `500 400 0:71 / / rw - overlay overlay rw,upperdir=/var/lib/docker/overlay2/a/diff
501 500 254:0 /var/lib/docker/volumes/one/_data /data rw - ext4 /dev/vda rw
`
	otherContainer = `600 400 0:72 / / rw - overlay overlay rw,upperdir=/var/lib/docker/overlay2/b/diff
601 600 254:0 /var/lib/docker/volumes/two/_data /data rw - ext4 /dev/vda rw
`
)

func TestFileSystem_IsSharedExactlyWhereTheFreeSpaceIs(t *testing.T) {
	const size = 100 << 30
	space := func(boot, mounts, dir string, offered uint64) string {
		m, ok := mountUnder(mounts, dir)
		assert.True(t, ok, dir)
		return m.space(boot, dir, offered, size)
	}
	type at struct {
		boot, mounts, dir string
		offered           uint64
	}
	for _, c := range []struct {
		what   string
		a, b   at
		shared bool
	}{
		{"two directories of one disk", at{"h", hostMounts, "/a", size}, at{"h", hostMounts, "/var/b", size}, true},
		{"two disks", at{"h", hostMounts, "/a", size}, at{"h", hostMounts, "/srv/a", size}, false},
		{"a name that only begins like a mount", at{"h", hostMounts, "/srvx", size},
			at{"h", hostMounts, "/a", size}, true},
		{"disks of one number on two hosts", at{"h", hostMounts, "/a", size}, at{"g", hostMounts, "/a", size}, false},
		{"volumes of two containers on one host", at{"h", containerMounts, "/data", size},
			at{"h", otherContainer, "/data", size}, true},
		{"a container and its host", at{"h", containerMounts, "/data", size}, at{"h", hostMounts, "/a", size}, true},
		{"the roots of two containers", at{"h", containerMounts, "/tmp", size},
			at{"h", otherContainer, "/tmp", size}, true},
		{"subvolumes of btrfs", at{"h", hostMounts, "/btr/x", size}, at{"h", hostMounts, "/btr/logs", size}, true},
		{"datasets of one pool", at{"h", hostMounts, "/pool/a", size}, at{"h", hostMounts, "/pool/b b", size}, true},
		{"one network file system on two hosts", at{"h", hostMounts, "/net/a", size},
			at{"g", hostMounts, "/net/b", size}, true},
		{"two project quotas on one disk", at{"h", hostMounts, "/srv/a", size / 10},
			at{"h", hostMounts, "/srv/b", size / 10}, false},
		{"of two mounts at one point the later one", at{"h", hostMounts, "/srv2", size},
			at{"h", "1 1 8:2 / / rw - ext4 /dev/sda2 rw\n", "/", size}, true},
	} {
		a, b := space(c.a.boot, c.a.mounts, c.a.dir, c.a.offered), space(c.b.boot, c.b.mounts, c.b.dir, c.b.offered)
		assert.NotEmpty(t, a, c.what)
		assert.Equal(t, c.shared, a == b, "%s: %q and %q", c.what, a, b)
	}
	_, ok := mountUnder("", "/a")
	assert.False(t, ok)
}

func TestFileSystem_IsKnownOnThisMachine(t *testing.T) {
	m := machine{"/proc", sysBlock}
	one, two := fileSystemUnder(m, t.TempDir()), fileSystemUnder(m, t.TempDir())
	assert.NotEmpty(t, one)
	assert.Equal(t, one, two, "both are in the same temporary directory")
	assert.Empty(t, fileSystemUnder(machine{t.TempDir(), sysBlock}, t.TempDir()),
		"where the kernel does not say, nothing is made up")
}
