package whatif

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/cluster/names"
	"tiercel/messages"
)

func TestParse_ResolvesNamesOrRejectsThem(t *testing.T) {
	nodes, rows := strings.Fields("a b c d e"), []*messages.WorkerRow{
		{Dc: "x", Rack: "r", Host: "h", Name: "one", Disks: []*messages.DiskRow{{Id: "a.1", Path: "/d"}}},
		{Dc: "x", Rack: "r", Host: "h"}, {Dc: "x", Rack: "s"}, {Dc: "y", Rack: "r"},
		{Dc: "z", Rack: "s", State: messages.WorkerState_LEFT},
	}
	for lose, want := range map[string]string{
		"": "{[] []}", "dc:x": "{[a b c] []}", "rack:s": "{[c] []}", "rack:y/r": "{[d] []}", "host:h": "{[a b] []}",
		"disk:a.1": "{[] [a.1]}", "disk:one:/d": "{[] [a.1]}", "disk:c": "{[c] []}", "rack:s dc:y": "{[c d] []}",
	} {
		loss, err := Parse(strings.Fields(lose), nodes, rows)
		assert.NoError(t, err, lose)
		assert.Equal(t, want, fmt.Sprint(loss), lose)
	}
	for _, lose := range []string{
		"h", "rack:", "node:a", "rack:r", "dc:z", "host:a.1", "dc:x host:typo", strings.Repeat("dc:x ", MaxNames+1),
	} {
		_, err := Parse(strings.Fields(lose), nodes, rows)
		assert.EqualValues(t, model.CodeInvalidArgument, messages.FromError(err).GetCode(), lose)
	}
}

// fiveHosts returns the hosts a to e. Each has the disks x and x.1, with 1000 free bytes. The first three vote.
func fiveHosts() Input {
	in := Input{
		Cluster: &messages.ClusterRow{ReplicationFactor: 2, License: &messages.LicenseRow{Level: "enterprise"}},
		Workers: map[string]*messages.WorkerRow{}, Disks: map[string]*messages.DiskView{},
		Responds: func(string) bool { return true },
	}
	for i, node := range strings.Fields("a b c d e") {
		in.Hosts = append(in.Hosts, names.Host{ID: node, Name: node, Nodes: []string{node}})
		in.Workers[node] = &messages.WorkerRow{RaftId: uint64(i + 1), Disks: []*messages.DiskRow{{Id: node + ".1"}}}
		in.Log = append(in.Log, &messages.LogProgress{RaftId: uint64(i + 1), RecentlyActive: true, Learner: i > 2})
		free(1000, node+" "+node+".1")(&in)
	}
	return in
}

func unchanged(*Input) {}

func free(bytes uint64, disks string) func(*Input) {
	return func(in *Input) {
		for disk := range strings.FieldsSeq(disks) {
			in.Disks[disk] = &messages.DiskView{Report: &messages.CapacityReport{WritableBytes: bytes}}
		}
	}
}

// volume returns a sealed volume whose members have 100 bytes each.
func volume(tier uint32, scheme model.Scheme, disks string) *messages.VolumeRow {
	row := &messages.VolumeRow{
		Id: 7, Tier: tier, Erasure: uint32(scheme), State: messages.VolumeState_SEALED, SealedEnd: 100, LiveBytes: 90,
		ContentBytes: 80,
	}
	for i, disk := range strings.Fields(disks) {
		row.Members = append(row.Members,
			&messages.VolumeMember{Disk: disk, Verified: true, Fragment: uint32(i % scheme.Fragments())})
	}
	return row
}

// answer asks about the loss of nodes and disks after a change of fiveHosts.
func answer(change func(*Input), lose string, rows ...*messages.VolumeRow) *messages.WhatIfReply {
	in, volumes := fiveHosts(), map[uint64]*messages.VolumeRow{}
	change(&in)
	for _, row := range rows {
		volumes[row.Id] = row
	}
	return Without(in, Loss{strings.Fields(lose), strings.Fields(lose)}).Answer(volumes)
}

