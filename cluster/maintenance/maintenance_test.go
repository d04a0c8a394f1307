package maintenance

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/cluster/names"
	"tiercel/messages"
)

// fourHosts returns the hosts a to d. The first three vote, and b is the master.
func fourHosts() Input {
	in := Input{
		Cluster: &messages.ClusterRow{
			Master: "b", ReplicationFactor: 2, License: &messages.LicenseRow{Level: "enterprise"},
		},
		Workers:   make(map[string]*messages.WorkerRow),
		Responds:  func(string) bool { return true },
		VolumesOn: func(string) []*messages.VolumeRow { return nil },
	}
	for i, node := range []string{"a", "b", "c", "d"} {
		id := uint64(i + 1)
		in.Hosts = append(in.Hosts, names.Host{ID: node, Name: node, Nodes: []string{node}})
		in.Workers[node] = &messages.WorkerRow{State: messages.WorkerState_HEALTHY, RaftId: id}
		in.Log = append(in.Log, &messages.LogProgress{RaftId: id, RecentlyActive: true, CaughtUp: true})
	}
	in.Log = in.Log[:3]
	return in
}

// holds gives a one sealed volume. The member "b?" is not verified.
func holds(tier uint32, members ...string) func(*Input) {
	row := &messages.VolumeRow{Tier: tier, State: messages.VolumeState_SEALED, LiveBytes: 1}
	for _, m := range members {
		row.Members = append(row.Members, &messages.VolumeMember{Disk: m[:1], Verified: len(m) == 1})
	}
	return func(in *Input) {
		in.VolumesOn = func(string) []*messages.VolumeRow { return []*messages.VolumeRow{row} }
	}
}

// holdsFragments is like holds for a 2+2 volume.
func holdsFragments(members ...string) func(*Input) {
	return func(in *Input) {
		holds(1, members...)(in)
		row := in.VolumesOn("a")[0]
		row.Erasure = uint32(model.SchemeOf(2, 2))
		for i, m := range row.Members {
			m.Fragment = uint32(i)
		}
	}
}

func TestAssess_SaysWhatAStopWouldCost(t *testing.T) {
	standby := func(hosts int) func(*Input) {
		return func(in *Input) {
			for _, h := range in.Hosts[hosts:] {
				delete(in.Workers, h.ID)
			}
			in.Hosts, in.Log, in.Log[0].Learner = in.Hosts[:hosts], in.Log[:2], true
		}
	}
	for name, c := range map[string]struct {
		change                    func(*Input)
		blocker, pending, warning string
	}{
		"two other copies":      {holds(1, "a", "b", "c"), "", "", ""},
		"one other copy":        {holds(2, "a", "b"), "", "", "only one other copy"},
		"the other copy lags":   {holds(2, "a", "b?"), "", "must catch up", ""},
		"the only copy":         {holds(1, "a"), "1 MiB of tier 1", "", ""},
		"a spare fragment":      {holdsFragments("a", "b", "c", "d"), "", "", ""},
		"no spare fragment":     {holdsFragments("a", "b", "c"), "", "", "no spare fragment"},
		"a fragment lags":       {holdsFragments("a", "b", "c?"), "", "must catch up", ""},
		"too few fragments":     {holdsFragments("a", "b"), "too few fragments", "", ""},
		"tier 3":                {holds(3, "a"), "", "", "unreadable"},
		"the master":            {func(in *Input) { in.Cluster.Master = "a" }, "", "master must move", ""},
		"the only voter":        {func(in *Input) { in.Log = in.Log[:1] }, "only voter", "", ""},
		"a voter has just died": {func(in *Input) { in.Log[2].RecentlyActive = false }, "quorum", "", ""},
		"a voter lags":          {func(in *Input) { in.Log[2].Behind = true }, "", "voters must catch up", ""},
		"the standby of two":    {standby(2), "standby", "", "1 of 2 copies"},
		"the standby of four":   {standby(4), "", "standby must move", ""},
		"a worker is down": {
			func(in *Input) { in.Responds = func(node string) bool { return node != "d" } }, "", "", "down: d",
		},
		"a voter in maintenance": {
			func(in *Input) { in.Cluster.Maintenance = []*messages.MaintenanceRow{{Host: "c"}} },
			"quorum", "", "in maintenance: c",
		},
		"min_copies": {
			func(in *Input) { in.Cluster.Tiers = []*messages.TierRow{{Tier: 1, MinCopies: 4}} }, "min_copies", "", "",
		},
	} {
		in := fourHosts()
		c.change(&in)
		got := Assess(in, in.Hosts[0])
		for i, list := range [][]string{got.Blockers, got.Pending, got.Warnings} {
			want := []string{c.blocker, c.pending, c.warning}[i]
			assert.Equal(t, want == "", len(list) == 0, "%s: %v", name, got)
			assert.Contains(t, strings.Join(list, "\n"), want, name)
		}
	}
}

