package edge

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/store/vfs"
)

func TestLocalReads_OneThatHangsSendsTheNextElsewhere(t *testing.T) {
	var l localReads
	now := time.Now()
	var disk vfs.Progress
	hangs := func(at time.Time) bool { return l.hangs(at, func() vfs.Progress { return disk }, localTimeout) }
	after := func(d time.Duration) time.Time { return now.Add(d) }
	assert.False(t, hangs(now), "nothing was read yet")
	stuck := l.begin(now)
	assert.False(t, hangs(after(localTimeout)), "it may still come")

	late := after(localTimeout + 2*localPause)
	assert.False(t, hangs(late), "one is tried")
	l.begin(late)
	assert.True(t, hangs(late.Add(time.Millisecond)), "and the others are not")
	assert.True(t, hangs(late.Add(localPause/2)))
	disk.Wrote = late
	assert.False(t, hangs(late.Add(localPause/2)), "it is busy with writes")
	disk = vfs.Progress{}
	assert.False(t, hangs(late.Add(localPause)), "now and then one is tried again")

	other := l.begin(late)
	l.end(other, late.Add(localPause))
	assert.False(t, hangs(late.Add(localPause+time.Millisecond)), "one was answered: it is not the whole disk")

	l.end(stuck, late.Add(10*time.Second))
	assert.False(t, hangs(late.Add(10*time.Second)))
}

func TestLocalReads_MoreThanThereAreSlotsAreNotNoted(t *testing.T) {
	var l localReads
	now := time.Now()
	for range len(l.slots) {
		assert.GreaterOrEqual(t, l.begin(now), 0)
	}
	assert.Equal(t, -1, l.begin(now))
	l.end(-1, now)
}
