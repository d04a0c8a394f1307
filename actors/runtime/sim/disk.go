package sim

import (
	"time"

	"tiercel/actors/runtime"
	"tiercel/store/vfs"
)

// SetDiskBandwidth limits the bytes that the disk reads and writes, together. An operation waits for all earlier ones,
// and nothing is cached. 0 ends the limit.
func (n *Node) SetDiskBandwidth(bytesPerSecond int64) { n.diskBandwidth = bytesPerSecond }

// queueAtDisk returns when an operation ends that transfers so many bytes, from now.
func (p *process) queueAtDisk(bytes int64) time.Duration {
	if bytes == 0 {
		return 0
	}
	p.diskBytes += bytes
	p.diskBusyUntil = max(p.diskBusyUntil, p.world.now)
	if rate := p.node.diskBandwidth; rate > 0 {
		p.diskBusyUntil += time.Duration(bytes) * time.Second / time.Duration(rate)
	}
	return p.diskBusyUntil - p.world.now
}

// DiskProgress implements runtime.Runtime. The disk makes progress for as long as its queue is not empty.
func (p *process) DiskProgress() vfs.Progress {
	idle := max(0, p.world.now-p.diskBusyUntil)
	at := p.Now().Add(-time.Duration(float64(idle) * p.node.rate))
	queued := max(0, p.diskBusyUntil-p.world.now).Seconds() * float64(p.node.diskBandwidth)
	return vfs.Progress{Read: at, Wrote: at, Bytes: p.diskBytes - int64(queued)}
}

// InjectDiskFaults wraps the disk of a booting process, so that a test can make its operations fail.
func InjectDiskFaults(rt runtime.Runtime) *vfs.FaultFS {
	p := rt.(*process)
	p.faults = vfs.NewFaultFS(p.fs, 1)
	return p.faults
}
