package lsm

import (
	"cmp"
	"slices"
	"sort"
	"strings"
)

const (
	minGapSteps = 64 // a range is remembered if an iterator needs this many steps to cross it
	maxGaps     = 256
)

// gaps remembers key ranges that have no rows. An iterator then crosses the tombstones in such a range only once.
// Otherwise taking the first row of a queue, or listing a directory that was emptied, would cost as much as all
// deletions that compaction has not removed yet.
type gaps struct {
	sorted []gap // disjoint
	clock  uint64
	frozen *gaps // a copy for views, until the next change
}

// freeze returns a copy that may be shared, and must not be changed.
func (g *gaps) freeze() *gaps {
	if g.frozen == nil {
		g.frozen = &gaps{sorted: slices.Clone(g.sorted), clock: g.clock}
	}
	return g.frozen
}

// skip returns the end of the gap that contains key, or key. Unlike end, it does not record the use, so it is safe on a
// frozen copy.
func (g *gaps) skip(key string) string {
	if i := g.after(key); i < len(g.sorted) && g.sorted[i].from <= key {
		return g.sorted[i].to
	}
	return key
}

// gap is the keys from `from` up to, but not including, `to`.
type gap struct {
	from, to string
	used     uint64 // clock
	cut      bool   // it begins after a row that was added to a larger gap
}

// after returns the position of the first gap that ends after key.
func (g *gaps) after(key string) int {
	return sort.Search(len(g.sorted), func(i int) bool { return g.sorted[i].to > key })
}

// end returns the end of the gap that contains key, or key if there is none.
func (g *gaps) end(key string) (to string, inGap bool) {
	if i := g.after(key); i < len(g.sorted) && g.sorted[i].from <= key {
		g.clock++
		g.sorted[i].used = g.clock
		return g.sorted[i].to, true
	}
	return key, false
}

// next returns the start of the first gap after key, or "" if there is none or if key is in a gap.
func (g *gaps) next(key string) string {
	if i := g.after(key); i < len(g.sorted) && g.sorted[i].from > key {
		return g.sorted[i].from
	}
	return ""
}

// add records that there is no row in a range.
func (g *gaps) add(from, to string) {
	if from >= to {
		return
	}
	g.clock++
	i := g.after(from)
	if i < len(g.sorted) && g.sorted[i].from <= from && to <= g.sorted[i].to {
		g.sorted[i].used = g.clock // it is known, and stays cut
		return
	}
	j := i
	for ; j < len(g.sorted) && g.sorted[j].from < to; j++ {
		from = min(from, g.sorted[j].from)
		to = max(to, g.sorted[j].to)
	}
	g.replace(i, j, gap{from: strings.Clone(from), to: strings.Clone(to), used: g.clock})
}

// fill records a new row. It splits the gap that contains the key. The part before the key is kept only if the gap does
// not itself begin at an earlier split. Forgetting a gap is always safe; it only costs time.
func (g *gaps) fill(key string) {
	i := g.after(key)
	if i == len(g.sorted) || g.sorted[i].from > key {
		return
	}
	old := g.sorted[i]
	// next is the smallest key after key. next[:len(key)] is a copy of key, which does not keep the caller's string
	// alive.
	next := key + "\x00"
	parts := make([]gap, 0, 2)
	if !old.cut && old.from < key { // ascending keys would otherwise leave a gap between each two
		parts = append(parts, gap{from: old.from, to: next[:len(key)], used: old.used})
	}
	if next < old.to {
		parts = append(parts, gap{from: next, to: old.to, used: old.used, cut: true})
	}
	g.replace(i, i+1, parts...)
}

// replace replaces the gaps from i up to j, and forgets the least recently used one if there are too many.
func (g *gaps) replace(i, j int, with ...gap) {
	g.frozen = nil
	if g.sorted = slices.Replace(g.sorted, i, j, with...); len(g.sorted) > maxGaps {
		oldest := slices.MinFunc(g.sorted, func(a, b gap) int { return cmp.Compare(a.used, b.used) })
		g.sorted = slices.DeleteFunc(g.sorted, func(a gap) bool { return a == oldest })
	}
}
