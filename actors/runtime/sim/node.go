package sim

import (
	"container/heap"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/store/vfs"
)

// Node is one simulated machine: an identity, disks and a clock that outlive
// the processes (incarnations) that run on it.
type Node struct {
	world       *World
	id          model.NodeID
	address     string       // a change applies from the next start
	client      bool         // always knows the address of every node
	identity    model.NodeID // the id its process claims; differs from id on a copied disk
	incarnation uint64
	boot        func(rt runtime.Runtime) error
	proc        *process // nil while the node is down
	latest      *process // the running process, or the last one
	halted      error

	nic          nic
	messageDelay func(message string) time.Duration // nil: none

	pausedUntil time.Duration
	parked      []*event // due while paused, in order

	disks  []*Disk // the first has the data directory
	mounts map[string]*mountPoint

	clock    time.Duration // the node's time since epoch, at clockSet
	clockSet time.Duration
	rate     float64
	wrongBy  time.Duration // of the wall clock
}

// ID is the node's identity.
func (n *Node) ID() model.NodeID { return n.id }

// Up reports whether a process runs.
func (n *Node) Up() bool { return n.proc != nil }

// Runtime returns the running process, or the last one. Messages to a dead process are lost.
func (n *Node) Runtime() runtime.Runtime { return n.latest }

// Counters returns the counters of the running process, or of the last one.
func (n *Node) Counters() *runtime.Counters { return n.latest.Counters() }

// FS returns the data directory of the running process, or of the next one if the node is down.
func (n *Node) FS() *vfs.MemFS { return n.DataDisk().FS() }

// Incarnation returns the incarnation of the running process, or of the last one.
func (n *Node) Incarnation() uint64 { return n.incarnation }

// Halted is why the node ended itself, or why its last boot failed; nil when it
// runs or was crashed from outside.
func (n *Node) Halted() error { return n.halted }

// start makes a process and boots it.
func (n *Node) start() {
	n.halted = nil
	p := newProcess(n)
	n.proc = p
	n.latest = p
	n.world.record(p, "", "boot", "", nil)
	// A node may be started from within an event, and execute clears running.
	outer := n.world.running
	boot := &event{proc: p, fn: func() {
		// If the process has crashed during its boot, the error is only a consequence of that.
		if err := n.boot(p); err != nil && !p.dead {
			n.halted = model.Errorf(model.CodeOf(err), "boot", "the node %s did not boot: %w", n.id, err)
			n.down(false)
		}
	}}
	n.world.execute(boot)
	n.world.running = outer
}

// Crash kills the process and cancels its pending events. With powerLoss, unsynced writes are lost or torn. Watchers of
// its actors get Terminated after the detection delay.
func (n *Node) Crash(powerLoss bool) {
	if n.proc != nil {
		n.down(powerLoss)
	}
}

// CrashAfter is Disk.CrashAfter for the data directory.
func (n *Node) CrashAfter(operations int, powerLoss bool) {
	n.DataDisk().CrashAfter(operations, powerLoss)
}

// Restart boots a crashed node with what its disk kept, as the next incarnation.
// A running node is crashed first, without power loss.
func (n *Node) Restart() {
	n.Crash(false)
	n.incarnation++
	n.start()
}

// ReplaceDisk replaces the disk of a stopped node, for example with an earlier copy. incarnation is the number of times
// the node had been started on that disk.
func (n *Node) ReplaceDisk(fs *vfs.MemFS, incarnation uint64) {
	if n.proc != nil {
		panic("the disk of a running node cannot be replaced")
	}
	n.DataDisk().load(fs)
	n.incarnation = incarnation
	n.world.record(n.latest, "", "disk replaced", "", nil)
}

// CountStarts raises the start count of a node that is down to incarnation, to match its disk.
func (n *Node) CountStarts(incarnation uint64) { n.incarnation = max(n.incarnation, incarnation) }

