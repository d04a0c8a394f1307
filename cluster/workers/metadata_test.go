package workers_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/placement"
	"tiercel/cluster/workers"
	"tiercel/messages"
)

func TestMetadataRoom_IsThatOfAMajorityOfTheLog(t *testing.T) {
	v, now := workers.NewView(), time.Unix(1000, 0)
	v.Nodes = []string{"a", "b", "c", "d"}
	for i, room := range []int64{-5, 10, 20, 900} {
		v.Rows = append(v.Rows, &messages.WorkerRow{RaftId: uint64(i + 1), State: messages.WorkerState_HEALTHY})
		v.Space[v.Nodes[i]] = &placement.Space{At: now, Report: &messages.CapacityReport{
			MetadataRoom: &messages.MetadataRoom{LogBytes: room, ArchiveBytes: room + 100},
		}}
	}
	assert.EqualValues(t, 10, v.MetadataRoom([]uint64{1, 2, 3}, now))
	assert.EqualValues(t, -5, v.MetadataRoom([]uint64{2, 1}, now), "a standby is needed")
	assert.EqualValues(t, 120, v.MetadataRoom([]uint64{4}, now), "the archive needs two workers")
	v.Space["c"].At = now.Add(-time.Minute)
	assert.EqualValues(t, -5, v.MetadataRoom([]uint64{1, 2, 3}, now), "the full voter is needed")
	delete(v.Space, "c")
	assert.EqualValues(t, 10, v.MetadataRoom([]uint64{1, 2, 3}, now), "a new master waits for no report")
}
