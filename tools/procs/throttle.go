package procs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Throttle mounts loop devices, and limits the rate at which the processes of its control group use each of them.
type Throttle struct {
	group   string
	unified bool // cgroup v2
	mounts  []string
}

// NewThrottle creates the control group.
func NewThrottle() (*Throttle, error) {
	t := &Throttle{}
	// Only cgroup v1 has a directory for each controller. Without it, the group is created in the root of v2.
	root := "/sys/fs/cgroup/blkio"
	_, err := os.Stat(root)
	if err != nil {
		t.unified = true
		root = filepath.Dir(root)
	}
	if t.group, err = os.MkdirTemp(root, "tiercel-bench-"); err != nil {
		return nil, fmt.Errorf("create a control group, which needs root: %w", err)
	}
	return t, nil
}

// runScript runs a script with a path as $1, and returns its output.
func runScript(script, path string) (string, error) {
	out, err := exec.Command("sh", "-ec", script, "sh", path).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s on %s: %w: %s", script, path, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

// Mount mounts a new file system. It has no journal, whose kernel thread would write past the limit.
func (t *Throttle) Mount(path string) error {
	_, err := runScript(`truncate -s 4G "$1.img"; mkfs.ext4 -q -O ^has_journal -T largefile "$1.img"; `+
		`mount -o loop "$1.img" "$1"`, path)
	if err == nil {
		t.mounts = append(t.mounts, path)
	}
	return err
}

func (t *Throttle) set(file, format string, args ...any) error {
	return os.WriteFile(filepath.Join(t.group, file), fmt.Appendf(nil, format, args...), 0)
}

// Limit applies the rate to the reads, and separately to the writes, of each device. It also moves the current
// processes of the cluster's nodes into the control group.
func (t *Throttle) Limit(c *Cluster, bytesPerSecond int64) error {
	var errs []error
	for _, path := range t.mounts {
		switch device, err := runScript(`mountpoint -d "$1"`, path); {
		case err != nil:
			return err
		case t.unified:
			errs = append(errs, t.set("io.max", "%s rbps=%d wbps=%[2]d", device, bytesPerSecond))
		default:
			errs = append(errs, t.set("blkio.throttle.read_bps_device", "%s %d", device, bytesPerSecond),
				t.set("blkio.throttle.write_bps_device", "%s %d", device, bytesPerSecond))
		}
	}
	for _, n := range c.Nodes {
		errs = append(errs, t.set("cgroup.procs", "%d", n.PID()))
	}
	return errors.Join(errs...)
}

// Evict drops the volumes from the page cache.
func (t *Throttle) Evict() error {
	// With iflag=nocache and count=0, dd reads nothing and drops the cached pages of the whole file.
	return t.each(`find "$1/volumes" -ignore_readdir_race -name '*.vol' ` +
		`-exec dd if={} iflag=nocache count=0 status=none ';'`)
}

func (t *Throttle) each(script string) (all error) {
	for _, path := range t.mounts {
		_, err := runScript(script, path)
		all = errors.Join(all, err)
	}
	return all
}

// Unmount detaches a file system, even if it is in use.
func (*Throttle) Unmount(path string) error {
	_, err := runScript(`umount -l "$1"`, path)
	return err
}

// Close needs the processes to have exited.
func (t *Throttle) Close() error {
	// Unmount may have detached some of them already.
	return errors.Join(t.each(`! mountpoint -q "$1" || umount -l "$1"`), os.Remove(t.group))
}
