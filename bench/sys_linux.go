package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// cpu is the processor time used since the process began, user and system, to the nanosecond:
// the clock that clock_getcpuclockid(3) names.
func (p *process) cpu() (time.Duration, error) {
	const allThreads = 2 // CPUCLOCK_SCHED of the whole process
	var t unix.Timespec
	// Linux encodes the id of that clock as the complement of the pid, with the kind of clock in the low three bits.
	if err := unix.ClockGettime(int32(^p.pid<<3|allThreads), &t); err != nil {
		return 0, fmt.Errorf("read the processor time of process %d: %w", p.pid, err)
	}
	return time.Duration(t.Nano()), nil
}

// datasync makes contents and size durable.
func datasync(f *os.File) error { return syscall.Fdatasync(int(f.Fd())) }

// deviceWrites returns the bytes that the block device under a directory has written, for all processes.
func deviceWrites(dir string) (int64, error) {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return 0, err
	}
	text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(st.Dev), unix.Minor(st.Dev)))
	if err != nil {
		return 0, fmt.Errorf("%s is on no block device; set --data-dir: %w", dir, err)
	}
	// The seventh field counts the written sectors, always in units of 512 bytes.
	var other, sectors int64
	_, err = fmt.Sscan(string(text), &other, &other, &other, &other, &other, &other, &sectors)
	return 512 * sectors, err
}

// evict drops the large files below a directory from the page cache. It skips those that vanish meanwhile.
func evict(dir string) error {
	return filepath.Walk(dir, func(name string, info os.FileInfo, _ error) error {
		if info == nil || info.Size() < 1<<20 {
			return nil
		}
		if f, err := os.Open(name); err == nil {
			return errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
		}
		return nil
	})
}