func TestAnswer_SaysWhichTiersTakeWrites(t *testing.T) {
	joint := func(in *Input) { in.Joint = [][]uint64{{1, 2, 4}, {1, 2, 3}} }
	standby := func(in *Input) { in.Log, in.Log[1].Learner = in.Log[:2], true }
	standbys := func(in *Input) { // only b has caught up
		for i, p := range in.Log[1:] {
			p.Learner, p.Behind = true, i > 0
		}
	}
	planned := func(in *Input) { in.Cluster.Maintenance = []*messages.MaintenanceRow{{Host: "b"}} }
	silent := func(in *Input) { in.Responds = func(node string) bool { return node != "b" } }
	alone := func(others messages.WorkerState) func(*Input) {
		return func(in *Input) {
			in.Log = in.Log[:1]
			for _, node := range strings.Fields("b c d e") {
				in.Workers[node].State = others
			}
		}
	}
	cut := func(in *Input) {
		in.Network = &messages.NetworkStatus{Pairs: []*messages.HostPair{{
			Kind: messages.PeerProblem_CUT,
			From: &messages.HostPair_End{Host: "a"}, To: &messages.HostPair_End{Host: "b"},
		}}}
	}
	for name, c := range map[string]struct {
		change      func(*Input)
		lose, tiers string
	}{
		"one voter":                    {unchanged, "a d e", "123"},
		"a voter stores nothing":       {func(in *Input) { in.Log[1].Behind = true }, "a", ""},
		"learners do not vote":         {unchanged, "a b", ""},
		"a voter is silent":            {silent, "a", ""},
		"a voter has no contact":       {func(in *Input) { in.Log[1].RecentlyActive = false }, "a", ""},
		"a voter may stop":             {planned, "a", ""},
		"the others are cut":           {cut, "c", ""},
		"an end of the cut":            {cut, "a", "123"},
		"one voter of each set":        {joint, "c d", "123"},
		"the old majority":             {joint, "a c", ""},
		"the new majority":             {joint, "a d", ""},
		"the standby":                  {standby, "b", "23"},
		"the only worker left":         {alone(messages.WorkerState_LEFT), "", "123"},
		"the others are down for long": {alone(messages.WorkerState_DECOMMISSIONED), "", "23"},
		"the only current standby":     {standbys, "b", "23"},
		"a standby that is behind":     {standbys, "c", "123"},
		"not the standby":              {standby, "c", "123"},
		"room on only one host":        {free(0, "b b.1"), "c d e", "23"},
		"the other host is drained":    {func(in *Input) { in.Workers["b"].Draining = true }, "c d e", "23"},
	} {
		r, tiers := answer(c.change, c.lose), ""
		for i, e := range r.Tiers {
			if e.Writable {
				tiers += fmt.Sprint(i + 1)
			}
		}
		assert.Equal(t, c.tiers, tiers, name)
		assert.Equal(t, c.tiers == "123", r.Total.Writable, name)
		assert.Equal(t, r.Total.Writable, len(r.Reasons) == 0, name)
	}
}

func TestAnswer_FindsUnreadableVolumesAndForecastsTheRepair(t *testing.T) {
	dense, _ := model.SchemeOf(4, 2).WithPerHost(2)
	copies, coded := volume(1, 0, "a b c.1"), volume(1, dense, "a a.1 b b.1 c c.1")
	uneven := volume(1, dense, "a a.1 b b.1 c d")
	open, dead := volume(2, 0, "a b"), volume(3, 0, "a")
	open.State, open.SealedEnd, open.CommittedEnd, dead.LiveBytes = messages.VolumeState_OPEN, 0, 100, 0
	lag := func(ms int64) func(*Input) {
		return func(in *Input) { in.Lagging = Lagging([]*messages.FollowerLag{{Disk: "b", LagMs: ms}}) }
	}
	leads := volume(2, 0, "b a")
	leads.State = messages.VolumeState_OPEN
	failed := func(in *Input) { in.Workers["c"].Disks[0].State = messages.DiskState_DISK_FAILED }
	draining := func(in *Input) { in.Workers["d"].Disks[0].Draining = true }
	failing := func(in *Input) { in.Disks["c.1"].Report.Failing = "EIO" }
	for name, c := range map[string]struct {
		row        *messages.VolumeRow
		change     func(*Input)
		lose, want string // unreadable bytes, repair bytes, and whether those fit
	}{
		"another disk":                {copies, unchanged, "a.1", "0 0 true"},
		"two copies":                  {copies, unchanged, "a b", "0 200 true"},
		"all copies":                  {copies, unchanged, "a b c.1", "80 0 true"},
		"the last copy is failing":    {copies, failing, "a b", "80 0 true"},
		"the last copy has failed":    {copies, failed, "a b", "80 0 true"},
		"a second one on a host":      {uneven, free(0, "a a.1 b b.1"), "d e", "0 100 true"},
		"a needed disk is draining":   {coded, draining, "a e", "0 200 false"},
		"no content":                  {dead, unchanged, "a", "0 0 true"},
		"too few hosts":               {copies, unchanged, "a d e", "0 100 false"},
		"only the holders have room":  {copies, free(0, "d d.1"), "a e", "0 100 false"},
		"one host has room for both":  {copies, free(0, "d d.1"), "a b", "0 200 false"},
		"two fragments fit exactly":   {coded, free(100, "d d.1"), "a e", "0 200 true"},
		"two fragments and one disk":  {coded, unchanged, "a d.1 e", "0 200 false"},
		"a host and a disk":           {coded, unchanged, "a b.1", "80 0 true"},
		"a fragment counts once":      {volume(1, model.SchemeOf(2, 2), "a b c d e"), unchanged, "b c d", "80 0 true"},
		"the follower keeps up":       {open, lag(999), "a", "0 100 true"},
		"the follower lags":           {open, lag(1000), "a", "80 0 true"},
		"it lags, but is the primary": {leads, lag(1000), "a", "0 100 true"},
		"it lags, but this is sealed": {volume(2, 0, "a b"), lag(1000), "a", "0 100 true"},
	} {
		r := answer(c.change, c.lose, c.row)
		for _, e := range []*messages.LossEffect{r.Total, r.Tiers[c.row.Tier-1]} {
			assert.Equal(t, c.want, fmt.Sprint(e.UnreadableBytes, e.RepairBytes, e.RepairFits), name)
		}
		assert.Equal(t, r.Total.UnreadableBytes > 0, slices.Contains(r.Volumes, 7), name)
	}
	limited := func(in *Input) { in.Cluster.Settings = &messages.Settings{NodeBackgroundBytesPerSecond: 10} }
	assert.InDelta(t, 10, answer(limited, "a b", copies).Total.RepairSeconds, 0.01, "two hosts receive 100 bytes each")
}

