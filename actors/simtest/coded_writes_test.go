package simtest

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// newCodedProbe makes a cluster in which probe.large writes the files of a directory with a scheme.
func newCodedProbe(t *testing.T, seed uint64, nodes int, dir string, scheme model.Scheme) *probe {
	t.Helper()
	p := newProbeOf(t, Params{Seed: seed, Nodes: nodes, Still: true, Alike: true, Erasure: true, observe: observe})
	p.setScheme(dir, scheme)
	return p
}

// setScheme sets the rule of a directory. Replicated removes it.
func (p *probe) setScheme(dir string, scheme model.Scheme) {
	p.t.Helper()
	require.Nil(p.t, ask[*messages.MutationReply](p, gatewayPath, p.story.useScheme(p.header(), dir, scheme)).Error)
}

func TestStory_TheFirstWriteIsCodedAndSurvivesTwoLostHosts(t *testing.T) {
	scheme := model.SchemeOf(4, 2)
	p := newCodedProbe(t, 4301, 6, "/models/", scheme)
	p.host = p.story.master()
	r := p.large("/models/a", "coded", 4000)
	require.Equal(t, scheme, r.Volumes[0].Scheme())
	assert.EqualValues(t, p.host.name, r.Volumes[0].Members[0].Disk)
	assert.Equal(t, 2, r.Volumes[0].Tolerates((*messages.VolumeMember).GetVerified))
	assert.Zero(t, r.ErasureWanted)
	small := p.large("/models/small", "small", erasureMinBytes-1)
	assert.Zero(t, small.Volumes[0].Erasure+small.ErasureWanted)

	for _, m := range r.Volumes[0].Members[1:3] {
		p.story.hostOf(m.Disk).turnOff(true)
	}
	p.story.faultsEnded = true // so that a failed read is a violation
	r = p.large("/models/b", "replicated", 4000)
	assert.Zero(t, r.Volumes[0].Erasure)
	assert.EqualValues(t, scheme, r.ErasureWanted)
	assert.Equal(t, "coded", p.value("/models/a"))
}

func TestStory_ACodedWriteOfTier2WaitsForAllMembers(t *testing.T) {
	p := newCodedProbe(t, 4302, 3, "/sessions/", model.SchemeOf(2, 1))
	p.large("/sessions/a", "opens the volume", 4000)
	p.story.hosts[2].node.SlowDisk(50*time.Millisecond, time.Second)
	require.NotZero(t, p.large("/sessions/a", "coded", 4000).Volumes[0].Erasure)
	require.Empty(t, p.story.bad)
	p.story.crashAll(true)
	require.True(t, p.story.world.RunUntil(func() bool {
		c := p.story.masterCatalog()
		return c != nil && slices.ContainsFunc(c.Volumes(), func(v *messages.VolumeRow) bool {
			return v.Erasure != 0 && v.State == messages.VolumeState_SEALED
		})
	}, time.Minute))
	p.story.checkCopies()
	assert.Equal(t, "coded", p.value("/sessions/a"))
}

func TestStory_ADrainSealsACodedVolumeAndMovesItsFragment(t *testing.T) {
	p := newCodedProbe(t, 4303, 4, "/sessions/", model.SchemeOf(2, 1))
	old := p.large("/sessions/a", "coded", 4000).Volumes[0]
	drained := old.Members[1].Disk
	p.send(gatewayPath, &messages.DrainWorker{Header: p.header(), Node: drained})
	require.True(t, p.story.world.RunUntil(func() bool {
		row, _ := p.story.masterCatalog().Volume(old.Id)
		p.story.checkCopiesRows(p.story.masterCatalog())
		return row.MemberOn(drained) == nil
	}, time.Minute))
	assert.Equal(t, "coded", p.value("/sessions/a"))
	assert.Equal(t, old.Erasure, p.large("/sessions/b", "elsewhere", 4000).Volumes[0].Erasure)
}
