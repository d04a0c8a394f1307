package coordinator

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestCoordinator_CriticalWritesWaitAtEachStepOfGrowth(t *testing.T) {
	c, now := New(Config{}), time.Unix(1000, 0)
	c.usableByID[1] = usableVolume{replicas: []string{"a"}, replacementPending: true}
	c.usableByID[2] = usableVolume{replicas: []string{"a", "b"}, replacementPending: true}
	assert.True(t, c.awaitCopies(now, 1))
	now = now.Add(copiesTimeout)
	assert.False(t, c.awaitCopies(now, 1))
	assert.True(t, c.awaitCopies(now, 2), "the second worker was usable, and a third has joined")
	now = now.Add(copiesTimeout)
	assert.False(t, c.awaitCopies(now, 1))
	assert.False(t, c.awaitCopies(now, 2))
}
