package coordinator

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	rules "tiercel/cluster/volumes"
	"tiercel/messages"
)

func TestCoordinator_CriticalWritesWaitAtEachStepOfGrowth(t *testing.T) {
	c, now := New(Config{}), time.Unix(1000, 0)
	c.usableByID[1] = usableVolume{replicas: []string{"a"}, replacementPending: true}
	c.usableByID[2] = usableVolume{replicas: []string{"a", "b"}, replacementPending: true}
	assert.True(t, c.awaitCopies(now, 1))
	now = now.Add(copiesTimeout)
	assert.False(t, c.awaitCopies(now, 1))
	assert.True(t, c.awaitCopies(now, 2), "the second worker was usable, and a third has joined")
	now = now.Add(copiesTimeout)
	assert.False(t, c.awaitCopies(now, 1))
	assert.False(t, c.awaitCopies(now, 2))
}

func TestCoordinator_ASmallWriteStaysOnItsEntryNodeIfThatIsDistant(t *testing.T) {
	const elsewhere, local = 1, 2
	type write struct {
		peers  *messages.DiskView
		volume *placement.Open
		item   *messages.BeginItem
	}
	for name, test := range map[string]struct {
		change func(write)
		want   uint64
	}{
		"distant":          {func(write) {}, local},
		"near":             {func(w write) { w.peers.LatencyMicros-- }, elsewhere},
		"a reserve":        {func(w write) { w.volume.Reserve = true }, elsewhere},
		"worse disks":      {func(w write) { w.volume.Deficit = 1 }, elsewhere},
		"a sync to share":  {func(w write) { w.volume.Outstanding = placement.GatherBytes - 10 }, local},
		"a backlog":        {func(w write) { w.volume.Outstanding = placement.GatherBytes - 9 }, elsewhere},
		"after a failure":  {func(w write) { w.item.Avoid = []uint64{9} }, elsewhere},
		"an older gateway": {func(w write) { w.item.SmallFrom = "" }, elsewhere},
	} {
		c := New(Config{})
		peers := &messages.DiskView{LatencyMicros: distantPeers.Microseconds()}
		volumes := []placement.Open{{Volume: elsewhere}, {Volume: local, End: 100}}
		item := &messages.BeginItem{Tier: uint32(model.TierCritical), Bytes: 10, SmallFrom: "b"}
		test.change(write{peers, &volumes[1], item})
		c.Scores = map[string]*messages.DiskView{"a": peers, "b": peers}
		c.SetUsable([]rules.Usable{
			{Volume: elsewhere, Replicas: []string{"a", "b"}}, {Volume: local, Replicas: []string{"b", "a"}},
		}, nil)
		i, _ := c.choose(time.Unix(1000, 0), volumes, item, 0)
		assert.Equal(t, test.want, volumes[i].Volume, name)
	}
}
