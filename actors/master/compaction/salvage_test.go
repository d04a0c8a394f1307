package compaction

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestCompactor_MovesTheRecordsBehindManyUnreadableOnes(t *testing.T) {
	const bad = 6 * maxFailedMoves
	for _, failAfter := range []time.Duration{0, slowFailure} {
		d := newDump(t, bad+20)
		d.badRecords, d.failAfter = bad, failAfter
		d.compact(5 * maxBackoff)
		assert.Len(t, d.left, bad, "reads fail after %v", failAfter)
		d.badRecords = 0
		d.World.Run(3 * maxBackoff)
		assert.True(t, d.dropped(), "a later pass begins at the first record again")
	}
}
