package compaction

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestPass_SkipsAVolumeForWhichNoTargetOpens(t *testing.T) {
	d := newDump(t, 30)
	for _, n := range d.left {
		n.Extent.BodyBytes = passBytes // one move at a time
	}
	d.refused = make(map[uint64]bool)
	d.compact(10 * openLimit)
	assert.Greater(t, len(d.refused), 1)
	assert.Len(t, d.refused, d.walks, "each pass waits for only one record")

	d.refused = nil
	d.World.Run(3 * time.Minute)
	assert.Empty(t, d.left)
}
