package simtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// These stories reproduce seeds in which a checker reported a violation although the cluster was correct.

func TestStory_TheCheckersWaitForACatalogThatIsReloading(t *testing.T) {
	p := newProbe(t, 4400)
	s := p.story
	require.Nil(t, p.put("/models/a", "a", nil).Error)
	for _, check := range []func(){s.checkState, s.checkCopies} {
		s.world.Run(time.Second)
		p.host.node.Fail(messages.CatalogPath)
		for steps := 0; s.catalogAt(0) != nil; steps++ {
			require.Less(t, steps, 100_000, "the catalog is never behind")
			s.world.Run(10 * time.Microsecond)
		}
		check()
		require.Empty(t, s.bad)
		require.NotNil(t, s.catalogAt(0), "the checker did not wait")
	}
}

func TestStory_DamageToAnOpenVolumeIsAViolationOnlyAfterTheScrub(t *testing.T) {
	for _, scrubbed := range []bool{false, true} {
		p := newProbeOf(t, Params{Seed: 4401, Nodes: 3, Still: true, NoArchive: true})
		s := p.story
		s.world.Run(5 * time.Second) // new volumes get three replicas
		put := p.put("/models/a", "a", nil)
		require.Nil(t, put.Error)
		s.world.Run(time.Second)

		e := put.Row.Extents[0]
		lastByte := int64(e.Offset+e.RecordBytes) - 1
		require.NoError(t, p.host.node.FS().Damage(fmt.Sprintf("volumes/t1/%d.vol", e.Volume), lastByte))
		s.corruptedOn[e.Volume], s.scrubbed = string(p.host.name), scrubbed
		s.checkState()
		require.Equal(t, scrubbed, len(s.bad) > 0, "violations: %v", s.bad)
	}
}
