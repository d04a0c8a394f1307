package repair

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestRepair_SweepsADiskAgainWhenItWasReopened(t *testing.T) {
	y := newRepairRig(t, 3)
	row := y.sealed(1, "w-1", "w-2", "w-3")
	y.World.Run(4 * time.Second)
	y.copies["w-1"] = nil
	for _, attachment := range []uint64{0, 7} {
		y.send("w-1", &messages.CapacityReport{Disk: "w-1", TotalBytes: 1 << 40, Attachment: attachment})
		y.World.Run(4 * time.Second)
		assert.Equal(t, attachment != 0, row.MemberOn("w-1").Damaged)
	}
}

func TestRepair_TheDisksOfANodeShareItsBandwidth(t *testing.T) {
	r := New(Config{})
	assert.Equal(t, map[string]uint64{"a": 5}, r.receivers(&messages.AskBandwidth{Disk: "a.1"}, 5))
	assert.Equal(t, map[string]uint64{"a": 3, "b": 4},
		r.receivers(&messages.AskBandwidth{MemberBytes: map[string]uint64{"a.1": 1, "a.2": 2, "b": 4}}, 0))
}