func TestAnswer_ManyVolumesOfTier3DoNotHideTier1(t *testing.T) {
	var rows []*messages.VolumeRow
	for id := range uint64(maxVolumes + 2) {
		rows = append(rows, volume(3, 0, "d"))
		rows[id].Id = id
	}
	rows[maxVolumes+1].Tier = 1
	r := answer(unchanged, "d", rows...)
	assert.True(t, new(Files).Complete(r, false).Partial)
	assert.Len(t, r.Volumes, maxVolumes+1)
	assert.EqualValues(t, maxVolumes+1, r.Volumes[0])
}

func TestFiles_CountsEachFileOnce(t *testing.T) {
	var f Files
	for range 2 {
		f.Add([]*messages.HeldFile{
			{Row: 1, Tier: 1, Path: "/a", SizeBytes: 1}, {Row: 2, Tier: 1, Path: "/a", SizeBytes: 2}, // an old version
			{Row: 3, Tier: 3, Path: "/a", SizeBytes: 4, Tenant: "other"},
		})
	}
	volumes := answer(unchanged, "d", volume(1, 0, "d"))
	for more, want := range map[bool]string{false: "3 7 2, 2 3 1, 0 0 0, 1 4 1", true: "3 80 2, 2 80 1, 0 0 0, 1 4 1"} {
		var got []string
		r := f.Complete(volumes, more)
		for _, e := range append([]*messages.LossEffect{r.Total}, r.Tiers...) {
			got = append(got, fmt.Sprint(e.UnreadableFiles, e.UnreadableBytes, len(e.Samples)))
		}
		assert.Equal(t, want, strings.Join(got, ", "))
		assert.Equal(t, more, r.Partial)
	}
}

func TestWhyVoteIsNeeded_CountsOnlyWorkingVoters(t *testing.T) {
	planned := func(in *Input) { in.Cluster.Maintenance = []*messages.MaintenanceRow{{Host: "b"}} }
	down := func(in *Input) { in.Log[2].RecentlyActive = false }
	for name, c := range map[string]struct {
		changes []func(*Input)
		needed  string // of b, c and the learner d
	}{
		"all work":                        {nil, ""},
		"c is down":                       {[]func(*Input){down}, "b"},
		"c is behind":                     {[]func(*Input){func(in *Input) { in.Log[2].Behind = true }}, "b"},
		"b is in maintenance":             {[]func(*Input){planned}, "c"},
		"b is in maintenance, and c down": {[]func(*Input){planned, down}, "b"},
	} {
		in, needed := fiveHosts(), ""
		for _, change := range c.changes {
			change(&in)
		}
		for _, node := range []string{"b", "c", "d"} {
			if WhyVoteIsNeeded(in, node) != "" {
				needed += node
			}
		}
		assert.Equal(t, c.needed, needed, name)
	}
}
