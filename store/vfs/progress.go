package vfs

import (
	"sync"
	"sync/atomic"
	"time"
)

// Progress says when a disk last completed work. An operation that waits for a disk with recent progress is queued or
// large; without progress it hangs. Writes count separately, because a frozen file system still serves reads.
type Progress struct {
	Read, Wrote time.Time
	Bytes       int64 // that this process has written, or read past the cache
}

// longestOperation is the age at which an operation counts as stuck, even if the disk completes others.
const longestOperation = 2 * time.Minute

// WriteStall returns for how long a pending write or sync has seen no progress.
func (p Progress) WriteStall(began, now time.Time) time.Duration { return stall(p.Wrote, began, now) }

// ReadStall returns for how long a pending read has seen no progress. Completed writes count too, because the read may
// be queued behind them.
func (p Progress) ReadStall(began, now time.Time) time.Duration {
	return min(stall(p.Read, began, now), stall(p.Wrote, began, now))
}

// stall returns the time since the later of progress and began. Beyond longestOperation, it ignores progress.
func stall(progress, began, now time.Time) time.Duration {
	if age := now.Sub(began); age > longestOperation || progress.Before(began) {
		return age
	}
	return now.Sub(progress)
}

const (
	// uncachedFrom is the duration from which a read or write has presumably waited for the disk. A faster one proves
	// nothing, because the page cache keeps working above a hung disk.
	uncachedFrom = 5 * time.Millisecond
	// sampleEvery is the least time between two readings of the device's counters.
	sampleEvery = 40 * time.Millisecond
)

// deviceCounters are the kernel's statistics of a block device. They also advance during one long fsync, and while the
// device works for other processes.
type deviceCounters struct{ sectorsRead, sectorsWritten, writesInFlight uint64 }

// progressMeter derives the Progress of a real disk from completed system calls and from its device's counters.
type progressMeter struct {
	device func() deviceCounters // nil if the file system has no single block device
	bytes  atomic.Int64
	copied atomic.Int64 // bytes that direct writes have copied to align them

	mu        sync.Mutex
	progress  Progress
	counters  deviceCounters
	sampledAt time.Time
}

// Progress does not wait for the disk. The device's work is dated to the previous call, so a caller that watches an
// operation must poll.
func (d *DirFS) Progress() Progress { return d.meter.sample(time.Now()) }

func (m *progressMeter) sample(now time.Time) Progress {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.progress.Bytes = m.bytes.Load()
	if m.device == nil || now.Sub(m.sampledAt) < sampleEvery {
		return m.progress
	}
	c := m.device()
	// The work was done at some time since the previous sample. It gets that sample's time, the earliest possible, so
	// that old work cannot hide a disk that has hung since.
	read := c.sectorsRead > m.counters.sectorsRead
	if read {
		raise(&m.progress.Read, m.sampledAt)
	}
	// Reads count as progress of writes only while writes wait at the device. A frozen file system sends it none.
	if c.sectorsWritten > m.counters.sectorsWritten || (read && c.writesInFlight > 0) { // or queued behind reads
		raise(&m.progress.Wrote, m.sampledAt)
	}
	m.counters = c
	m.sampledAt = now
	return m.progress
}

// completed records the end of a system call in a field of m.progress, if the call has waited for the disk.
func (m *progressMeter) completed(field *time.Time, began time.Time) {
	if took := time.Since(began); took >= uncachedFrom {
		m.mu.Lock()
		defer m.mu.Unlock()
		raise(field, began.Add(took))
	}
}

// completedRead is completed for a read, whose bytes count only if it has waited for the disk.
func (m *progressMeter) completedRead(bytes int, began time.Time) {
	if time.Since(began) >= uncachedFrom {
		m.bytes.Add(int64(bytes))
		m.completed(&m.progress.Read, began)
	}
}

func raise(t *time.Time, to time.Time) {
	if to.After(*t) {
		*t = to
	}
}
