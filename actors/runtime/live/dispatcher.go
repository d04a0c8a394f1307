package live

import "sync"

const (
	// maxIdleGoroutines is how many goroutines a dispatcher keeps for later.
	maxIdleGoroutines = 32
	// messagesPerTurn is how many messages an actor handles before other goroutines run; protoactor's default.
	messagesPerTurn = 300
)

// dispatcher runs mailboxes and offloaded work, each immediately and on a separate goroutine. Unlike protoactor's it
// reuses goroutines: a new one grows its stack several times before it has handled one message.
type dispatcher struct {
	mu      sync.Mutex
	idle    []chan func() // of waiting goroutines, the last used one at the end
	stopped bool
}

// Throughput implements actor.Dispatcher.
func (d *dispatcher) Throughput() int { return messagesPerTurn }

// Schedule implements actor.Dispatcher. It never blocks.
func (d *dispatcher) Schedule(work func()) {
	d.mu.Lock()
	last := len(d.idle) - 1
	if last < 0 {
		d.mu.Unlock()
		go d.run(work)
		return
	}
	next := d.idle[last]
	d.idle = d.idle[:last]
	d.mu.Unlock()
	next <- work
}

func (d *dispatcher) run(work func()) {
	next := make(chan func(), 1)
	for ; work != nil; work = <-next {
		work()
		if !d.keep(next) {
			return
		}
	}
}

// keep reports whether a goroutine should wait for more work.
func (d *dispatcher) keep(next chan func()) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopped || len(d.idle) == maxIdleGoroutines {
		return false
	}
	d.idle = append(d.idle, next)
	return true
}

// stop ends the waiting goroutines. Later work still runs.
func (d *dispatcher) stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, next := range d.idle {
		close(next)
	}
	d.idle = nil
	d.stopped = true
}
