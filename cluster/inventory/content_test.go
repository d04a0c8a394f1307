package inventory

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestTotals_SayHowManyMoreHostsContentCanLose(t *testing.T) {
	row := &messages.VolumeRow{Erasure: uint32(model.SchemeOf(4, 2)), LiveBytes: 10, ContentBytes: 50}
	for i, node := range "012345" {
		row.Members = append(row.Members, &messages.VolumeMember{Disk: string(node), Fragment: uint32(i)})
	}
	var totals Totals
	for down, want := range []int32{2, 1, 0, -1, -1} {
		share := ShareOf(row, func(node string) Disk {
			if int(node[0]-'0') < down {
				return DiskOf(node, &messages.WorkerRow{State: messages.WorkerState_UNREACHABLE})
			}
			return DiskOf(node, &messages.WorkerRow{State: messages.WorkerState_HEALTHY})
		})
		totals.Add(share, 1)
		assert.Equal(t,
			[]*messages.ContentByScheme{{Erasure: row.Erasure, Tolerates: want, ContentBytes: 50, DiskBytes: 60}},
			totals.Message(nil, nil).ByScheme)
		totals.Add(share, -1)
	}
}
