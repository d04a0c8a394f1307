package simtest

import "slices"

// orderSearch looks for an order of one group's operations that explains every answer. It has no time limit: its
// verdict depends on the history alone.
//
// A write without an answer may take effect at any time after its call, or never. Trying every subset of such writes
// takes exponential time. Three facts keep the search small without losing an order:
//
//   - Versions are log indexes, so the acknowledged writes have one order.
//   - If two paths reach the same state, and one uses a subset of the other's unanswered writes, it is at least as
//     good.
//   - Unanswered writes that differ only in values that nobody read are interchangeable: the oldest is used first.
type orderSearch struct {
	ops     []operation
	needs   []opSet           // by operation: the operations that come before it
	uses    []opSet           // by operation: itself, and unanswered writes that cannot take effect after it
	answers opSet             // the operations that were answered
	reached map[point][]opSet // for each state, with only the answered operations in done: the ways that led there
}

// point is the state of the registers after some operations.
type point struct {
	state pair
	done  opSet
}

// newOrderSearch takes operations in the order of their calls.
func newOrderSearch(history []operation) *orderSearch {
	ops := slices.Clone(history)
	for i, o := range ops {
		// Giving all unread values one name makes the inputs of such writes equal, and so interchangeable below.
		if o.out.unknown && !slices.ContainsFunc(ops, func(r operation) bool { return r.out.value == o.in.value }) {
			ops[i].in.value = "never read"
		}
	}
	s := &orderSearch{ops: ops, reached: make(map[point][]opSet)}
	s.answers = opsWhere(ops, func(_ int, o operation) bool { return !o.out.unknown })
	for i, o := range ops {
		s.needs = append(s.needs, opsWhere(ops, func(j int, p operation) bool {
			// An unanswered write may never take effect, so nothing has to wait for it, except an interchangeable write
			// that was called later.
			if p.out.unknown {
				return j < i && o.out.unknown && p.in == o.in
			}
			return p.ret < o.call || sentBefore(p, o) || olderVersion(p, o)
		}))
		// Once a write of a burst has taken effect, the earlier writes of that burst no longer can.
		s.uses = append(s.uses, opsWhere(ops, func(j int, p operation) bool { return j == i || sentBefore(p, o) }))
	}
	return s
}

// sentBefore reports whether a and b are of one burst, and a was sent first. Two bursts may use different gateways.
// Operations outside a burst all have place 0, so it is false for them.
func sentBefore(a, b operation) bool {
	x := a.in.burst
	y := b.in.burst
	return x.client == y.client && x.number == y.number && x.place < y.place
}

// olderVersion reports whether a and b are acknowledged writes, and a has the lower version.
func olderVersion(a, b operation) bool {
	return a.in.kind != opGet && b.in.kind != opGet && a.out.version != 0 && a.out.version < b.out.version
}

// run reports whether there is an order. Each round first applies answered operations as far as they go, and then lets
// one more unanswered write take effect. Orders with fewer such writes are thus found first, which lets next discard
// the others.
func (s *orderSearch) run() bool {
	round := []point{{done: opsWhere(s.ops, func(int, operation) bool { return false })}}
	for len(round) > 0 {
		for i := 0; i < len(round); i++ {
			if s.answers.within(round[i].done) {
				return true
			}
			round = append(round, s.next(round[i], true)...)
		}
		var later []point
		for _, p := range round {
			later = append(later, s.next(p, false)...)
		}
		round = later
	}
	return false
}

// next returns the new points to which one answered, or one unanswered, operation leads.
func (s *orderSearch) next(from point, answered bool) (points []point) {
	for i := range s.ops {
		if s.answers.has(i) != answered || from.done.has(i) || !s.needs[i].within(from.done) {
			continue
		}
		for _, state := range step1(from.state, s.ops[i].in, s.ops[i].out) {
			done := from.done.union(s.uses[i])
			// Skip this point if the same state and answered operations were reached with a subset of its unanswered
			// writes. The earlier way still has all of this one's choices.
			key := point{state, done.intersection(s.answers)}
			if !slices.ContainsFunc(s.reached[key], func(way opSet) bool { return way.within(done) }) {
				s.reached[key] = append(s.reached[key], done)
				points = append(points, point{state, done})
			}
		}
	}
	return points
}

// opSet has one bit for each operation of a history. It is a string so that it can be the key of a map.
type opSet string

func opsWhere(ops []operation, holds func(int, operation) bool) opSet {
	bits := make([]byte, len(ops)/8+1)
	for i, o := range ops {
		if holds(i, o) {
			bits[i/8] |= 1 << (i % 8)
		}
	}
	return opSet(bits)
}

func (s opSet) has(i int) bool { return s[i/8]&(1<<(i%8)) != 0 }

func (s opSet) within(other opSet) bool {
	for i := range len(s) {
		if s[i]&^other[i] != 0 {
			return false
		}
	}
	return true
}

func (s opSet) union(other opSet) opSet {
	bits := []byte(s)
	for i := range bits {
		bits[i] |= other[i]
	}
	return opSet(bits)
}

func (s opSet) intersection(other opSet) opSet {
	bits := []byte(s)
	for i := range bits {
		bits[i] &= other[i]
	}
	return opSet(bits)
}
