package catalog

import (
	"maps"
	"slices"

	"tiercel/cluster/catalog/table"
)

// pairing is a kind of fact that rows state in two places. Its texts take the subject of a fact and a count.
type pairing struct{ missing, surplus string }

var (
	pairReference = &pairing{"%q has no reference row (%d missing)", "no row calls for the reference row %q (%d)"}
	pairDeadline  = &pairing{"the deadline %q has no row (%d missing)", "no schedule has the deadline row %q (%d)"}
	pairOrigin    = &pairing{"the origin row %q is missing (%d)", "no row calls for the origin row %q (%d)"}
	pairOwner     = &pairing{"the owner row %q is missing (%d)", "no row calls for the owner row %q (%d)"}
	pairMarked    = &pairing{"volume %s counts %d bytes too many", "volume %s counts %d bytes too few"}
	pairHolding   = &pairing{"the holding %q counts %d too few", "the holding %q counts %d too many"}
	pairCharge    = &pairing{
		"the shared charge %q counts %d rows too few", "the shared charge %q counts %d rows too many",
	}
	pairManifest = &pairing{
		"manifest %s is missing, differs, or is named by %d rows too many", "manifest %s is named by %d rows too few",
	}
)

// fact is something that one row calls for, and another supplies.
type fact struct {
	kind    *pairing
	subject string
}

// tally matches facts in bounded memory and without lookups. The first pass over the rows adds their hashes to at most
// 65,536 sums, which must all end at zero. Only if one does not, a second pass counts the facts of that sum one by one.
type tally struct {
	sums   map[uint16]uint64 // those that are not zero
	counts map[fact]int64    // likewise; nil in the first pass
}

// add counts a fact n times. n is positive where it is called for, and negative where it is supplied.
func (t *tally) add(kind *pairing, subject string, n int64) {
	// The text only tells the kinds apart. The sum wraps around, so a negative n cancels a positive one.
	hash, other := table.RowHash(subject, kind.missing)
	bucket := uint16(other)
	if t.counts == nil {
		addOrDelete(t.sums, bucket, hash*uint64(n))
	} else if t.sums[bucket] != 0 {
		addOrDelete(t.counts, fact{kind, subject}, n)
	}
}

func addOrDelete[K comparable, V int64 | uint64](m map[K]V, key K, n V) {
	n += m[key]
	if n == 0 {
		delete(m, key)
	} else {
		m[key] = n
	}
}

// narrow prepares the second pass, for as many sums as Verify reports problems.
func (t *tally) narrow() {
	for _, bucket := range slices.Sorted(maps.Keys(t.sums))[min(maxProblems, len(t.sums)):] {
		delete(t.sums, bucket)
	}
	t.counts = map[fact]int64{}
}

// unmatched reports the facts that the second pass has left over.
func (a *audit) unmatched() {
	for f, n := range a.tally.counts {
		if n > 0 {
			a.problem(f.kind.missing, f.subject, n)
		} else {
			a.problem(f.kind.surplus, f.subject, -n)
		}
	}
}
