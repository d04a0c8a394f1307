package simtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/volume"
)

// storedAs reports whether all records of clients have a scheme.
func (s *story) storedAs(scheme model.Scheme) bool {
	c := s.masterCatalog()
	return c != nil && !slices.ContainsFunc(allExtents(c), func(n *messages.NamedExtent) bool {
		row, _ := c.Volume(n.Extent.Volume)
		return n.Tenant == clientTenant && row.Scheme() != scheme
	})
}

func (p *probe) awaitScheme(scheme model.Scheme, within time.Duration) {
	p.t.Helper()
	for end := p.story.world.Elapsed() + within; !p.story.storedAs(scheme); p.story.world.Run(time.Second / 4) {
		if p.story.world.Elapsed() > end {
			c := p.story.masterCatalog()
			p.t.Fatalf("not stored as %q: %s; %v", scheme, describeVolumes(c), c.Jobs())
		}
	}
	require.Equal(p.t, "value 0", p.value("/models/0"))
	require.Empty(p.t, p.story.bad)
}

func TestStory_ConversionFollowsRulesAndHostsAcrossAFailover(t *testing.T) {
	narrow, wide := model.SchemeOf(2, 2), model.SchemeOf(3, 2)
	p := newCodedProbe(t, 4321, 5, "/models/", model.Replicated)
	for i := range 6 {
		p.large(fmt.Sprint("/models/", i), fmt.Sprint("value ", i), 4000)
	}
	p.setScheme("/models/", narrow)
	p.awaitScheme(narrow, 8*time.Second)

	old := p.story.master()
	p.host = p.story.other(old)
	p.setScheme("/models/", wide)
	old.turnOff(true)
	var job *messages.JobRow
	require.True(t, p.story.world.RunUntil(func() bool {
		if p.story.masterCatalog() != nil {
			jobs := p.jobs(messages.JobKind_CONVERSION)
			job = jobs[len(jobs)-1]
		}
		return len(job.GetBlockers()) > 0 && strings.Contains(job.Blockers[0], "needs 5 hosts, and 4 take")
	}, 30*time.Second))
	require.Zero(t, p.large("/models/late", "late", 4000).Volumes[0].Erasure)
	change := func(to messages.JobState) {
		m := &messages.ChangeJob{Header: p.header(), Id: job.Id, To: to}
		require.Nil(t, ask[*messages.ListJobsReply](p, gatewayPath, m).Error)
	}
	change(messages.JobState_PAUSED)
	old.turnOn()
	p.story.world.Run(15 * time.Second)
	require.False(t, p.story.storedAs(wide), "a paused job converts")
	change(messages.JobState_RUNNING)
	p.awaitScheme(wide, 15*time.Second)

	drain := func(cancel bool) {
		m := &messages.DrainWorker{Header: p.header(), Node: string(old.name), Cancel: cancel}
		require.Nil(t, ask[*messages.StartJobReply](p, gatewayPath, m).Error)
	}
	drain(false)
	p.awaitScheme(model.Replicated, 30*time.Second)
	require.True(t, p.story.world.RunUntil(func() bool { return len(p.holds(old)) == 0 }, time.Minute))
	drain(true)
	p.awaitScheme(wide, 15*time.Second)
	p.setScheme("/models/", model.Replicated)
	p.awaitScheme(model.Replicated, 8*time.Second)
	require.True(t, p.story.world.RunUntil(func() bool {
		return !slices.ContainsFunc(p.jobs(messages.JobKind_CONVERSION), (*messages.JobRow).Active)
	}, 10*time.Second))
}

func TestSpace_ASharedRecordGetsTheSafestSchemeOfItsRules(t *testing.T) {
	scheme := model.SchemeOf(2, 2) // survives two lost hosts, and the replicas of tier 2 only one
	w := newSpaceWorld(t, spaceParams{
		seed: 4323, nodes: 4, disk: largeDisk, dirs: []*directory{{prefix: "/sessions/", tier: 2}},
	})
	w.a.params.Erasure = true
	w.must(w.put("/sessions/plain", 4000))
	w.a.must(func(n *siteNode) error {
		_, err := n.edge.SetEncoding(n.ctx, &messages.SetEncoding{
			Tenant: clientTenant, Rule: &messages.EncodingRule{Prefix: "/sessions/coded/", Erasure: uint32(scheme)},
		})
		return err
	})
	unconverted := func() string { return w.a.unconverted(w.a.newestCatalog()) }
	w.must(w.copy("/sessions/plain", "/sessions/coded/copy"))
	require.Contains(t, unconverted(), `is not converted to "2+2"`)
	w.eventually(time.Minute, unconverted)
	require.True(t, w.a.storedAs(scheme))

	w.must(w.remove("/sessions/coded/copy"))
	w.eventually(time.Minute, unconverted)
	require.True(t, w.a.storedAs(model.Replicated))
}

