package inventory

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/messages"
)

var twoPerHost, _ = model.SchemeOf(4, 2).WithPerHost(2)

func volumeOn(scheme model.Scheme, disks string) *messages.VolumeRow {
	row := &messages.VolumeRow{Tier: 1, Erasure: uint32(scheme), State: messages.VolumeState_SEALED, LiveBytes: 1}
	for i, disk := range strings.Fields(disks) {
		row.Members = append(row.Members, &messages.VolumeMember{Disk: disk, Verified: true, Fragment: uint32(i)})
	}
	return row
}

// statusOf returns a status of the hosts a to i, with the Raft ids 1 to 9. The log has d as unreachable.
func statusOf(rows ...*messages.VolumeRow) *messages.ClusterStatusReply {
	s := &messages.ClusterStatusReply{WorkerNodes: strings.Split("abcdefghi", "")}
	for i, node := range s.WorkerNodes {
		s.Workers = append(s.Workers, &messages.WorkerRow{
			State: messages.WorkerState_HEALTHY, RaftId: uint64(i + 1), Disks: []*messages.DiskRow{{Id: node + ".1"}},
		})
	}
	s.Workers[3].State = messages.WorkerState_UNREACHABLE
	totals, byDisk := Totals{}, ByDisk{}
	for _, row := range rows {
		totals.Add(ShareOf(row, func(id string) Disk { return DiskOf(id, s.Workers[id[0]-'a']) }), 1)
		for _, m := range row.Members {
			byDisk[m.Disk] = []uint64{1}
		}
	}
	s.VolumeTotals = totals.Message(s.WorkerNodes, byDisk)
	return s
}

func TestAddFaults_ClaimsNoMoreThanTheWeakestVolumeAndTheLog(t *testing.T) {
	three, dead, open := volumeOn(0, "a b c"), volumeOn(0, "a"), volumeOn(0, "a b")
	dead.LiveBytes, open.LiveBytes, open.State = 0, 0, messages.VolumeState_OPEN
	for name, c := range map[string]struct {
		row                *messages.VolumeRow
		nodes, disks, want string // want has disks and hosts
	}{
		"no fault":                   {three, "", "", "2 2"},
		"a volume without content":   {dead, "", "", "2 2"},
		"an empty open volume":       {open, "", "", "1 1"},
		"a silent host":              {three, "a", "", "1 1"},
		"a failing disk":             {three, "", "a", "1 1"},
		"an empty failing disk":      {three, "", "a.1", "2 2"},
		"a logged fault counts once": {volumeOn(0, "a b d"), "d", "", "1 1"},
		"a silent voter":             {three, "e", "", "1 1"},
		"silence proves no loss":     {three, "a b c", "", "0 0"},
		"unavailable by the log":     {volumeOn(0, "d"), "d", "", "-1 -1"},
		"a host with two fragments":  {volumeOn(twoPerHost, "a a.1 b b.1 c c.1"), "a", "", "0 0"},
	} {
		s := statusOf(three, c.row)
		faults := &messages.Faults{Nodes: strings.Fields(c.nodes), Disks: strings.Fields(c.disks)}
		AddFaults(s, faults, [][]uint64{{5, 6, 7, 8, 9}})
		assert.Equal(t, c.want, fmt.Sprint(s.Survives[0].Disks, s.Survives[0].Hosts), name)
		if c.row == three {
			assert.Equal(t, s.Survives[0].Hosts, s.VolumeTotals.ByScheme[0].Tolerates, name)
		}
	}
	s := statusOf(three)
	AddFaults(s, &messages.Faults{Incomplete: true}, [][]uint64{{1, 2, 3}})
	assert.Zero(t, durability.FromMessage(s.Survives[0]))
	s = statusOf(three)
	AddFaults(s, &messages.Faults{}, [][]uint64{{1, 2, 4}, {1, 2, 3}})
	assert.Zero(t, s.LogSurvives.Hosts, "a change of voters needs both majorities")
}

func TestReceipt_IsAsDurableAsItsWeakestPart(t *testing.T) {
	part := func(scheme model.Scheme, disks string) func(*Receipt) {
		return func(r *Receipt) { r.Volumes = append([]*messages.VolumeRow{volumeOn(scheme, disks)}, r.Volumes...) }
	}
	shared := []*messages.NodeLocation{{Node: "a", Host: "h"}, {Node: "b", Host: "h"}}
	for name, c := range map[string]struct {
		change func(*Receipt)
		want   int
	}{
		"no fault":              {func(*Receipt) {}, 2},
		"a weak tail":           {part(0, "a b"), 1},
		"hosts may be shared":   {part(twoPerHost, "a b c d e f"), 1},
		"a host is shared":      {func(r *Receipt) { r.Locations = shared }, 1},
		"the log":               {func(r *Receipt) { r.Faults.Log.Hosts = 1 }, 1},
		"a silent node":         {func(r *Receipt) { r.Faults.Nodes = []string{"c"} }, 1},
		"a failing disk":        {func(r *Receipt) { r.Faults.Disks = []string{"c.1"} }, 1},
		"too many faults":       {func(r *Receipt) { r.Faults.Incomplete = true }, 0},
		"no master":             {func(r *Receipt) { r.Faults = nil }, 0},
		"all copies are absent": {func(r *Receipt) { r.Away = []string{"a", "b", "c.1"} }, -1},
		"followers may lag": {func(r *Receipt) {
			r.Volumes[0].Tier, r.Volumes[0].State = 2, messages.VolumeState_OPEN
		}, 0},
	} {
		r := Receipt{Faults: &messages.Faults{Log: &messages.Survival{Hosts: 2}}}
		part(0, "a b c.1")(&r)
		c.change(&r)
		assert.Equal(t, c.want, r.Hosts(), name)
	}
}
