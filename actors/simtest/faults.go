package simtest

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Fault is one kind of injected fault.
type Fault struct {
	Name string
	many bool // needs more than one node
	do   func(s *story)
}

var faults = []Fault{
	{"kill", false, func(s *story) { s.crash(s.anyHost(), false) }},
	{"power loss", false, func(s *story) { s.crash(s.anyHost(), true) }},
	{"kill in the middle of a disk operation", false, func(s *story) { s.crashWithin(false) }},
	{"power loss in the middle of a disk operation", false, func(s *story) { s.crashWithin(true) }},
	{"fsync of the log fails", false, func(s *story) { s.anyHost().dataDir().failSync("log/*") }},
	{"fsync of a volume fails", false, func(s *story) {
		s.drawDisk(s.anyHost().contentDisks()).failSync("volumes/*/*")
	}},
	{"disk full", false, (*story).fillDisk},
	{"actor fails", false, (*story).failActor},
	{"pause", false, func(s *story) { s.anyHost().node.Pause(s.duration(20*time.Millisecond, 4*time.Second)) }},
	{"client cut off", false, (*story).cutClient},
	{"messages lost and reordered", false, (*story).chaos},
	{"master killed", true, func(s *story) { s.crash(s.masterOrAny(), s.world.Rand().IntN(2) == 0) }},
	{"master paused", true, func(s *story) {
		s.masterOrAny().node.Pause(s.duration(200*time.Millisecond, 6*time.Second))
	}},
	{"master cut off", true, func(s *story) { s.cutOff(s.masterOrAny()) }},
	{"node cut off", true, func(s *story) { s.cutOff(s.anyHost()) }},
	{"one direction cut", true, (*story).cutOneWay},
	{"cluster cut in two", true, (*story).cutInTwo},
	{"slow link", true, (*story).slowLink},
	{"clock runs wrong", true, (*story).skewClock},
	{"clock jumps", false, (*story).jumpClock},
	{"all nodes lose power", true, func(s *story) { s.crashAll(true) }},
	{"nodes come back with other addresses", true, (*story).moveSome},
	{"node replaced by an empty one", true, (*story).replace},
	{"empty node added", true, (*story).enlarge},
	{"node drained", true, (*story).drain},
	{"rebalance asked for", true, (*story).rebalance},
	{"bytes of a copy flipped", true, (*story).flip},
	{"log restored from an older state", true, (*story).restoreLog},
	{"node upgraded", false, (*story).upgradeOne},
	{"disk hangs", false, func(s *story) {
		s.anyHost().anyDisk().Hang(s.duration(100*time.Millisecond, 8*time.Second))
	}},
	{"disk is slow", false, func(s *story) {
		s.anyHost().anyDisk().Slow(s.duration(20*time.Millisecond, 400*time.Millisecond),
			s.duration(time.Second, 12*time.Second))
	}},
	{"index stalls", false, func(s *story) {
		s.masterOrAny().node.Stall(messages.CatalogPath, s.duration(time.Second, 14*time.Second))
	}},
}

// FaultNames lists the kinds of faults.
func FaultNames() []string {
	names := make([]string, len(faults))
	for i, f := range faults {
		names[i] = f.Name
	}
	return names
}

// FaultsNamed returns the faults whose name contains one of names, or all faults if names is empty.
func FaultsNamed(names []string, nodes int) ([]Fault, error) {
	var out []Fault
	for _, f := range faults {
		match := len(names) == 0 ||
			slices.ContainsFunc(names, func(n string) bool { return strings.Contains(f.Name, n) })
		if match && (nodes > 1 || !f.many) {
			out = append(out, f)
		}
	}
	if len(out) == 0 {
		return nil, model.Errorf(model.CodeInvalidArgument, "simulate",
			"no fault for %d nodes is named like that; there are: %s", nodes, strings.Join(FaultNames(), ", "))
	}
	return out, nil
}

func (s *story) duration(low, high time.Duration) time.Duration {
	return low + time.Duration(s.world.Rand().Int64N(int64(high-low)))
}

// masterOrAny is the master's host, or any while there is none.
func (s *story) masterOrAny() *host {
	if m := s.master(); m != nil && !m.gone {
		return m
	}
	return s.anyHost()
}

func (s *story) crash(h *host, powerLoss bool) {
	s.powerCut = s.powerCut || powerLoss
	h.node.Crash(powerLoss)
}

// crashWithin makes a node crash in the middle of one of the next 15 mutating operations on one of its disks.
func (s *story) crashWithin(powerLoss bool) {
	s.powerCut = s.powerCut || powerLoss
	s.anyHost().anyDisk().CrashAfter(1+s.world.Rand().IntN(15), powerLoss)
}