// Address returns the node's address. After Move it applies from the next start.
func (n *Node) Address() string { return n.address }

// Move gives the node, which must be down, another address. The previous owner loses it. To swap two addresses, move
// both nodes before either starts.
func (n *Node) Move(address string) {
	if n.proc != nil {
		panic("sim: " + string(n.id) + " runs; crash it before it moves")
	}
	w := n.world
	if w.byAddr[n.address] == n {
		delete(w.byAddr, n.address)
	}
	n.address = address
	w.byAddr[address] = n
	w.record(n.latest, "", "move", address, nil)
}

// Pause stops the process for d, as SIGSTOP does: its clock keeps running, and the events that fall due meanwhile run
// afterwards, in order.
func (n *Node) Pause(d time.Duration) {
	w := n.world
	n.pausedUntil = max(n.pausedUntil, w.now+d)
	w.record(n.proc, "", "pause", "", nil)
	w.At(d, n.resume)
}

func (n *Node) resume() {
	// A later Pause has extended this one, and has its own call of resume.
	if n.world.now < n.pausedUntil {
		return
	}
	parked := n.parked
	n.parked = nil
	for _, e := range parked {
		if !e.cancelled {
			// Run the parked events first, in their original order.
			n.world.seq++
			e.at = n.world.now
			e.tie = 0
			e.seq = n.world.seq
			heap.Push(&n.world.queue, e)
		}
	}
}

// DelayMessages holds back each message to another node for as long as delay returns for the full name of its type.
// Other messages overtake it. nil ends the fault.
func (n *Node) DelayMessages(delay func(message string) time.Duration) { n.messageDelay = delay }

// HangDisk is Disk.Hang for the data directory.
func (n *Node) HangDisk(d time.Duration) { n.DataDisk().Hang(d) }

// SlowDisk is Disk.Slow for the data directory.
func (n *Node) SlowDisk(delay, d time.Duration) { n.DataDisk().Slow(delay, d) }

// SetDiskBandwidth is Disk.SetBandwidth for the data directory.
func (n *Node) SetDiskBandwidth(bytesPerSecond int64) { n.DataDisk().SetBandwidth(bytesPerSecond) }

// DiskHangs is Disk.Hangs for the data directory.
func (n *Node) DiskHangs() bool { return n.DataDisk().Hangs() }

// SetClockRate lets the node's clock run rate times as fast as the world's. Timers that are already pending keep their
// due time.
func (n *Node) SetClockRate(rate float64) {
	n.clock = n.elapsed()
	n.clockSet = n.world.now
	n.rate = rate
}

// SetWallClock makes the node's wall clock jump to an offset of d. Now and timers are not affected.
func (n *Node) SetWallClock(d time.Duration) {
	n.wrongBy = d
	n.world.record(n.proc, "", "clock set", d.String(), nil)
}

// elapsed returns the time since epoch on the node's clock.
func (n *Node) elapsed() time.Duration {
	return n.clock + time.Duration(float64(n.world.now-n.clockSet)*n.rate)
}

// toWorldTime converts a duration on the node's clock to world time.
func (n *Node) toWorldTime(d time.Duration) time.Duration {
	if n.rate == 1 {
		return d
	}
	return time.Duration(float64(d) / n.rate)
}

// down kills the process and cancels its pending events.
func (n *Node) down(powerLoss bool) {
	w := n.world
	p := n.proc
	kind := "crash"
	if powerLoss {
		kind = "power loss"
	}
	w.record(p, "", kind, "", nil)
	p.dead = true
	n.proc = nil
	n.pausedUntil = 0
	n.parked = nil
	// Other disks keep hanging, so the next process starts with them in that state.
	n.DataDisk().hangsUntil = 0
	for _, d := range n.disks {
		// The next process gets a new file system with what has survived, so the dead one cannot change it.
		d.load(d.FS().Crash(w.random, powerLoss))
	}
	w.nodeLost(n)
}
