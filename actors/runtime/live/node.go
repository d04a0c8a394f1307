package live

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	goruntime "runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/remote"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/spans"
	"tiercel/cluster/model"
	"tiercel/store/vfs"
)

// Node is a running node. It implements runtime.Runtime.
type Node struct {
	*runtime.Directory
	tree         runtime.Tree
	config       Config
	log          *slog.Logger
	system       *actor.ActorSystem
	root         *runtime.Root
	counters     runtime.Counters
	meters       *runtime.Meters
	tracer       runtime.Tracer // nil: off
	term         atomic.Uint64  // in which this node is the master
	edge         *Edge
	offloads     *offloads
	dispatch     dispatcher
	incarnations sync.Map // model.NodeID to *atomic.Uint64: the highest incarnation

	remote     *remote.Remote // nil: no network
	started    chan struct{}  // closed once remote is set
	links      sync.Map       // address to *link
	queueLimit int64          // bytes that may wait for one peer
	names      sync.Map       // host:port to *dnsName
	lookupHost func(ctx context.Context, host string) ([]string, error)
	watches    watches
	bulks      bulks
	unverified unverified
	mismatches formatMismatches
	excluded   sync.Map    // its keys are the model.NodeID of removed nodes
	excludes   atomic.Bool // excluded is not empty
	silent     atomic.Bool // the node has halted or is closing its network, and sends nothing any more
	halted     atomic.Bool
	closing    atomic.Bool // the edge refuses new requests
	haltOnce   sync.Once
	stopOnce   sync.Once
	stopErr    error
}

var _ runtime.Host = (*Node)(nil)

// New starts a node without actors. Errors: invalid_argument for a config that
// cannot work, unavailable when the RPC address cannot be bound.
func New(config Config) (*Node, error) {
	if err := config.check(); err != nil {
		return nil, err
	}
	n := &Node{
		config:     config,
		log:        config.Log.With(slog.String("node", string(config.Node))),
		offloads:   newOffloads(),
		started:    make(chan struct{}),
		queueLimit: maxQueuedBytes,
		lookupHost: net.DefaultResolver.LookupHost,
	}
	n.meters = runtime.NewMeters(config.Metrics, &n.term)
	n.meters.Waits = config.Waits
	if config.Tracer != nil {
		n.tracer = spans.New(config.Tracer)
	}
	n.system = actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger {
		return slog.New(runtime.Demoted(n.log.Handler()))
	}))
	n.system.ID = string(config.Node)
	// This stays the address of a node without a network. Otherwise startMember replaces it.
	n.system.ProcessRegistry.Address = string(config.Node)
	// Generated names must differ from those of earlier incarnations.
	n.system.ProcessRegistry.SequenceID = config.Incarnation << 32
	n.edge = newEdge(n)
	// This replaces protoactor's handling of dead letters. It has nothing to do with the takeover of a cluster.
	runtime.TakeOver(n.system, &n.counters, n.edge.onDeadLetter)
	n.root = runtime.NewRoot(n)
	n.Directory = runtime.NewDirectory(config.Node, n.system)
	// This resolver comes first and handles every address, so remote's own resolver is never used.
	n.system.ProcessRegistry.RegisterAddressResolver(n.resolve)
	if config.RPC != "" {
		if err := n.startMember(); err != nil {
			n.system.Shutdown()
			return nil, err
		}
	}
	// Register only now, because the edge's PID includes the address.
	if err := n.edge.register(); err != nil {
		return nil, err
	}
	return n, nil
}

// Node implements runtime.Runtime.
func (n *Node) Node() model.NodeID { return n.config.Node }

// Incarnation implements runtime.Runtime.
func (n *Node) Incarnation() uint64 { return n.config.Incarnation }

// Now implements runtime.Runtime. The result includes Go's monotonic clock.
func (n *Node) Now() time.Time { return time.Now() }

// WallClock implements runtime.Runtime.
func (n *Node) WallClock() time.Time { return time.Now().Round(0) }

// FS implements runtime.Runtime.
func (n *Node) FS() vfs.FS { return n.config.FS }

// DiskProgress implements runtime.Runtime. Only a real disk reports progress.
func (n *Node) DiskProgress() vfs.Progress {
	if disk, ok := n.config.FS.(*vfs.DirFS); ok {
		return disk.Progress()
	}
	return vfs.Progress{}
}

// Log implements runtime.Runtime.
func (n *Node) Log() *slog.Logger { return n.log }

// SpawnRoot implements runtime.Runtime.
func (n *Node) SpawnRoot(name string, p runtime.Producer) (*actor.PID, error) {
	return n.root.Spawn(name, p)
}

// Local implements runtime.Runtime.
func (n *Node) Local(path string) *actor.PID { return n.system.NewLocalPID(path) }

// Address is the host:port at which peers reach this node, or its id when it
// has no network.
func (n *Node) Address() string { return n.system.Address() }

// Halt implements runtime.Runtime: nothing more is sent, the reason is logged, and the process exits. It never returns:
// if OnHalt returns, the calling goroutine exits.
func (n *Node) Halt(reason error) {
	n.haltOnce.Do(func() {
		n.halted.Store(true)
		n.silent.Store(true)
		n.closing.Store(true)
		n.log.Error("node halted", slog.Any("error", reason))
		if n.config.OnHalt == nil {
			os.Exit(1)
		}
		n.config.OnHalt(reason)
	})
	goruntime.Goexit()
}

// Edge returns the interface through which code outside actors sends them requests.
func (n *Node) Edge() *Edge { return n.edge }

// System implements runtime.Host.
func (n *Node) System() *actor.ActorSystem { return n.system }

// Rand implements runtime.Host.
func (n *Node) Rand() uint64 { return rand.Uint64() }

// Knob implements runtime.Host.
func (n *Node) Knob(_ string, usual, _ int64) int64 { return usual }

// Counters implements runtime.Host.
func (n *Node) Counters() *runtime.Counters { return &n.counters }

// Meters implements runtime.Host.
func (n *Node) Meters() *runtime.Meters { return n.meters }

// Tracer implements runtime.Host.
func (n *Node) Tracer() runtime.Tracer { return n.tracer }

// MasterTerm returns the term in which this node is the master, or 0.
func (n *Node) MasterTerm() uint64 { return n.term.Load() }

// Tree implements runtime.Runtime.
func (n *Node) Tree() *runtime.Tree { return &n.tree }

// Dispatcher implements runtime.Host.
func (n *Node) Dispatcher() actor.Dispatcher { return &n.dispatch }

// NewMailbox implements runtime.Host.
func (*Node) NewMailbox() actor.Mailbox { return newMailbox() }

// StartTimer implements runtime.Host.
func (n *Node) StartTimer(d time.Duration, fire func()) (cancel func()) {
	// coalesce delays some timers by a few milliseconds, so that they fire together and wake an idle process once.
	t := time.AfterFunc(coalesce(time.Since(processStart), d), fire)
	return func() { t.Stop() }
}

// Admit implements runtime.Host.
func (n *Node) Admit(origin model.NodeID, incarnation uint64) bool {
	// Admit sees almost every message from another node, so it also ends the back-off towards the sender.
	if address := n.AddressOf(origin); address != "" {
		n.isBack(address)
	}
	v, ok := n.incarnations.Load(origin)
	if !ok {
		v, _ = n.incarnations.LoadOrStore(origin, new(atomic.Uint64))
	}
	highest := v.(*atomic.Uint64)
	for {
		known := highest.Load()
		if incarnation <= known {
			return incarnation == known
		}
		if highest.CompareAndSwap(known, incarnation) {
			return true
		}
	}
}
