package simtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

func TestTakeOver_ThePlanSaysWhatOnlyTheMembersLeftBehindHold(t *testing.T) {
	p := newProbeWith(t, Params{Seed: 970, Nodes: 2}, func(p *probe) {
		for n := range 2 { // with equal disks, so that both get files of which there is one copy
			h := &host{story: p.story, number: n + 1, name: model.NodeID(fmt.Sprintf("n-%d", n+1))}
			h.tune = func(opt *actors.Options) { opt.Worker.DiskType = "ssd" }
			p.story.hosts = append(p.story.hosts, h)
			h.node = p.story.world.AddNode(h.name, vfs.NewMemFS(970<<8+uint64(n)), 1, h.boot)
			h.keepUp()
		}
	})
	old, standby := p.story.master(), p.story.standby()
	require.NotNil(t, standby)
	p.host = old
	p.story.world.Run(3 * time.Second) // volumes of the time when the master was alone are sealed
	paths := make([]string, 0, 24)
	for n := range 24 {
		paths = append(paths, fmt.Sprintf("/mixed/%d", n))
		tier := model.TierRebuildable // one copy each
		if n%3 == 0 {
			tier = model.TierCritical // both have it
		}
		p.sendTier(paths[n], "value "+paths[n], tier)
		p.story.world.Run(100 * time.Millisecond)
	}
	p.story.world.Run(3 * time.Second)
	want, cat := int64(0), old.catalog
	for _, path := range paths {
		row, there := cat.Stat(clientTenant, path)
		require.True(t, there, path)
		if slices.ContainsFunc(row.Extents, func(e *messages.Extent) bool {
			v, _ := cat.Volume(e.Volume)
			return !slices.ContainsFunc(v.Members, func(m *messages.VolumeMember) bool {
				return m.Disk == string(standby.name)
			})
		}) {
			want++
		}
	}
	old.turnOff(false)
	standby.turnOff(false)
	plan, err := actors.TakeOver(standby.node.FS(), nil, randomReader{p.story.random}, actors.TakeoverPlan)
	require.NoError(t, err)
	require.NotNil(t, plan.Left, plan.LeftUnknown)
	assert.Equal(t, want, plan.Left.Files)
	assert.Positive(t, plan.Left.Files, "some are stored only on the old master")
	assert.Less(t, plan.Left.Files, int64(len(paths)), "and some do not")
	assert.Positive(t, plan.Left.Volumes)
	assert.GreaterOrEqual(t, plan.Left.Bytes, uint64(100*plan.Left.Files))

	// The standby's disk was rolled back and has not caught up, but according to the catalog it holds the critical
	// files.
	fs := standby.node.FS()
	copies, err := fs.List("volumes/t1")
	require.NoError(t, err)
	for _, name := range copies {
		require.NoError(t, fs.Remove("volumes/t1/"+name))
	}
	plan, err = actors.TakeOver(fs, nil, randomReader{p.story.random}, actors.TakeoverPlan)
	require.NoError(t, err)
	assert.Equal(t, want+int64(len(paths)/3), plan.Left.Files, "the master alone has them")
}
