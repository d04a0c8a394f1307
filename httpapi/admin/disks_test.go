package admin

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/httpapi/api"
	"tiercel/messages"
)

func TestDisks_ShowAFaultThatEitherTheReportOrTheLogHas(t *testing.T) {
	type (
		row    = messages.DiskRow
		report = messages.CapacityReport
	)
	for want, disk := range map[string]*messages.DiskInfo{
		"healthy ":         {Row: &row{Cause: "it has returned"}},
		"slow ":            {Slow: true},
		"draining ":        {Slow: true, Row: &row{Draining: true}},
		"failed reported":  {Row: &row{Draining: true}, Capacity: &report{Failing: "reported"}},
		"failed logged":    {Row: &row{State: messages.DiskState_DISK_FAILED, Cause: "logged"}, Capacity: &report{}},
		"missing reported": {Capacity: &report{Missing: true, Failing: "reported"}},
		"missing replaced": {Row: &row{State: messages.DiskState_DISK_REPLACED, Cause: "replaced"}},
		"":                 {Row: &row{State: messages.DiskState_DISK_REMOVED}},
	} {
		got := ""
		for _, d := range DisksOf(&messages.WorkerInfo{Disks: []*messages.DiskInfo{disk}}) {
			got += d.State + " " + d.Cause
		}
		assert.Equal(t, want, got)
	}
}

func TestDisks_AreCountedOnceEach(t *testing.T) {
	const slow = "n-0123456789abcdef.0000000a"
	got := CountDisks(&messages.ClusterStatusReply{
		WorkerNodes: []string{messages.NodeOf(slow), "down", "left"},
		Workers: []*messages.WorkerRow{
			{MetadataOnly: true, Disks: []*messages.DiskRow{{Id: slow}, {State: messages.DiskState_DISK_FAILED}}},
			{State: messages.WorkerState_UNREACHABLE}, {State: messages.WorkerState_LEFT},
		},
		Capacity: []*messages.CapacityReport{{OldestCheckSeconds: 7, SlowDisks: []string{slow + " (80 ms)"}}, {}},
	})
	assert.Equal(t, &api.StatusDisks{Total: 3, Slow: 1, Failed: 1, Offline: 1, OldestCheckSeconds: 7}, got)
}

func TestDisks_FieldsAboutWorkersHaveTheIDOfTheNode(t *testing.T) {
	job := newJob(&messages.JobInfo{
		Row:   &messages.JobRow{Subject: "n.a", OneDisk: true},
		Moves: []*messages.PlannedMove{{From: "n.a", To: "n.b"}},
	})
	e := newExplanation(&messages.ExplainPlacementReply{
		Chosen: []string{"n.a"}, Disks: []*messages.JudgedDisk{{Disk: "n.a"}},
		Volumes: []*messages.VolumeRow{{Members: []*messages.VolumeMember{{Disk: "n.a"}}}},
	})
	move, member := job.Moves[0], e.OpenVolumes[0].Members[0]
	assert.Subset(t, []string{"n"},
		[]string{job.Subject, move.From, move.To, e.Choice[0], e.Workers[0].WorkerID, member.WorkerID})
	assert.Subset(t, []string{"n.a"}, []string{job.DiskID, move.FromDiskID, e.Workers[0].DiskID, member.DiskID})
	assert.Equal(t, []api.Follower{{WorkerID: "n", LagBytes: 3, LagMs: 5}}, followersOf([]*messages.FollowerLag{
		{Disk: "n.a", LagBytes: 1, LagMs: 5}, {Disk: "n.b", LagBytes: 2, LagMs: 4},
	}))
}

func TestSurvival_WarnsIfTheSmallRacksHaveTooFewHostsForFiveVoters(t *testing.T) {
	for racks, warnings := range map[string]int{"aaaabc": 1, "aaabbc": 0, "aaaabb": 0} {
		log := &messages.Survival{Disks: 2, Hosts: 2}
		r := &messages.ClusterStatusReply{LogSurvives: log, Survives: []*messages.Survival{log}}
		for i, rack := range racks {
			r.WorkerNodes = append(r.WorkerNodes, strconv.Itoa(i))
			r.Workers = append(r.Workers, &messages.WorkerRow{Rack: string(rack)})
		}
		var a api.ClusterStatus
		AddSurvival(&a, r, nil)
		assert.Len(t, a.Warnings, warnings, racks)
	}
}
