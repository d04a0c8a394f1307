package durability

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestIsSingleHost_OnlyAnOperatorChangesIt(t *testing.T) {
	const healthy = messages.WorkerState_HEALTHY
	for name, c := range map[string]struct {
		second *messages.DiskRow   // of the worker a
		other  *messages.WorkerRow // may be nil
		want   bool
	}{
		"two disks":                   {&messages.DiskRow{}, nil, true},
		"one has failed":              {&messages.DiskRow{State: messages.DiskState_DISK_FAILED}, nil, true},
		"one is being drained":        {&messages.DiskRow{Draining: true}, nil, true},
		"one was replaced":            {&messages.DiskRow{State: messages.DiskState_DISK_REPLACED}, nil, false},
		"a second worker":             {&messages.DiskRow{}, &messages.WorkerRow{State: healthy}, false},
		"the second is being drained": {&messages.DiskRow{}, &messages.WorkerRow{State: healthy, Draining: true}, true},
		"the second is down for long": {
			&messages.DiskRow{}, &messages.WorkerRow{State: messages.WorkerState_DECOMMISSIONED}, false,
		},
		"the second has left": {&messages.DiskRow{}, &messages.WorkerRow{State: messages.WorkerState_LEFT}, true},
	} {
		c.second.Id = "a.2"
		workers := map[string]*messages.WorkerRow{
			"a": {State: healthy, MetadataOnly: true, Disks: []*messages.DiskRow{{Id: "a.1"}, c.second}},
		}
		if c.other != nil {
			workers["b"] = c.other
		}
		assert.Equal(t, c.want, IsSingleHost(&messages.Settings{AcrossDisks: true}, workers), name)
	}
}

func clusterOf(acrossDisks, singleHost bool) *messages.ClusterRow {
	return &messages.ClusterRow{SingleHost: singleHost, Settings: &messages.Settings{AcrossDisks: acrossDisks}}
}

func TestIsSingleHost_NeedsTheSetting(t *testing.T) {
	workers := map[string]*messages.WorkerRow{"a": {Disks: []*messages.DiskRow{{Id: "a.1"}, {Id: "a.2"}}}}
	assert.True(t, IsSingleHost(&messages.Settings{AcrossDisks: true}, workers))
	assert.False(t, IsSingleHost(&messages.Settings{}, workers))
}

func TestDomainOf_IsTheDiskOnASingleHostAndForVolumesThatMayShareHosts(t *testing.T) {
	type row = messages.VolumeRow
	for name, c := range map[string]struct {
		cluster         *messages.ClusterRow
		row             *row
		domain, counted Level
	}{
		"an ordinary volume":         {clusterOf(true, false), &row{}, Host, Host},
		"the cluster has one host":   {clusterOf(true, true), &row{}, Disk, Host},
		"the members share hosts":    {clusterOf(true, false), &row{SharesHosts: true}, Disk, Disk},
		"a volume of the archive":    {clusterOf(true, false), &row{Archive: true}, Disk, Host},
		"the setting was turned off": {clusterOf(false, false), &row{SharesHosts: true}, Host, Disk},
	} {
		assert.Equal(t, c.domain, DomainOf(c.cluster, c.row), name)
		assert.Equal(t, c.counted, Counted(c.row), name)
	}
}

func TestSameDomains_ComparesTheSettingAndTheNumberOfHosts(t *testing.T) {
	assert.True(t, SameDomains(clusterOf(true, false), clusterOf(true, false)))
	assert.False(t, SameDomains(clusterOf(true, false), clusterOf(true, true)))
	assert.False(t, SameDomains(clusterOf(true, false), clusterOf(false, false)))
}

func TestForMove_SharesHostsOnlyIfTheContentWouldOtherwiseSurviveLess(t *testing.T) {
	for name, c := range map[string]struct {
		acrossDisks bool
		hosts       int
		now         Survival
		want        Level
	}{
		"the hosts are too few":            {true, 2, Survival{2, 0, 0, 0}, Disk},
		"there are enough hosts":           {true, 3, Survival{2, 0, 0, 0}, Host},
		"the content is on separate hosts": {true, 2, Survival{1, 1, 0, 0}, Host},
		"the setting is off":               {false, 2, Survival{2, 0, 0, 0}, Host},
	} {
		shape := topologyOf(c.hosts, 3).ForMove(clusterOf(c.acrossDisks, false), c.now, Shape{3, 1, 1})
		assert.Equal(t, c.want, shape.Domain(), name)
	}
}

func TestTopology_CountsInTheFailureDomainOfAShape(t *testing.T) {
	disks := topologyOf(2, 2)
	for domain, want := range map[Level]struct {
		count int
		id    string
	}{Disk: {4, "d"}, Host: {2, "h"}} {
		needs, has := disks.Shortfall(Shape{5, 1, 1}.By(domain))
		assert.Equal(t, []int{5, want.count, want.count}, []int{needs, has, disks.Count(domain)}, domain)
		assert.Equal(t, want.id, Location{Host: "h", Disk: "d"}.DomainID(domain))
	}
}

func TestCrowded_MeansMoreMembersOnAHostThanTheSchemeAllows(t *testing.T) {
	locate := Listed(nil, Down{})
	assert.False(t, Crowded(replicasOn("a.1", "b.1"), locate))
	assert.True(t, Crowded(replicasOn("a.1", "a.2"), locate))
}
