package master

import (
	"runtime"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// mode selects what the meter measures.
type mode uint8

const (
	nothing mode = iota
	processor
	allocations // only for heartbeats, because reading them stops the world
)

// turns sums one actor's turns for one message type.
type turns struct {
	Count              int
	Processor, Longest time.Duration
	Allocs, Bytes      uint64
}

type turnKey struct{ actor, message string }

// meter adds up the turns of one node's actors, or of all nodes if node is empty.
type meter struct {
	node     model.NodeID
	mode     mode
	overhead time.Duration // of reading the clock
	longest  time.Duration // of all turns
	all      map[turnKey]*turns
}

// newMeter measures how long a reading of the clock takes. That time is subtracted from each turn in the sums.
func newMeter() *meter {
	m := &meter{all: make(map[turnKey]*turns)}
	const looks = 100_000
	first := threadTime()
	for range looks {
		threadTime()
	}
	m.overhead = (threadTime() - first) / looks
	return m
}

// begin resets the meter and sets its mode.
func (m *meter) begin(what mode) {
	m.mode = what
	m.longest = 0
	m.all = make(map[turnKey]*turns)
}

// around is sim.Options.Around: the simulator calls it for each turn of an actor, and it must call turn once.
func (m *meter) around(node model.NodeID, actor, message string, turn func()) {
	if m.mode == nothing || (m.node != "" && node != m.node) {
		turn()
		return
	}
	heartbeat := message == heartbeatName
	if m.mode == allocations {
		if !heartbeat {
			turn()
			return
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		turn()
		runtime.ReadMemStats(&after)
		t := m.of(actor, message)
		t.Count++
		t.Allocs += after.Mallocs - before.Mallocs
		t.Bytes += after.TotalAlloc - before.TotalAlloc
		return
	}
	before := threadTime()
	turn()
	took := threadTime() - before
	t := m.of(actor, message)
	t.Count++
	m.longest = max(m.longest, took)
	t.Longest = max(t.Longest, took)
	t.Processor += max(0, took-m.overhead)
}

func (m *meter) of(actor, message string) *turns {
	k := turnKey{actor, message}
	t := m.all[k]
	if t == nil {
		t = &turns{}
		m.all[k] = t
	}
	return t
}

// actor is the processor time of all turns of one actor.
func (m *meter) actor(path string) (sum time.Duration) {
	for k, t := range m.all {
		if k.actor == path {
			sum += t.Processor
		}
	}
	return sum
}

// longestRound returns an upper bound for the processor time of one planning round: the coordinator gets the catalog's
// rows, placement scores the disks, and the coordinator uses the scores. It adds the longest turn of each stage.
func (m *meter) longestRound() time.Duration {
	return m.of(messages.CoordinatorPath, nameOf(&messages.LookupReply{})).Longest +
		m.of(messages.PlacementPath, nameOf(&messages.ScoreDisks{})).Longest +
		m.of(messages.CoordinatorPath, nameOf(&messages.ScoreDisksReply{})).Longest
}

// totalTime returns the processor time of all actors.
func (m *meter) totalTime() (sum time.Duration) {
	for _, t := range m.all {
		sum += t.Processor
	}
	return sum
}

// each divides sum by count.
func each(sum time.Duration, count int) time.Duration { return sum / time.Duration(max(1, count)) }
