package sim

import (
	"slices"
	"time"
)

// event is a call of fn at a virtual time. It belongs to proc, or to the world if proc is nil.
type event struct {
	at        time.Duration
	tie       uint64 // seeded: the order among events of the same instant
	seq       uint64
	proc      *process
	fn        func()
	index     int // in the queue, or notQueued
	cancelled bool
}

const notQueued = -1

func (e *event) before(o *event) bool {
	if e.at != o.at {
		return e.at < o.at
	}
	if e.tie != o.tie {
		return e.tie < o.tie
	}
	return e.seq < o.seq
}

// queue is the heap of events, the earliest first. It implements heap.Interface. Each event knows its index, so that a
// stopped timer can be removed immediately.
type queue []*event

func (q queue) Len() int           { return len(q) }
func (q queue) Less(i, j int) bool { return q[i].before(q[j]) }

func (q queue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].index = i
	q[j].index = j
}

func (q *queue) Push(e any) {
	e.(*event).index = len(*q)
	*q = append(*q, e.(*event))
}

func (q *queue) Pop() any {
	last := len(*q) - 1
	e := (*q)[last]
	*q = slices.Delete(*q, last, last+1)
	e.index = notQueued
	return e
}
