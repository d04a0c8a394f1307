package compaction

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/actors/master/mastertest"
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestCompactor_YieldsToSlowWritesAndObeysTheLimitOfANode(t *testing.T) {
	for name, c := range map[string]struct {
		appendFor  time.Duration
		slowWrites bool
		nodeLimit  uint64
		moved      int // in 25 s
	}{
		"slow moves run one at a time":     {2 * time.Second, false, 0, 11},
		"they pause for slow writes":       {2 * time.Second, true, 0, 3},
		"fast moves do not":                {100 * time.Millisecond, true, 0, 20},
		"a node receives a record for 8 s": {0, false, 1 << 20, 3},
	} {
		d := newDump(t, 20)
		for _, n := range d.left {
			n.Extent.BodyBytes = model.MaxExtentBytes
		}
		d.appendFor = c.appendFor
		d.Status.Cluster.Settings = &messages.Settings{NodeBackgroundBytesPerSecond: c.nodeLimit}
		compactor := New(d.cfg)
		d.Start("m", "compactor", func() runtime.Actor {
			return mastertest.Func(func(ctx *runtime.Context, msg any) {
				if c.slowWrites {
					compactor.Receive(ctx, &messages.VolumesInUse{})
				}
				compactor.Receive(ctx, msg)
			})
		})
		d.World.Run(25 * time.Second)
		assert.Equal(t, c.moved, 20-len(d.left), name)
	}
}
