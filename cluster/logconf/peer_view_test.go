package logconf

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// ownLog has entries 5 to 10 of term 2 and 11 to 20 of term 4; the first 18 are committed.
func ownLog() Own {
	return Own{Term: 4, Last: 20, Committed: Position{4, 18}, TermAt: func(i uint64) uint64 {
		switch {
		case i < 5 || i > 20:
			return 0 // of the first ones there is only a snapshot
		case i <= 10:
			return 2
		}
		return 4
	}}
}

func TestForgotten_AMemberThatConfirmedMoreThanItHasLostAPartOfItsLog(t *testing.T) {
	for _, c := range []struct {
		name string
		w    PeerView
		want string // a part of the reason; empty: nothing is lost
	}{
		{"nothing was confirmed", PeerView{Term: 4}, ""},
		{"all that was confirmed is there", PeerView{Term: 4, Confirmed: 20}, ""},
		{"one entry is missing", PeerView{Term: 4, Confirmed: 21},
			"had confirmed entry 21 of term 4, and its log ends at entry 20"},
		{"an earlier leader's entries may have been replaced", PeerView{Term: 3, Confirmed: 30}, ""},
		{"a committed entry is never replaced", PeerView{Term: 3, Remembered: 21}, "had entry 21, which is committed"},
		{"what it had committed is there", PeerView{Term: 3, Remembered: 20}, ""},
		{"the term in which it confirmed is missing", PeerView{Term: 5, Confirmed: 20}, "only knows term 4"},
	} {
		if got := Forgotten(ownLog(), c.w); c.want == "" {
			assert.Empty(t, got, c.name)
		} else {
			assert.Contains(t, got, c.want, c.name)
		}
	}
}

func TestContradicts_OnlyEntriesThatAreCommittedHereCount(t *testing.T) {
	for _, c := range []struct {
		name  string
		prev  Position
		terms []uint64
		want  uint64
	}{
		{"from the beginning", Position{0, 0}, []uint64{2, 2}, 0},
		{"the same entries", Position{2, 9}, []uint64{2, 4, 4}, 0},
		{"new ones", Position{4, 20}, []uint64{5}, 0},
		{"others in the place of what is not committed", Position{4, 18}, []uint64{5, 5}, 0},
		{"another one before them", Position{5, 18}, []uint64{5}, 18},
		{"another one among them", Position{4, 16}, []uint64{4, 5}, 18},
		{"a later term where the own log does not reach back any more", Position{2, 3}, []uint64{5}, 4},
		{"the end of an old log", Position{2, 10}, []uint64{3}, 11},
	} {
		assert.Equal(t, c.want, Contradicts(ownLog(), c.prev, c.terms), c.name)
	}
}

func TestPosition_ALaterTermIsAheadWhateverTheIndex(t *testing.T) {
	assert.True(t, Position{2, 50}.Before(Position{3, 4}))
	assert.True(t, Position{3, 3}.Before(Position{3, 4}))
	assert.False(t, Position{3, 4}.Before(Position{3, 4}))
	assert.False(t, Position{4, 1}.Before(Position{3, 9}))
}
