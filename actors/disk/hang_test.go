package disk

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

func TestWorker_ReportsProgressForABusyDiskButNotForAHungOne(t *testing.T) {
	for _, busy := range []bool{true, false} {
		r := newRig(t, 48)
		open := func(id uint64) *messages.OpenVolume {
			return &messages.OpenVolume{Header: r.header(), Volume: id, Tier: 1, Generation: 1, ReplicaGen: 1}
		}
		ask[*messages.OpenVolumeReply](r, diskPath, open(1))
		if busy {
			r.node.SetDiskBandwidth(1)
		} else {
			r.node.HangDisk(time.Hour)
		}
		requests := []reply{
			open(2), &messages.ReadVolume{Header: r.header(), Volume: 1, Generation: 1, Bytes: 64},
			&messages.FenceVolume{Header: r.header(), Volume: 1, Generation: 1},
		}
		r.term++ // the worker must write the new epoch first
		requests = append(requests, &messages.ReportVolumes{Header: r.header()})
		for _, m := range requests {
			r.send(diskPath, m)
		}
		r.world.Run(5 * time.Second)
		r.received = nil
		r.world.Run(time.Second)
		for _, request := range requests {
			assert.Equal(t, busy, slices.ContainsFunc(r.received, func(m proto.Message) bool {
				p, _ := m.(*messages.Progress)
				return slices.Contains(p.GetRequests(), request.GetHeader().GetRequest())
			}), "%T", request)
		}
	}
}
