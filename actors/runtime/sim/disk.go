package sim

import (
	"time"

	"tiercel/actors/runtime"
	"tiercel/store/vfs"
)

// Disk is one device of a node. Its content, speed and faults outlive the node's processes.
type Disk struct {
	node  *Node
	use   *diskUse // by the running or the next process
	rules []vfs.FaultRule

	bandwidth  int64 // bytes per second; 0: unlimited
	seek       time.Duration
	hangsUntil time.Duration
	slowUntil  time.Duration
	delay      time.Duration // of each operation until then
}

// diskUse is the state of a disk that ends with a process.
type diskUse struct {
	disk      *Disk
	fs        *vfs.MemFS
	faults    *vfs.FaultFS  // wraps fs
	busyUntil time.Duration // world time at which the newest operation ends
	bytes     int64         // transferred or queued
}

// NewDisk adds a disk to the machine. It is not mounted.
func (n *Node) NewDisk(fs *vfs.MemFS) *Disk {
	d := &Disk{node: n}
	d.load(fs)
	n.disks = append(n.disks, d)
	return d
}

// DataDisk returns the disk of the data directory.
func (n *Node) DataDisk() *Disk { return n.disks[0] }

func (d *Disk) load(fs *vfs.MemFS) {
	d.use = &diskUse{disk: d, fs: fs, faults: vfs.NewFaultFS(fs, 1, d.rules...)}
}

// FS returns the content of the disk, without its faults. A crash of the node invalidates the result.
func (d *Disk) FS() *vfs.MemFS { return d.use.fs }

// SetBandwidth limits the bytes that the disk reads and writes, together. An operation waits for all earlier ones, and
// nothing is cached. 0 ends the limit.
func (d *Disk) SetBandwidth(bytesPerSecond int64) { d.bandwidth = bytesPerSecond }

// SetSeekTime adds a permanent delay to every operation.
func (d *Disk) SetSeekTime(seek time.Duration) { d.seek = seek }

// Hang blocks all new operations until span from now, like a bus reset or a frozen file system. They then complete
// without errors. A crash ends the hang only for the data directory.
func (d *Disk) Hang(span time.Duration) {
	d.hangsUntil = max(d.hangsUntil, d.node.world.now+span)
	d.record("disk hangs")
}

// Hangs reports whether the disk currently hangs.
func (d *Disk) Hangs() bool { return d.node.world.now < d.hangsUntil }

// Slow adds delay to every operation for the next span, like a failing or overloaded disk.
func (d *Disk) Slow(delay, span time.Duration) {
	d.delay = delay
	d.slowUntil = d.node.world.now + span
	d.record("disk is slow")
}

// Fail makes the operations fail that match the rules, until Recover.
func (d *Disk) Fail(rules ...vfs.FaultRule) {
	d.rules = append(d.rules, rules...)
	for _, rule := range rules {
		d.use.faults.Add(rule)
	}
}

// Recover undoes Fail.
func (d *Disk) Recover() {
	d.rules = nil
	d.use.faults.Clear()
}

// CrashAfter crashes the node in the middle of the n-th mutating operation on this disk from now, see
// vfs.MemFS.CrashAfter. It holds for the running process only.
func (d *Disk) CrashAfter(operations int, powerLoss bool) {
	n := d.node
	p := d.node.proc
	if p == nil {
		return
	}
	d.FS().CrashAfter(operations, func() {
		if p.dead {
			return
		}
		n.down(powerLoss)
		// If a test itself has used the disk, outside any event of the process, there is nothing to abort.
		if n.world.running == p {
			panic(runtime.Unwind{Node: n.id}) // abort the code that was writing
		}
	})
}

func (d *Disk) record(event string) { d.node.world.record(d.node.proc, "", event, "", nil) }

// wait returns how long an operation that begins now waits for the disk.
func (d *Disk) wait() time.Duration {
	now := d.node.world.now
	wait := d.seek + max(0, d.hangsUntil-now)
	if now < d.slowUntil {
		wait += d.delay
	}
	return wait
}

// enqueue returns when an operation ends that transfers so many bytes, from now.
func (u *diskUse) enqueue(bytes int64) time.Duration {
	// Work that transfers nothing does not wait for the transfers before it.
	if bytes == 0 {
		return 0
	}
	now := u.disk.node.world.now
	u.bytes += bytes
	u.busyUntil = max(u.busyUntil, now)
	if rate := u.disk.bandwidth; rate > 0 {
		u.busyUntil += time.Duration(bytes) * time.Second / time.Duration(rate)
	}
	return u.busyUntil - now
}

// offloadTo runs the work in one instant, with a delay before it and another before its result arrives. A crash can
// thus happen before it, after it, or (with CrashAfter) during it.
func (p *process) offloadTo(u *diskUse, work func() any, done func(any, *runtime.WorkPanic)) {
	p.push(p.world.draw(p.world.options.Disk)+u.disk.wait(), func() {
		// The bytes that the work transfers are known only afterwards, so the disk's bandwidth delays its result.
		before := u.fs.Transferred()
		result, failure := runtime.RunWork(work)
		p.world.record(p, "", "offload", "", nil)
		queued := u.enqueue(u.fs.Transferred() - before)
		p.push(p.world.draw(p.world.options.Disk)+queued, func() { done(result, failure) })
	})
}

// progressOf returns the progress of a disk. It makes progress for as long as its queue is not empty.
func (p *process) progressOf(u *diskUse) vfs.Progress {
	idle := max(0, p.world.now-u.busyUntil)
	// idle is in world time, and the result must be on the node's clock.
	at := p.Now().Add(-time.Duration(float64(idle) * p.node.rate))
	// u.bytes counts a transfer when it is queued, so the part that the disk has yet to do is subtracted.
	queued := max(0, u.busyUntil-p.world.now).Seconds() * float64(u.disk.bandwidth)
	return vfs.Progress{Read: at, Wrote: at, Bytes: u.bytes - int64(queued)}
}

// InjectDiskFaults returns the fault script of a process's data directory. Unlike Disk.Fail, it ends with the process.
func InjectDiskFaults(rt runtime.Runtime) *vfs.FaultFS { return rt.(*process).data.faults }
