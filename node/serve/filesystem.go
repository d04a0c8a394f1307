package serve

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// machine has the paths of /proc and /sys/dev/block.
type machine struct{ proc, block string }

// fileSystemUnder returns a text that two nodes have in common exactly if their data
// directories share free space, wherever they run: on one machine, in containers on one
// host, in subvolumes, or on one network file system. It is empty if the kernel does not say.
func fileSystemUnder(m machine, dir string) string {
	dir, err := filepath.Abs(dir)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	if err != nil {
		return ""
	}
	mounts, err := os.ReadFile(filepath.Join(m.proc, "self/mountinfo"))
	if err != nil {
		return ""
	}
	// The boot id is the same in all containers of a host, and no two hosts have the same.
	boot, err := os.ReadFile(filepath.Join(m.proc, "sys/kernel/random/boot_id"))
	mount, ok := mountUnder(string(mounts), dir)
	if err != nil || !ok {
		return ""
	}
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return ""
	}
	bytes := st.Blocks * uint64(st.Bsize)
	return mount.space(strings.TrimSpace(string(boot)), dir, bytes, deviceBytes(filepath.Join(m.block, mount.device)))
}

// mount is one line of /proc/self/mountinfo.
type mount struct{ id, device, root, point, kind, source string }

// mountUnder finds the mount that contains dir.
func mountUnder(mountinfo, dir string) (best mount, ok bool) {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(mountinfo) {
		fields := strings.Fields(line)
		// Six fixed fields and any number of optional ones precede the dash. The type and the source follow it; see
		// proc(5).
		dash := slices.Index(fields, "-")
		if dash < 6 || len(fields) < dash+3 {
			continue
		}
		m := mount{
			id: fields[0], device: fields[2], root: unescape.Replace(fields[3]), point: unescape.Replace(fields[4]),
			kind: fields[dash+1], source: unescape.Replace(fields[dash+2]),
		}
		within := dir == m.point || strings.HasPrefix(dir, strings.TrimSuffix(m.point, "/")+"/")
		if within && len(m.point) >= len(best.point) { // of two mounts at one point the later one is seen
			best = m
			ok = true
		}
	}
	return best, ok
}

// network lists file systems of which several hosts mount the same one.
var network = []string{
	"nfs", "nfs4", "cifs", "smb3", "ceph", "lustre", "beegfs", "gpfs", "fuse.glusterfs", "fuse.juicefs",
}

// space returns an id for the pool of free space that a directory uses. bytes is the size that statfs reports, and
// device the size of the block device, or 0.
func (m mount) space(boot, dir string, bytes, device uint64) string {
	switch {
	// Only this id has no boot id, because all hosts that mount the source share its space.
	case slices.Contains(network, m.kind):
		return m.kind + " " + m.source
	case m.kind == "btrfs": // each subvolume has a separate device number
		return boot + " " + m.source
	case m.kind == "zfs": // the datasets of a pool share its space
		pool, _, _ := strings.Cut(m.source, "/")
		return boot + " zfs " + pool
	case m.kind == "overlay":
		// The root of each container has a separate device number. On one host, all roots are stored on the container
		// runtime's disk and report its size.
		return fmt.Sprintf("%s overlay %d", boot, bytes)
	case bytes < device/2:
		// A project quota: the directory is offered only a part of the file system.
		return fmt.Sprintf("%s %s %s", boot, m.device, filepath.Join(m.root, strings.TrimPrefix(dir, m.point)))
	}
	return boot + " " + m.device
}

// deviceBytes is the size of a block device, by its directory in sysfs.
func deviceBytes(sys string) uint64 {
	text, err := os.ReadFile(filepath.Join(sys, "size"))
	if err != nil {
		return 0
	}
	sectors, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return 0
	}
	// sysfs counts sectors of 512 bytes, whatever the device uses.
	return sectors * 512
}
