package main

import (
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// cpu is the processor time used since the process began, user and system, to the nanosecond:
// the clock that clock_getcpuclockid(3) names.
func (p *process) cpu() (time.Duration, error) {
	const allThreads = 2 // CPUCLOCK_SCHED of the whole process
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^p.pid<<3|allThreads), &t); err != nil {
		return 0, fmt.Errorf("read the processor time of process %d: %w", p.pid, err)
	}
	return time.Duration(t.Nano()), nil
}

// datasync makes contents and size durable.
func datasync(f *os.File) error { return syscall.Fdatasync(int(f.Fd())) }
