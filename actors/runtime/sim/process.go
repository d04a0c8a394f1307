package sim

import (
	"cmp"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/store/vfs"
)

// process is one incarnation of a node: its actor system and what it knows of
// its peers. It implements runtime.Host.
type process struct {
	*runtime.Directory
	tree         runtime.Tree
	tracer       runtime.Tracer
	world        *World
	node         *Node
	incarnation  uint64
	dead         bool
	data         *diskUse                   // the disk of the data directory
	wrapMount    func(*Disk, vfs.FS) vfs.FS // may be nil
	log          *slog.Logger
	system       *actor.ActorSystem
	root         *runtime.Root
	counters     runtime.Counters
	incarnations map[model.NodeID]uint64  // highest incarnation
	watches      map[string][]watch       // by address
	stalledUntil map[string]time.Duration // by path
}

var _ runtime.Host = (*process)(nil)

func newProcess(n *Node) *process {
	p := &process{
		world: n.world, node: n, incarnation: n.incarnation, data: n.DataDisk().use,
		log:          n.world.options.Log.With(slog.String("node", string(n.id))),
		incarnations: make(map[model.NodeID]uint64),
		watches:      make(map[string][]watch),
	}
	p.system = newSystem(n.address, n.incarnation, p.resolve)
	runtime.TakeOver(p.system, &p.counters, nil)
	p.root = runtime.NewRoot(p)
	p.Directory = runtime.NewDirectory(n.identity, p.system)
	return p
}

// Node implements runtime.Runtime.
func (p *process) Node() model.NodeID { return p.node.identity }

// Incarnation implements runtime.Runtime.
func (p *process) Incarnation() uint64 { return p.incarnation }

// Now implements runtime.Runtime by the node's virtual clock.
func (p *process) Now() time.Time { return epoch.Add(p.node.elapsed()) }

// WallClock implements runtime.Runtime.
func (p *process) WallClock() time.Time { return p.Now().Add(p.node.wrongBy) }

// FS implements runtime.Runtime.
func (p *process) FS() vfs.FS { return p.data.faults }

// DiskProgress implements runtime.Runtime.
func (p *process) DiskProgress() vfs.Progress { return p.progressOf(p.data) }

// Log implements runtime.Runtime.
func (p *process) Log() *slog.Logger { return p.log }

// SpawnRoot implements runtime.Runtime.
func (p *process) SpawnRoot(name string, producer runtime.Producer) (*actor.PID, error) {
	return p.root.Spawn(name, producer)
}

// Local implements runtime.Runtime.
func (p *process) Local(path string) *actor.PID { return p.system.NewLocalPID(path) }

// Peer implements runtime.Runtime. Clients always know the current address. Other nodes look it up, and use the node's
// id if they have none.
func (p *process) Peer(node model.NodeID, path string) *actor.PID {
	pid := p.Directory.Peer(node, path)
	if n := p.world.byID[node]; p.node.client && n != nil {
		pid.Address = n.address
	}
	// A simulated node's address is its id unless a test gives it another, so most tests need not call SetPeer.
	pid.Address = cmp.Or(pid.Address, string(node))
	return pid
}

// Address implements runtime.Runtime.
func (p *process) Address() string { return p.system.Address() }

// Resolve implements runtime.Runtime. A simulated name is a list of addresses joined by "+".
func (p *process) Resolve(address string) []string { return strings.Split(address, "+") }

// Halt implements runtime.Runtime: the node crashes, and the caller is aborted.
func (p *process) Halt(reason error) {
	if !p.dead {
		p.log.Error("node halted", slog.Any("error", reason))
		p.node.halted = reason
		p.node.down(false)
	}
	// Only code that runs in an event of this process is aborted. A test that calls Halt continues.
	if p.world.running == p {
		panic(runtime.Unwind{Node: p.node.id})
	}
}

// System implements runtime.Host.
func (p *process) System() *actor.ActorSystem { return p.system }

// Rand implements runtime.Host by the world's seed.
func (p *process) Rand() uint64 { return p.world.random.Uint64() }

// Counters implements runtime.Host.
func (p *process) Counters() *runtime.Counters { return &p.counters }

// unread are the metrics of all simulated nodes. Nothing reads them.
var unread = runtime.NewMeters(nil, new(atomic.Uint64))

// Meters implements runtime.Host.
func (p *process) Meters() *runtime.Meters { return unread }

// Tracer implements runtime.Host.
func (p *process) Tracer() runtime.Tracer { return p.tracer }

// Observe shows t the messages of all actors that a simulated process starts from now on, within their turns. Checkers
// use it to judge an action when it happens. It panics if rt is not simulated.
func Observe(rt runtime.Runtime, t runtime.Tracer) { rt.(*process).tracer = t }

// Tree implements runtime.Runtime.
func (p *process) Tree() *runtime.Tree { return &p.tree }

// Dispatcher implements runtime.Host.
func (p *process) Dispatcher() actor.Dispatcher { return p }

// NewMailbox implements runtime.Host.
func (p *process) NewMailbox() actor.Mailbox { return &mailbox{proc: p} }

// StartTimer implements runtime.Host on the node's clock.
func (p *process) StartTimer(d time.Duration, fire func()) (cancel func()) {
	e := p.push(p.node.toWorldTime(d), fire)
	return func() { p.world.cancel(e) }
}

// Offload implements runtime.Host.
func (p *process) Offload(work func() any, done func(any, *runtime.WorkPanic)) {
	p.offloadTo(p.data, work, done)
}

// Admit implements runtime.Host.
func (p *process) Admit(origin model.NodeID, incarnation uint64) bool {
	if incarnation < p.incarnations[origin] {
		return false
	}
	p.incarnations[origin] = incarnation
	return true
}

// Schedule implements actor.Dispatcher: fn waits for a processor.
func (p *process) Schedule(fn func()) { p.push(p.world.draw(p.world.options.Step), fn) }

// Throughput implements actor.Dispatcher. The mailbox runs one message at a time.
func (p *process) Throughput() int { return 1 }

func (p *process) push(d time.Duration, fn func()) *event {
	return p.world.push(p, d, fn)
}
