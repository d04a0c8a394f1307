package serve

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// disk is the block device under a directory: its directory in sysfs, that of the whole disk for a partition. Empty:
// there is no such device (a file system in memory, over a network, or over several disks).
type disk struct{ sys string }

const sysBlock = "/sys/dev/block"

// diskUnder finds the device of a directory; sys is /sys/dev/block.
func diskUnder(sys, dir string) disk {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return disk{}
	}
	device := uint64(st.Dev) //nolint:unconvert // it is another type on macOS
	return diskAt(filepath.Join(sys, fmt.Sprintf("%d:%d", unix.Major(device), unix.Minor(device))))
}

func diskAt(device string) disk {
	target, err := filepath.EvalSymlinks(device)
	if err != nil {
		return disk{}
	}
	if _, err := os.Stat(filepath.Join(target, "partition")); err == nil {
		target = filepath.Dir(target)
	}
	return disk{sys: target}
}

// kind is nvme, ssd or hdd; empty when the kernel does not say. A stacked device (LVM, encryption, RAID) has the kind
// of its slowest part.
func (d disk) kind() string {
	if d.sys == "" {
		return ""
	}
	worst := ""
	// sysfs lists the parts of a stacked device in "slaves". A plain disk has none.
	below, _ := filepath.Glob(filepath.Join(d.sys, "slaves", "*")) // the pattern is well formed
	for _, device := range below {
		kind := diskAt(device).kind()
		if worst == "" || kind == "hdd" || (kind == "ssd" && worst == "nvme") {
			worst = kind
		}
	}
	if worst != "" {
		return worst
	}
	if strings.HasPrefix(filepath.Base(d.sys), "nvme") {
		return "nvme"
	}
	switch text, _ := os.ReadFile(filepath.Join(d.sys, "queue", "rotational")); strings.TrimSpace(string(text)) {
	case "1":
		return "hdd"
	case "0":
		return "ssd"
	}
	return ""
}

// ioTicks is the index in "stat" of the milliseconds spent on I/O (Documentation/block/stat.rst in the kernel's
// source).
const ioTicks = 9

// busy returns the device's total I/O time since boot, for all processes, or false if it is unknown.
func (d disk) busy() (time.Duration, bool) {
	if d.sys == "" {
		return 0, false
	}
	text, err := os.ReadFile(filepath.Join(d.sys, "stat"))
	if err != nil {
		return 0, false
	}
	fields := strings.Fields(string(text))
	if len(fields) <= ioTicks {
		return 0, false
	}
	ms, err := strconv.ParseUint(fields[ioTicks], 10, 63)
	return time.Duration(ms) * time.Millisecond, err == nil
}
