package simtest

import (
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"regexp"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// Params of one run. The zero Faults is a run without any.
type Params struct {
	Seed       uint64
	Nodes      int           // 0: one
	Alike      bool          // all workers have SSDs, and no racks or datacenters
	Still      bool          // nothing is rebalanced or compacted by itself
	License    license.Level // of the new cluster; empty: enterprise
	NoFailover bool          // one voter and a standby, whatever the number of nodes
	History    bool          // nodes keep a history, and each counts one request for each report
	NoArchive  bool          // turns the catalog archive off
	Erasure    bool          // small records can be coded, and Run sets and changes rules with schemes
	Disks      int           // equal disks of each host, apart from its data directory
	Hardware   bool          // the seed draws the disks of each host, at least Disks, and adds disks and hosts later
	Heartbeat  time.Duration // of the workers of a cluster; 0: heartbeatInterval
	// Knobs matches the names of the limits that the seed may vary (runtime.Knob). nil: none.
	Knobs *regexp.Regexp
	// observe, if not nil, attaches further checkers to a starting process, and returns the disk that it must use.
	observe func(*host, runtime.Runtime) vfs.FS
	// afterFaults and atEnd, if not nil, are further checks: before the copies are checked, and after all else.
	afterFaults, atEnd func(*story)
	// StoredIndex gives every second node, from the first on, an index on Pebble.
	StoredIndex bool
	// ArchiveEvery is the pause between two pieces of the journal; 0: a short one.
	ArchiveEvery time.Duration
	// UsualCheckpoints makes them as rare as in production. Frequent ones keep unbalancing the small disks of a seed.
	UsualCheckpoints bool
	// LargeCatalog gives larger disks, the real distance between snapshots, and rareCheckpointAfter journal segments.
	LargeCatalog bool
	Clients      int
	Operations   int // of each client
	KeptFiles    int // written at the start and never changed; such a run has no quotas, and destroys no host by itself
	Horizon      time.Duration
	Faults       []Fault
	FaultCount   int
	Log          *slog.Logger
	Trace        io.Writer // every event, for a replay; nil: none
	Upgrade      bool      // the nodes begin with priorVersion, and are upgraded one by one
}

// Outcome of one run.
type Outcome struct {
	Hash       uint64
	Events     int
	Elapsed    time.Duration // virtual
	History    []operation
	Fired      map[string]int
	Violations []string
	Knobs      []string // "name=value" of those that were varied
}

// story is one run: nodes, their clients and what they saw.
type story struct {
	params  Params
	world   *sim.World
	hosts   []*host
	clients []*sim.Node
	random  *rand.Rand // for the disks' identities

	prefix string                             // of the names of its nodes, if the world has another cluster
	booted func(*host, runtime.Runtime) error // starts a node's non-actor components; may be nil

	values        values
	history       []operation
	fired         map[string]int
	bad           []string
	seen          map[string][]string // violations reported already, by format
	working       int
	faultTimes    []time.Duration         // of the scheduled faults, ascending
	faultsEnded   bool                    // no more faults
	noFaultsUntil time.Duration           // no faults until then: a voter has lost log entries
	powerCut      bool                    // unsynced data may be gone: tier 3 may have lost some
	ranOlder      bool                    // a node has run the program of priorVersion
	lostDisks     int                     // that were destroyed, and with them any single copies
	limited       bool                    // the cluster has a background limit
	added         int                     // machines, not counting replacements
	places        int                     // addresses given to hosts so far
	drained       []string                // nodes
	corruptedOn   map[uint64]string       // disk with the corrupted copy, by volume
	unprotected   map[uint64]bool         // volumes whose only promised copy a disk fault has destroyed
	scrubbed      bool                    // the final scrub has run
	fragile       bool                    // a coded volume with a corrupted member cannot lose another one
	schemes       map[string]model.Scheme // that clients ask for, by directory
	operator      runtime.Runtime
	batches       bool // clients send some of their puts together
	// pipelined: clients send some of their writes to one path without waiting for answers.
	pipelined  bool
	repeating  bool          // see repeatOrder
	chaotic    bool          // messages are lost and reordered
	chaosEnded time.Duration // when chaos last ended
	quotas     bool          // an operator limits the clients' tenant
	watch      watched

	// forcedOut has the nodes whose last copies an operator has given up.
	forcedOut []model.NodeID
}

// Run plays one seed to its end and checks it.
func Run(p Params) Outcome {
	defer sim.DeterministicRand(p.Seed)()
	p.Nodes = max(1, p.Nodes)
	s := newStory(p)
	defer s.closeIndexes()
	for range p.Nodes {
		s.addHost()
	}
	if p.Nodes > 1 && !s.world.RunUntil(func() bool { return s.formed(p.Nodes) }, 2*time.Minute) {
		s.violate("the cluster did not form: %s", s.state())
	}
	s.keepWatch()
	s.working = p.Clients
	for i := range p.Clients {
		s.addClient(i)
	}
	s.schedule(rand.New(rand.NewPCG(p.Seed, 0x6661756c)), p.Horizon)
	if p.KeptFiles == 0 {
		s.scheduleQuotas(p.Horizon)
	}
	s.scheduleKeptFiles()
	s.scheduleSchemes(p.Horizon)
	s.scheduleGrowth(p.Horizon)
	s.world.Run(p.Horizon)
	s.converge()
	return Outcome{
		Hash: s.world.TraceHash(), Events: s.world.Events(), Elapsed: s.world.Elapsed(),
		History: s.history, Fired: s.fired, Violations: s.bad, Knobs: s.world.VariedKnobs(),
	}
}

// newStory makes an empty world.
func newStory(p Params) *story {
	s := &story{
		params: p, fired: make(map[string]int), values: values{}, schemes: make(map[string]model.Scheme),
		seen: make(map[string][]string), corruptedOn: make(map[uint64]string), unprotected: make(map[uint64]bool),
		random: rand.New(rand.NewPCG(p.Seed, 0x6e6f6465)), watch: newWatched(),
	}
	var log slog.Handler = slog.DiscardHandler
	if p.Log != nil {
		log = p.Log.Handler()
	}
	s.world = sim.NewWorld(p.Seed, sim.Options{
		Log: slog.New(panics{log, s}), Knobs: p.Knobs, ShareLocal: p.Knobs != nil && sharesMessages(p.Seed),
	})
	// Buffers are overwritten when they are released, so that a use after the release shows as wrong content.
	runtime.OverwriteReleased()
	// These features follow from the seed's remainders, so that any six consecutive seeds have batches and bursts, each
	// with and without the limit.
	s.limited = p.Seed%2 == 0
	s.batches = p.Seed%3 == 0
	s.pipelined = p.Seed%3 != 0
	s.watchBandwidth()
	if p.Trace != nil {
		s.world.TraceTo(p.Trace)
	}
	return s
}

// sharesMessages reports whether the actors of a node share their messages, as in production. Otherwise they get
// copies, which finds messages that cannot be encoded, and puts their bytes into the trace. Of the seeds 2n-1 and 2n,
// exactly one shares. A hash picks which, so that sharing is not tied to story.limited, which follows the seed's
// parity.
func sharesMessages(seed uint64) bool {
	return rand.NewPCG((seed+1)/2, 0x73686172).Uint64()%2 == seed%2
}

func (s *story) addClient(i int) {
	s.clients = append(s.clients, s.spawn(fmt.Sprintf("client-%d", i), "client", func() runtime.Actor {
		return &client{
			story: s, number: i, random: rand.New(rand.NewPCG(s.params.Seed, uint64(i)+1)), at: i % len(s.hosts),
			left: s.params.Operations, seen: make(map[string]uint64), shown: make(map[string]uint64),
		}
	}))
}

// spawn runs an actor on a new machine outside of the cluster.
func (s *story) spawn(machine, name string, p runtime.Producer) *sim.Node {
	n := s.world.Client(machine)
	if _, err := n.Runtime().SpawnRoot(name, p); err != nil {
		s.violate("the %s did not start: %v", name, err)
	}
	return n
}

// keptPath returns the path of a kept file. They take turns in the three tiers.
func keptPath(i int) string { return fmt.Sprint(dirOf(pathOf(i%3, 0)), "kept-", i) }

// scheduleKeptFiles gives the disks lasting content. Clients overwrite theirs, which would hide a loss.
func (s *story) scheduleKeptFiles() {
	for i := range s.params.KeptFiles {
		s.world.At(s.duration(time.Millisecond, time.Second), func() { s.sendFile(keptPath(i), 4000) })
	}
}

// sendFile stores a file, and waits for no answer.
func (s *story) sendFile(file string, size int) {
	content := blob(file, size)
	s.values.add(file, content)
	s.sendRequest(&messages.Put{Header: s.header(), Body: content, File: &messages.FileAttributes{
		Tenant: clientTenant, Path: file, SizeBytes: uint64(len(content)), Crc32C: crcOf(content),
		Erasure: s.erasureOf(file),
	}})
}

func (s *story) clientDone() { s.working-- }

func (s *story) record(o operation) { s.history = append(s.history, o) }

func (s *story) count(what string) { s.fired[what]++ }

// violate notes a violation, each text once. It keeps three of each kind, so that one checker does not hide another.
func (s *story) violate(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if len(s.seen[format]) >= 3 || slices.Contains(s.seen[format], text) {
		return
	}
	s.seen[format] = append(s.seen[format], text)
	s.bad = append(s.bad, fmt.Sprintf("at %v: ", s.world.Elapsed())+text)
}

// converge ends the faults and checks what must hold then (invariants 1, 11, 12): every node serves again, every client
// gets an answer, and after one more power loss of all nodes everything acknowledged is there.
func (s *story) converge() {
	s.faultsEnded = true
	s.heal()
	s.restartStranded()
	if !s.world.RunUntil(func() bool { return s.working == 0 && s.serving() && !s.hanging() }, 5*time.Minute) {
		s.violate("no progress: %d clients still wait; %s", s.working, s.state())
		return
	}
	if !s.checkAgreement() {
		return
	}
	s.checkLicense()
	s.checkReserved()
	if check := s.params.afterFaults; check != nil {
		check(s)
	}
	// The order matters: the scrub finds flipped bytes, and conversion moves records. Only then can the copies settle.
	s.scrubAll()
	s.checkConverted()
	s.checkCopies()
	s.checkState()
	for _, h := range s.currentHosts() {
		// The restart also completes an upgrade, so that checkVersion can finalize it.
		h.older = false
		h.node.Crash(true)
	}
	s.powerCut = true
	if !s.world.RunUntil(s.serving, 5*time.Minute) {
		s.violate("not serving after the last restart; %s", s.state())
		return
	}
	if !s.checkAgreement() {
		return
	}
	s.checkVersion()
	s.checkCopies()
	s.checkState()
	s.countDropped()
	s.readAll()
	s.bad = append(s.bad, checkLinear(s.history)...)
	if check := s.params.atEnd; check != nil {
		check(s)
	}
}

// hanging reports whether any disk still hangs. A hang ends by itself.
func (s *story) hanging() bool {
	return slices.ContainsFunc(s.currentDisks(), (*disk).Hangs)
}

// heal ends every lasting fault.
func (s *story) heal() {
	s.setChaos(sim.Chaos{})
	s.world.HealAll()
	for _, h := range s.currentHosts() {
		h.node.DelayMessages(nil)
		h.node.SetClockRate(1)
		h.node.SetWallClock(0)
		for _, d := range h.allDisks() {
			// A count of 0 cancels a crash or a failing sync that has not struck yet.
			d.FS().CrashAfter(0, nil)
			d.FS().FailNextSync("", 0)
			d.FS().SetCapacity(d.roomBytes)
		}
		for _, other := range s.currentHosts() {
			if h != other {
				s.world.SetDelay(h.name, other.name, ordinaryDelay)
			}
		}
	}
}

// readAll lets a fresh client read every path once.
func (s *story) readAll() {
	s.working = 1
	s.spawn("reader", "reader", func() runtime.Actor {
		return &reader{client: client{
			story: s, number: s.params.Clients, seen: make(map[string]uint64), shown: make(map[string]uint64),
			random: rand.New(rand.NewPCG(s.params.Seed, 0x72656164)),
		}}
	})
	if !s.world.RunUntil(func() bool { return s.working == 0 }, time.Minute) {
		s.violate("the last reads were not answered")
	}
}

// reader is a client that reads every path in turn.
type reader struct {
	client
	next int
}

// Receive starts the next read, and leaves all other messages to the client.
func (r *reader) Receive(ctx *runtime.Context, msg any) {
	if _, due := msg.(nextDue); !due {
		r.client.Receive(ctx, msg)
		return
	}
	if r.next == 2*len(groups) {
		r.story.clientDone()
		return
	}
	r.now = &step{op: operation{
		client: r.number, in: input{kind: opGet, group: r.next / 2, path: r.next % 2},
		call: int64(r.story.world.Elapsed()),
	}}
	r.next++
	r.send(ctx)
}

// gatewayPath is the actor to which clients send requests.
const gatewayPath = messages.GatewayPath
