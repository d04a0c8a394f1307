package compaction

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

// readersRig is a dump whose volume 1 is emptied, with a gateway on each node.
type readersRig struct {
	*dump
	pinned, silent map[string]bool // by node
	stale          bool            // w-1 repeats its first answer
	first          uint64          // request of that answer
}

func newReadersRig(t *testing.T) *readersRig {
	r := &readersRig{dump: newDump(t, 0), pinned: map[string]bool{}, silent: map[string]bool{}}
	r.onPins = func(reply *messages.ListPinsReply) bool {
		node := reply.Node
		if r.silent[node] {
			return false
		}
		if r.first == 0 {
			r.first = reply.Header.Request
		}
		if r.stale && node == "w-1" {
			reply.Header.Request = r.first
		}
		if r.pinned[node] {
			reply.Pins = []*messages.ReaderPin{{Kind: messages.PinKind_PIN_DOWNLOAD, Volumes: []uint64{1}}}
		}
		return true
	}
	return r
}

func TestPins_KeepAVolumeUntilTheyEnd(t *testing.T) {
	r := newReadersRig(t)
	r.pinned["w-2"] = true
	r.compact(time.Hour)
	assert.False(t, r.dropped())
	r.pinned["w-2"] = false
	r.World.Run(5 * time.Second)
	assert.True(t, r.dropped())
}

func TestPins_OfASilentNodeLastUntilItIsUnreachable(t *testing.T) {
	r := newReadersRig(t)
	r.pinned["w-2"] = true
	r.compact(5 * time.Second)
	r.silent["w-2"] = true
	r.World.Run(10 * pinsTimeout)
	assert.False(t, r.dropped())
	r.Row("w-2").State = messages.WorkerState_UNREACHABLE
	r.World.Run(5 * time.Second)
	assert.True(t, r.dropped())
}

func TestPins_ANewMasterWaitsForEveryNodeForAWhile(t *testing.T) {
	r := newReadersRig(t)
	r.silent["w-2"] = true
	r.compact(pinsTimeout)
	assert.False(t, r.dropped())
	r.World.Run(5 * time.Second)
	assert.True(t, r.dropped())
}

func TestPins_AnAnswerFromBeforeAVolumeWasEmptiedDoesNotCount(t *testing.T) {
	r := newReadersRig(t)
	r.Status.Volumes = append(r.Status.Volumes, &messages.VolumeRow{Id: 2, State: messages.VolumeState_RETIRING})
	r.Status.Volumes[0].LiveBytes, r.stale = 150, true
	r.compact(3 * time.Second)
	r.Logged, r.Status.Volumes = nil, r.Status.Volumes[:2]
	r.Status.Volumes[0].LiveBytes = 0
	r.World.Run(pinsTimeout / 2)
	assert.False(t, r.dropped())
}

func TestPins_TheLastAnswerDropsAVolumeBeforeTheNextRound(t *testing.T) {
	r := newReadersRig(t)
	r.compact(0)
	assert.True(t, r.World.RunUntil(func() bool { return r.first != 0 }, time.Minute))
	r.World.Run(busyRoundInterval / 2)
	assert.True(t, r.dropped())
}