func TestTimer_APeriodEndsOnEitherClock(t *testing.T) {
	rows, at := []*messages.MaintenanceRow{{StartedAt: 1, UntilUnixMs: 5000, DurationMs: 1000}}, time.UnixMilli
	var timer Timer
	assert.Empty(t, timer.Expired(rows, at(0), at(4000)))
	assert.Empty(t, timer.Expired(rows, at(999), at(4999)))
	assert.Len(t, timer.Expired(rows, at(1000), at(0)), 1, "the wall clock was set back")
	assert.Len(t, new(Timer).Expired(rows, at(0), at(5000)), 1, "a new master")
}

func TestMaintenance_HidesOnlyItsOwnWorkersAndEndsWithThem(t *testing.T) {
	s := &messages.ClusterStatusReply{
		Cluster:     &messages.ClusterRow{Maintenance: []*messages.MaintenanceRow{{Host: "h"}}},
		WorkerNodes: []string{"a", "b"}, Workers: []*messages.WorkerRow{{Host: "h"}, {}},
	}
	silent, count := Unplanned(s, []string{"b", "a"}, 20)
	assert.Equal(t, []string{"b"}, silent)
	assert.Equal(t, 1, count)
	assert.Empty(t, Orphaned(s.Cluster, s.WorkerNodes, s.Workers))
	s.Workers[0].State = messages.WorkerState_LEFT
	assert.Len(t, Orphaned(s.Cluster, s.WorkerNodes, s.Workers), 1)
}

func TestAssess_ReliesOnlyOnWorkingDisks(t *testing.T) {
	for state := range messages.DiskState_DISK_REMOVED {
		in := fourHosts()
		in.Workers["a"].Disks = []*messages.DiskRow{{Id: "a.1"}}
		in.Workers["b"].Disks = []*messages.DiskRow{{Id: "b.1", State: state}}
		on := map[string][]*messages.VolumeRow{"a.1": {{
			Tier: 2, State: messages.VolumeState_SEALED, LiveBytes: 1,
			Members: []*messages.VolumeMember{{Disk: "a.1", Verified: true}, {Disk: "b.1", Verified: true}},
		}}}
		in.VolumesOn = func(disk string) []*messages.VolumeRow { return on[disk] }
		assert.Equal(t, state == messages.DiskState_DISK_HEALTHY, Assess(in, in.Hosts[0]).SafeToStop(), "%v", state)
	}
}

func TestAssess_CountsTheCopiesOnOneNodeOnce(t *testing.T) {
	in := fourHosts()
	in.Workers["b"].Disks = []*messages.DiskRow{{Id: "b.1"}, {Id: "b.2"}}
	holds(2, "a", "b", "b")(&in)
	members := in.VolumesOn("a")[0].Members
	members[1].Disk, members[2].Disk = "b.1", "b.2"
	assert.Contains(t, strings.Join(Assess(in, in.Hosts[0]).Warnings, "\n"), "only one other copy")
}
