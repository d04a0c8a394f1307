package connection

import "runtime"

// yieldBytes is how much a response writes between two calls of yieldCPU.
const yieldBytes = 512 << 10

// yielding has one entry for each download that waits in the run queue.
var yielding = make(chan struct{}, runtime.GOMAXPROCS(0))

// yieldCPU lets other goroutines run first. Go's scheduler has no priorities, so on a busy CPU a heartbeat would wait
// for a time slice of every download. Here, all but a few downloads wait outside the run queue. No slot is held during
// I/O, so a slow client or disk delays no other download.
func yieldCPU() {
	yielding <- struct{}{}
	runtime.Gosched()
	<-yielding
}
