package sim

import (
	"container/heap"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/store/vfs"
)

// epoch is the wall clock of every node at the beginning of a world.
var epoch = time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)

// World is one simulated cluster. It is not safe for concurrent use: one
// goroutine makes it and steps it.
type World struct {
	options Options
	seed    uint64
	knobs   map[string]knob
	random  *rand.Rand
	queue   queue
	now     time.Duration
	seq     uint64
	events  int
	running *process // whose event is being executed
	nodes   []*Node  // in the order they were added
	byID    map[model.NodeID]*Node
	byAddr  map[string]*Node // current owner of each address
	links   map[route]*link
	chaos   Chaos
	hash    *xxhash.Digest
	trace   io.Writer
	taps    []func(from, to model.NodeID, message string, bytes int)
	scratch []byte
}

// NewWorld makes an empty world in which all randomness comes from seed.
func NewWorld(seed uint64, options Options) *World {
	options.fill()
	return &World{
		options: options,
		seed:    seed,
		knobs:   make(map[string]knob),
		random:  rand.New(rand.NewPCG(seed, 0x73696d)),
		byID:    make(map[model.NodeID]*Node),
		byAddr:  make(map[string]*Node),
		links:   make(map[route]*link),
		hash:    xxhash.New(),
	}
}

// Tap adds a function that observes each message between nodes: sender, receiver, full type name and size on the wire.
// The function must not change the world.
func (w *World) Tap(see func(from, to model.NodeID, message string, bytes int)) {
	w.taps = append(w.taps, see)
}

// AddNode adds a node and boots it: boot spawns its top-level actors, now and
// at every Restart, on the world's goroutine. An error of boot crashes the node,
// see Node.Halted. A name that is taken panics.
func (w *World) AddNode(id model.NodeID, fs *vfs.MemFS, incarnation uint64, boot func(rt runtime.Runtime) error) *Node {
	return w.addNode(fs, &Node{id: id, identity: id, incarnation: incarnation, boot: boot})
}

func (w *World) addNode(fs *vfs.MemFS, n *Node) *Node {
	if w.byID[n.id] != nil {
		panic("sim: the node " + string(n.id) + " already exists")
	}
	n.world = w
	n.rate = 1
	n.mounts = make(map[string]*mountPoint)
	n.NewDisk(fs)
	w.nodes = append(w.nodes, n)
	w.byID[n.id] = n
	if n.address == "" {
		n.address = string(n.id)
	}
	w.byAddr[n.address] = n
	n.start()
	return n
}

// AddCopy adds a node with its own address that claims another node's identity, as if it was started on a copy of that
// node's disk. Messages addressed to that identity still go to the original.
func (w *World) AddCopy(
	address, of model.NodeID, fs *vfs.MemFS, incarnation uint64, boot func(rt runtime.Runtime) error,
) *Node {
	return w.addNode(fs, &Node{id: address, identity: of, incarnation: incarnation, boot: boot})
}

// AddNodeAt is AddNode for a node whose address is not its id.
func (w *World) AddNodeAt(
	address string, id model.NodeID, fs *vfs.MemFS, incarnation uint64, boot func(rt runtime.Runtime) error,
) *Node {
	return w.addNode(fs, &Node{id: id, identity: id, address: address, incarnation: incarnation, boot: boot})
}

// Client adds a node with an empty disk and no actors. A test spawns its own actors on that node's Runtime. It always
// knows the address of every node.
func (w *World) Client(name string) *Node {
	id := model.NodeID(name)
	return w.addNode(vfs.NewMemFS(w.random.Uint64()), &Node{
		id: id, identity: id, client: true, incarnation: 1,
		boot: func(runtime.Runtime) error { return nil },
	})
}

// at returns the node that has an address now, or nil. An address may be a name for a node, see NameOf.
func (w *World) at(address string) *Node {
	if id, isName := strings.CutPrefix(address, namePrefix); isName {
		return w.byID[model.NodeID(id)]
	}
	return w.byAddr[address]
}

const namePrefix = "name:"

// NameOf is an address of a node that stays right when the node moves, as a DNS name does.
func NameOf(id model.NodeID) string { return namePrefix + string(id) }

// Node returns the node of that name, or nil.
func (w *World) Node(id model.NodeID) *Node { return w.byID[id] }

// Nodes lists all nodes in the order they were added.
func (w *World) Nodes() []*Node { return append([]*Node(nil), w.nodes...) }

// Rand is the world's source of randomness, for the test's own decisions.
func (w *World) Rand() *rand.Rand { return w.random }

// Now is the world's time; node clocks agree with it unless their rate was set.
func (w *World) Now() time.Time { return epoch.Add(w.now) }

// Elapsed is how much virtual time has passed.
func (w *World) Elapsed() time.Duration { return w.now }

// Events returns the number of events executed so far.
func (w *World) Events() int { return w.events }

// UntilNext returns the virtual time until the next event is due, or false if there is none. It lets a caller keep the
// world in step with another clock.
func (w *World) UntilNext() (time.Duration, bool) {
	if len(w.queue) == 0 {
		return 0, false
	}
	return w.queue[0].at - w.now, true
}

// At calls fn after d, between two events of the nodes. Calls for the same instant run in the order they were
// scheduled.
func (w *World) At(d time.Duration, fn func()) { w.push(nil, d, fn) }

// Step executes the next event. It returns false if there is none.
func (w *World) Step() bool { return w.step(math.MaxInt64) }

// step executes the next event that is due by end. It drops events of dead processes and parks events of paused ones.
func (w *World) step(end time.Duration) bool {
	for {
		if len(w.queue) == 0 || w.queue[0].at > end {
			return false
		}
		e := heap.Pop(&w.queue).(*event)
		if e.proc != nil && e.proc.dead {
			continue
		}
		w.now = e.at
		if e.proc != nil && e.proc.node.pausedUntil > w.now {
			e.proc.node.parked = append(e.proc.node.parked, e)
			continue
		}
		w.events++
		w.execute(e)
		return true
	}
}

// Run executes everything due within d and moves the time there.
func (w *World) Run(d time.Duration) {
	w.RunUntil(func() bool { return false }, d)
}

// RunUntil steps until cond holds, or until limit has passed or nothing is left
// to happen; it reports whether cond holds.
func (w *World) RunUntil(cond func() bool, limit time.Duration) bool {
	end := w.now + limit
	for !cond() {
		if !w.step(end) {
			w.now = end
			return false
		}
	}
	return true
}

// execute runs an event, and recovers the panic with which Halt aborts its caller.
func (w *World) execute(e *event) {
	w.running = e.proc
	defer func() {
		w.running = nil
		if r := recover(); r != nil {
			if _, ok := r.(runtime.Unwind); !ok {
				panic(r)
			}
		}
	}()
	e.fn()
}

func (w *World) push(p *process, d time.Duration, fn func()) *event {
	w.seq++
	e := &event{at: w.now + max(0, d), seq: w.seq, proc: p, fn: fn}
	// The events of processes at one instant run in random order. Those of the world have no tie, and so run first, in
	// the order in which they were scheduled.
	if p != nil {
		e.tie = w.random.Uint64()
	}
	heap.Push(&w.queue, e)
	return e
}

func (w *World) cancel(e *event) {
	// An event of a paused node is parked outside the queue, and resume checks this flag.
	e.cancelled = true
	if e.index != notQueued {
		heap.Remove(&w.queue, e.index)
	}
}

func (w *World) draw(s Span) time.Duration {
	return s.Min + time.Duration(w.random.Int64N(int64(s.Max-s.Min)+1))
}
