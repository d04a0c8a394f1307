package placement_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/placement"
	"tiercel/messages"
)

func TestTraffic_TheHighestScoreWinsUnlessItsDiskOrLinkIsBusy(t *testing.T) {
	disks := []string{"a.1", "a.2", "b.1", "b.2", "c.1", "c.2", "d.1", "d.2"}
	var rows []*messages.WorkerRow
	for _, disk := range disks {
		rows = append(rows, &messages.WorkerRow{Host: messages.NodeOf(disk), State: messages.WorkerState_HEALTHY})
	}
	for name, tc := range map[string]struct {
		inFlight []string
		want     int
		why      string
	}{
		"idle":         {nil, 0, "^$"},
		"an even load": {disks, 0, "^$"},
		"its disk":     {[]string{"a.1"}, 1, `^it has more than its share .*\(800 %`},
		"its link":     {[]string{"a.2 b.2"}, 1, `^the link of its host .*\(400 %`},
	} {
		traffic := placement.NewTraffic(disks, rows)
		for _, members := range tc.inFlight {
			traffic.Add(strings.Fields(members), 1000, 0)
		}
		got, _ := placement.Choose([]placement.Open{
			{Volume: 2, Excess: traffic.Excess("", []string{"a.1", "b.1"}, 1000)},
			{Volume: 1, Excess: traffic.Excess("", []string{"c.1", "d.1"}, 1000), Deficit: 1},
		}, nil)
		assert.Equal(t, tc.want, got, name)
		assert.Regexp(t, tc.why, traffic.WhyBusy("a.1"), name)
	}
}

func TestTraffic_AnIdleDiskAttractsNoBacklogToAFullLink(t *testing.T) {
	disks := []string{"a.1", "b.1", "c.1", "a.new"}
	var rows []*messages.WorkerRow
	for _, disk := range disks {
		rows = append(rows, &messages.WorkerRow{Host: messages.NodeOf(disk), State: messages.WorkerState_HEALTHY})
	}
	traffic := placement.NewTraffic(disks, rows)
	traffic.AddBacklog("a.new", 1<<20)
	assert.Empty(t, traffic.WhyBusy("a.new"), "its host keeps up")

	var lags []*messages.FollowerLag
	for _, disk := range disks[:3] {
		lags = append(lags, &messages.FollowerLag{Disk: disk, LagBytes: 32 << 20, LagMs: 5000})
	}
	traffic.AddLags(lags)
	traffic.AddBacklog("a.new", 1<<20)
	assert.Greater(t, traffic.Excess("", []string{"b.1", "a.new"}, 1000),
		traffic.Excess("", []string{"b.1", "c.1"}, 1000))
}

func TestTraffic_AWriteFromTheHostOfItsPrimaryDoesNotUseTheInboundLink(t *testing.T) {
	disks := []string{"a.1", "b.1", "c.1", "d.1", "new.1"}
	var rows []*messages.WorkerRow
	for _, disk := range disks {
		rows = append(rows, &messages.WorkerRow{Host: messages.NodeOf(disk), State: messages.WorkerState_HEALTHY})
	}
	for entry, local := range map[string]bool{"b": true, "d": false, "": false} {
		traffic := placement.NewTraffic(disks, rows)
		traffic.Add([]string{"b.1", "new.1"}, 1000, traffic.Local(entry, "b.1", 1000))
		toOld := traffic.Excess("a", []string{"a.1", "b.1"}, 1000)
		assert.Equal(t, local, toOld < traffic.Excess("a", []string{"a.1", "new.1"}, 1000), "from %q", entry)
	}
}

func TestTraffic_TheBacklogOfADiskSendsWritesToAnIdleDiskOfItsHost(t *testing.T) {
	disks := []string{"a.1", "b.1", "c.1", "d.1", "a.new"}
	var rows []*messages.WorkerRow
	var lags []*messages.FollowerLag
	for _, disk := range disks {
		rows = append(rows, &messages.WorkerRow{Host: messages.NodeOf(disk), State: messages.WorkerState_HEALTHY})
		if disk != "a.new" {
			lags = append(lags, &messages.FollowerLag{Disk: disk, LagBytes: 1 << 20, LagMs: 5000})
		}
	}
	traffic := placement.NewTraffic(disks, rows)
	traffic.AddLags(lags)
	assert.Less(t, traffic.Excess("", []string{"b.1", "a.new"}, 1000), traffic.Excess("", []string{"b.1", "a.1"}, 1000))
	assert.Contains(t, traffic.WhyBusy("a.1"), "it has more than its share")
	assert.Empty(t, traffic.WhyBusy("b.1"))
}
