package workers_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/placement"
	"tiercel/cluster/workers"
	"tiercel/messages"
)

func TestFaults_ListsSilentNodesAndTheBrokenDisksOfOthers(t *testing.T) {
	v, now, voters := workers.NewView(), time.Unix(1000, 0), [][]uint64{{1, 2, 3, 4, 5}}
	var nodes []string
	var rows []*messages.WorkerRow
	for i := range uint64(70) {
		node := fmt.Sprintf("%02d", i)
		nodes = append(nodes, node)
		rows = append(rows, &messages.WorkerRow{RaftId: i + 1, Disks: []*messages.DiskRow{{Id: node + ".1"}}})
		v.Space[node] = &placement.Space{At: now, Report: &messages.CapacityReport{}}
	}
	v.SetWorkers(nodes, rows)
	assert.Equal(t, 70, v.Staying().Hosts())

	v.Space["00"].At, rows[0].Disks[0].State = now.Add(-time.Minute), messages.DiskState_DISK_FAILED
	v.Space["01.1"] = &placement.Space{At: now, Report: &messages.CapacityReport{Failing: "EIO"}}
	rows[2].Disks[0].State, rows[3].Disks[0].State = messages.DiskState_DISK_MISSING, messages.DiskState_DISK_REMOVED
	v.Space["08"], v.Space["09"], rows[9].State = nil, nil, messages.WorkerState_LEFT
	v.SetWorkers(nodes, rows)
	assert.Equal(t, 69, v.Staying().Hosts())
	f := v.Faults(voters, nil, now.Add(-time.Second))
	assert.Equal(t, []string{"00", "08"}, f.Nodes)
	assert.Equal(t, []string{"01.1", "02.1"}, f.Disks)
	assert.EqualValues(t, 1, f.Log.Hosts)
	assert.False(t, f.Incomplete)

	f = v.Faults(voters, []uint64{1, 2}, now.Add(-time.Second))
	assert.Equal(t, []string{"01"}, f.Voters, "the other one is silent")
	assert.EqualValues(t, 0, f.Log.Hosts)

	f = v.Faults(voters, nil, now.Add(time.Second))
	assert.Len(t, f.Nodes, 64)
	assert.True(t, f.Incomplete)

	for _, node := range nodes {
		v.Space[node+".1"] = v.Space["01.1"]
	}
	assert.True(t, v.Faults(voters, nil, now.Add(-time.Second)).Incomplete, "too many disks")
}
