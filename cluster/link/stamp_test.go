package link

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestKnew_IsFalseForALaterChangeOfAKnownOrigin(t *testing.T) {
	r, _ := healthy()
	shared := Next(r, nil, 1, 1000)
	here, there := Next(r, shared, 1, 2000), Next(r, shared, 2, 3000)
	assert.True(t, Knew(there, shared))
	assert.False(t, Knew(there, here), "the losing file would not be kept")
}

func TestNext_WinsAgainstAChangeThatArrivedBeforeItsEpoch(t *testing.T) {
	r, _ := healthy()
	replaced := &messages.LinkStamp{Epoch: r.Terms.Role.Epoch + 1, TimeUs: 1}
	assert.Positive(t, Compare(Next(r, replaced, 1, 1000), replaced))
}

func TestNext_StaysValidAfterManyMasters(t *testing.T) {
	r, _ := healthy()
	var stamp *messages.LinkStamp
	for origin := range uint64(2 * maxSeen) {
		stamp = Next(r, stamp, origin, 1000)
	}
	assert.True(t, ValidStamp(stamp, r.Scope.Id), "the other cluster would refuse the stamp")
}

func TestSends_LeavesOutTheOldFilesOfATarget(t *testing.T) {
	r, _ := healthy()
	old, none := &messages.LinkEntry{Row: &messages.FileRow{}}, &messages.LinkEntry{}
	assert.True(t, Sends(r, "a", old, none))
	assert.False(t, Sends(r, "b", old, none))
}