func (s *story) crashAll(powerLoss bool) {
	for _, h := range s.currentHosts() {
		s.crash(h, powerLoss)
	}
}

func (d *disk) failSync(match string) {
	if d != nil && d.host.node.Up() {
		d.FS().FailNextSync(match, 1)
	}
}

// fillDisk leaves a few bytes free for a while.
func (s *story) fillDisk() {
	d := s.anyHost().anyDisk()
	if !d.host.node.Up() {
		return
	}
	total, free, err := d.FS().Usage()
	if err != nil {
		return
	}
	d.FS().SetCapacity(total - free + s.world.Rand().Int64N(20_000))
	s.world.At(s.duration(50*time.Millisecond, 2*time.Second), func() { d.FS().SetCapacity(d.roomBytes) })
}

// instance matches the parts of a path that differ between actors of one kind.
var instance = regexp.MustCompile(`[^/]*[0-9][^/]*`)

// failActor crashes a running actor. Each kind of actor is equally likely, however many there are of it.
func (s *story) failActor() {
	h := s.anyHost()
	if s.world.Rand().IntN(2) == 0 {
		h = s.masterOrAny()
	}
	var kinds []string
	paths := make(map[string][]string)
	for _, path := range h.node.Actors() {
		kind := instance.ReplaceAllString(path, "*")
		if paths[kind] = append(paths[kind], path); len(paths[kind]) == 1 {
			kinds = append(kinds, kind)
		}
	}
	if len(kinds) > 0 && h.node.Up() {
		kind := kinds[s.world.Rand().IntN(len(kinds))]
		s.count("crash of " + kind)
		h.node.Fail(paths[kind][s.world.Rand().IntN(len(paths[kind]))])
	}
}

// cutClient drops the replies of one host to one client for a while, so that writes take effect without the client
// knowing. Half of the time, it drops the requests too.
func (s *story) cutClient() {
	c := s.clients[s.world.Rand().IntN(len(s.clients))]
	h := s.anyHost()
	s.world.Cut(h.name, c.ID())
	if s.world.Rand().IntN(2) == 0 {
		s.world.Cut(c.ID(), h.name)
	}
	s.world.At(s.duration(50*time.Millisecond, 6*time.Second), func() { s.world.Heal(h.name, c.ID()) })
}

func (s *story) chaos() {
	// No duplicates: neither HTTP nor the edge duplicates a client's request, and a second Put would be a second write.
	s.setChaos(sim.Chaos{Drop: 0.05, Reorder: 0.1})
	s.world.At(s.duration(100*time.Millisecond, 3*time.Second), func() { s.setChaos(sim.Chaos{}) })
}

// setChaos starts or ends the loss and reordering of messages. It records when that was last in effect, because
// finishBurst expects no order of writes that were sent before then.
func (s *story) setChaos(c sim.Chaos) {
	if s.chaotic {
		s.chaosEnded = s.world.Elapsed()
	}
	s.chaotic = c != (sim.Chaos{})
	s.world.SetChaos(c)
}

// cutFor cuts directions between nodes and heals them later.
func (s *story) cutFor(pairs [][2]*host, d time.Duration) {
	for _, p := range pairs {
		s.world.Cut(p[0].name, p[1].name)
	}
	s.world.At(d, func() {
		for _, p := range pairs {
			s.world.Heal(p[0].name, p[1].name)
		}
	})
}

// partitionSpan draws the duration of a cut. The longest ones outlast the ten missed heartbeats after which the master
// decommissions a worker and moves its copies away.
func (s *story) partitionSpan() time.Duration { return s.duration(100*time.Millisecond, 8*time.Second) }

// cutOff partitions a node from all others; its clients still reach it.
func (s *story) cutOff(h *host) {
	s.partition([]*host{h}, slices.DeleteFunc(s.currentHosts(), func(other *host) bool { return other == h }))
}

// cutOneWay cuts either the outgoing or the incoming direction between a node and some of its peers.
func (s *story) cutOneWay() {
	h := s.masterOrAny()
	// If hears is set, the node still receives from those peers, but cannot send to them.
	hears := s.world.Rand().IntN(2) == 0
	var pairs [][2]*host
	for _, other := range s.currentHosts() {
		switch {
		case other == h || s.world.Rand().IntN(3) == 0:
		case hears:
			pairs = append(pairs, [2]*host{h, other})
		default:
			pairs = append(pairs, [2]*host{other, h})
		}
	}
	s.cutFor(pairs, s.partitionSpan())
}