func TestSpace_FullDisksAreConvertedAndThenCompactedWithAHostDown(t *testing.T) {
	scheme := model.SchemeOf(2, 2)
	w := newSpaceWorld(t, spaceParams{seed: 4322, nodes: 4, disk: fullAtReserve, dirs: plainDirs()})
	paths := w.fill("/models/")
	w.a.must(func(n *siteNode) error {
		_, err := n.edge.SetEncoding(n.ctx, &messages.SetEncoding{
			Tenant: clientTenant, Rule: &messages.EncodingRule{Prefix: "/models/", Erasure: uint32(scheme)},
		})
		return err
	})
	w.eventually(2*time.Minute, func() string {
		if c := w.a.newestCatalog(); !w.a.storedAs(scheme) {
			return fmt.Sprint("not converted: ", describeVolumes(c), c.Jobs())
		}
		return w.a.excess(w.disk)
	})
	more := w.fill("/models/")
	require.Greater(t, len(more), len(paths)/4)

	down := w.a.story.other(w.a.master())
	w.a.troubled = true
	down.turnOff(true)
	for i, path := range slices.Concat(paths, more) {
		if i%4 != 0 {
			w.must(w.remove(path))
		}
	}
	w.eventually(time.Minute, func() string { return problemOf(w.do(w.put("/models/again", 4*fillerBytes))) })
	down.turnOn()
	w.settle()
}

func TestStory_TheOtherRecordsLeaveACodedVolumeWithOneBeyondRepair(t *testing.T) {
	p := newCodedProbe(t, 4323, 4, "/models/", model.SchemeOf(2, 2))
	p.host = p.story.master()
	row, volumeOf := p.large("/models/lost", "lost", 8000).Volumes[0], func(path string) uint64 {
		return p.story.masterCatalog().Version(clientTenant, path, 0).Extents[0].Volume
	}
	for p.large("/models/0", "value 0", 1000).Volumes[0].Id != row.Id {
		require.Less(t, p.story.world.Elapsed(), time.Minute)
	}
	p.story.crashAll(false) // seals the volume
	require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute))
	p.waitReady()
	p.story.world.Run(5 * time.Second)
	for _, m := range row.Members[1:] {
		name := fmt.Sprintf("volumes/t1/%d.vol", row.Id)
		require.NoError(t, p.story.hostOf(m.Disk).node.FS().Damage(name, volume.DataStart+1500))
	}
	require.Nil(t, ask[*messages.StartJobReply](p, gatewayPath, &messages.StartScrub{Header: p.header()}).Error)
	moved := p.story.world.RunUntil(func() bool {
		return p.story.masterCatalog() != nil && volumeOf("/models/0") != row.Id
	}, time.Minute)
	now, _ := p.story.masterCatalog().Volume(row.Id)
	require.True(t, moved, "%v", now)
	require.Equal(t, row.Id, volumeOf("/models/lost"))
	require.Equal(t, "value 0", p.value("/models/0"))
}

func TestStory_ConversionCodesOnSeveralWorkers(t *testing.T) {
	p := newCodedProbe(t, 4321, 5, "/models/", model.SchemeOf(2, 2))
	for i := range 2 {
		p.large(fmt.Sprint("/models/", i), fmt.Sprint("value ", i), 4000)
		p.host = p.story.other(p.host)
	}
	p.setScheme("/models/", model.SchemeOf(3, 2))
	p.awaitScheme(model.SchemeOf(3, 2), 8*time.Second)
	c, primaries := p.story.masterCatalog(), make(map[string]bool)
	for _, n := range allExtents(c) {
		if row, _ := c.Volume(n.Extent.Volume); n.Tenant == clientTenant {
			primaries[row.Members[0].Disk] = true
		}
	}
	require.Len(t, primaries, 2)
}
