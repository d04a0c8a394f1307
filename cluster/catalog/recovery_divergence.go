package catalog

import (
	"tiercel/messages"
)

// beforeStart exceeds the number of entries between the first entry of a term and its MasterStarted. Those entries come
// from masters that failed immediately after their election.
const beforeStart = 32

// CommonBelow compares the cluster's log with one that it has replaced, in which the entry committed was the last
// committed one. It returns an index such that every file with a lower version is the same in both logs, or 0 if that
// cannot be told.
//
// A master commits no change of a file before its MasterStarted (beforeStart in actors/master/coordinator).
func CommonBelow(replaced *messages.ClusterRow, committed uint64, now *messages.ClusterRow) uint64 {
	if replaced.GetClusterId() != now.GetClusterId() || replaced.GetGeneration() != now.GetGeneration() {
		return 0
	}
	same := func(a, b *messages.TermStart) bool { return a.Term == b.Term && a.Index == b.Index }
	a := replaced.GetTermStarts()
	b := now.GetTermStarts()
	for len(a) > 0 && len(b) > 0 && !same(a[0], b[0]) { // one of the rows may have older terms than the other
		if a[0].Index < b[0].Index {
			a = a[1:]
		} else {
			b = b[1:]
		}
	}
	n := 0
	for n < len(a) && n < len(b) && same(a[n], b[n]) {
		n++
	}
	if n == 0 || n == len(b) {
		return 0
	}
	below := min(b[n].Index, committed+1)
	if n < len(a) {
		// Just below this index, the other log may have replaced entries of the last common master that the cluster
		// still has.
		below = min(below, a[n].Index-min(a[n].Index, beforeStart))
	}
	return below
}
