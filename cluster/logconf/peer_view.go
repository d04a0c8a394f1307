package logconf

import "fmt"

// Position is a place in a log. Raft compares logs by the position of their newest entry.
type Position struct{ Term, Index uint64 }

// Before reports whether a log that ends at p lacks an entry that is committed at q.
func (p Position) Before(q Position) bool {
	return p.Term < q.Term || (p.Term == q.Term && p.Index < q.Index)
}

// Own is the log of this member, as far as it is durable.
type Own struct {
	Term      uint64 // newest term that it has seen
	Last      uint64 // index of its newest entry
	Committed Position
	// TermAt returns the term of an entry; 0 if it is not known any more.
	TermAt func(index uint64) uint64
}

// End returns the position of the newest entry.
func (o Own) End() Position { return Position{Term: o.TermAt(o.Last), Index: o.Last} }

// PeerView is a peer's view of the log. It comes with every message.
type PeerView struct {
	Term uint64 // of the sender
	// Confirmed is the newest entry that the receiver has confirmed to the sender, which leads.
	Confirmed uint64
	// Remembered is the newest committed entry that the receiver itself has told the sender about.
	Remembered uint64
}

// Forgotten returns why this member must have lost a part of its log, or "". A member keeps a committed entry for ever,
// and an entry that it has confirmed to a leader for as long as it knows no later term. So a shorter log, or an older
// term, means that its disk has an older state than it once had.
func Forgotten(own Own, w PeerView) string {
	switch {
	case own.Last < w.Remembered:
		return fmt.Sprintf("it had entry %d, which is committed, and its log ends at entry %d", w.Remembered, own.Last)
	case w.Confirmed == 0 || w.Term < own.Term:
		return "" // a later leader may have replaced the entry
	case own.Last < w.Confirmed:
		return fmt.Sprintf("it had confirmed entry %d of term %d, and its log ends at entry %d", w.Confirmed,
			w.Term, own.Last)
	// The log is long enough, but confirming entries to this leader would have stored its term.
	case own.Term < w.Term:
		return fmt.Sprintf("it had confirmed entries in term %d, and only knows term %d", w.Term, own.Term)
	}
	return ""
}

// Contradicts returns the index of the first entry of a leader that differs from what is committed
// here; 0: there is none. Then the members that elected the leader had lost that entry, and their log
// has replaced this one. prev is the entry before the first one; terms are those of the entries.
func Contradicts(own Own, prev Position, terms []uint64) uint64 {
	for at, i := prev, 0; at.Index <= own.Committed.Index; i++ {
		// The term of a compacted entry is 0. Such an entry is contradicted only by a term that it cannot have had.
		term := own.TermAt(at.Index)
		if (at.Index > 0 && term != 0 && term != at.Term) || (term == 0 && at.Term > own.Committed.Term) {
			return at.Index // compacted entries are no newer than the committed term
		}
		if i == len(terms) {
			break
		}
		at = Position{Term: terms[i], Index: at.Index + 1}
	}
	return 0
}