func (s *story) cutInTwo() {
	living := s.currentHosts()
	s.world.Rand().Shuffle(len(living), func(i, j int) { living[i], living[j] = living[j], living[i] })
	at := 1 + s.world.Rand().IntN(max(1, len(living)-1))
	s.partition(living[:at], living[at:])
}

// partition cuts both directions between two groups of hosts for a while.
func (s *story) partition(these, those []*host) {
	var pairs [][2]*host
	for _, a := range these {
		for _, b := range those {
			pairs = append(pairs, [2]*host{a, b}, [2]*host{b, a})
		}
	}
	s.cutFor(pairs, s.partitionSpan())
}

// slowLink gives one node's links the delay of another continent.
func (s *story) slowLink() {
	h := s.anyHost()
	set := func(span sim.Span) {
		for _, other := range s.currentHosts() {
			if other != h {
				s.world.SetDelay(h.name, other.name, span)
			}
		}
	}
	low := s.duration(5*time.Millisecond, 100*time.Millisecond)
	set(sim.Span{Min: low, Max: 2 * low})
	s.world.At(s.partitionSpan(), func() { set(ordinaryDelay) })
}

func (s *story) skewClock() {
	h := s.anyHost()
	h.node.SetClockRate([...]float64{0.5, 0.9, 1.1, 2}[s.world.Rand().IntN(4)])
	s.world.At(s.partitionSpan(), func() { h.node.SetClockRate(1) })
}

// jumpClock sets a machine's date years, days or seconds ahead or back for a while.
func (s *story) jumpClock() {
	h := s.masterOrAny()
	random := s.world.Rand()
	if random.IntN(2) == 0 {
		h = s.anyHost()
	}
	by := [...]time.Duration{
		20 * 365 * 24 * time.Hour, 400 * 24 * time.Hour, 36 * time.Hour, 90 * time.Second,
	}[random.IntN(4)]
	if random.IntN(3) == 0 {
		by = -by
	}
	h.node.SetWallClock(by)
	s.world.At(s.partitionSpan(), func() { h.node.SetWallClock(0) })
}

// replace destroys a machine and adds an empty one with a new identity. It does so at most once in a run, and only if a
// quorum and a second copy remain. Otherwise it crashes a node. With erasure coding, a second machine may follow.
func (s *story) replace() {
	// fragile means that a flipped byte has used up the last spare fragment of a coded volume.
	if s.lostDisks > 0 || s.fragile || len(s.currentHosts()) < 4 {
		s.crash(s.anyHost(), false)
		return
	}
	victims := slices.DeleteFunc(s.currentHosts(), s.isSoleVoter)
	s.destroy(victims[s.world.Rand().IntN(len(victims))])
	if s.params.Erasure {
		s.world.At(s.duration(0, 4*time.Second>>s.world.Rand().IntN(8)), s.destroyAnother)
	}
}

// destroy takes a host and all its disks out of the run, and soon adds an empty host in its place.
func (s *story) destroy(h *host) {
	s.lostDisks++
	h.gone = true
	h.node.Crash(true)
	s.world.At(s.duration(100*time.Millisecond, 2*time.Second), func() { s.addHost() })
}

// schedule draws the faults of a run and their times.
func (s *story) schedule(random *rand.Rand, horizon time.Duration) {
	allowed := s.params.Faults
	for n := range s.params.FaultCount {
		if len(allowed) == 0 {
			return
		}
		f := allowed[random.IntN(len(allowed))]
		if n == 0 { // the first fault rotates with the seed, so that consecutive seeds cover all kinds
			f = allowed[s.params.Seed%uint64(len(allowed))]
		}
		after := time.Duration(random.Int64N(int64(horizon)))
		s.faultTimes = append(s.faultTimes, s.world.Elapsed()+after)
		s.world.At(after, func() {
			// After a voter's log was rolled back, faults pause until it has recovered (see putLogBack).
			if s.faultsEnded || s.world.Elapsed() < s.noFaultsUntil {
				return
			}
			s.count(f.Name)
			f.do(s)
		})
	}
	slices.Sort(s.faultTimes)
	// Half of the runs with knobs also delay one type of message from one host, for the whole run.
	if s.params.Knobs != nil && s.params.FaultCount > 0 && random.IntN(2) == 0 {
		s.delayOneKind([]*host{s.masterOrAny(), s.anyHost()}[random.IntN(2)], 4*time.Second, horizon)
	}
}

// DescribeFired lists how often each fault fired, in the order of the faults.
func DescribeFired(fired map[string]int) string {
	var b strings.Builder
	for _, f := range faults {
		if n := fired[f.Name]; n > 0 {
			fmt.Fprintf(&b, "%s %d, ", f.Name, n)
		}
	}
	return strings.TrimSuffix(b.String(), ", ")
}
