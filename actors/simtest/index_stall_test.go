package simtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// An index that waits for room on its disk blocks the catalog's actor, while the log still works.
func TestStory_AMasterWhoseIndexStallsHandsOverToAVoterThatWorks(t *testing.T) {
	for _, c := range []struct{ nodes, stalled int }{{3, 1}, {3, 2}, {5, 4}} {
		t.Run(fmt.Sprint(c.stalled, " of ", c.nodes), func(t *testing.T) {
			p := newProbeOf(t, Params{Seed: 4300, Nodes: c.nodes, Still: true})
			s := p.story
			s.world.Run(25 * heartbeatInterval) // leadership has moved to the best candidate
			first := s.master()
			others := slices.DeleteFunc(slices.Clone(s.hosts), func(h *host) bool { return h == first })
			stalled := append(others[:c.stalled-1:c.stalled-1], first)
			for _, h := range stalled {
				h.node.Stall(messages.CatalogPath, 2*time.Minute)
			}
			p.host = others[len(others)-1]
			term := p.host.catalog.Cluster().Term
			require.Nil(t, p.put("/models/a", "a", nil).Error, "the write waits for the stalled master")

			for i := range 60 {
				s.world.Run(time.Second)
				require.Nil(t, p.put(fmt.Sprint("/models/", i), "b", nil).Error)
			}
			require.Equal(t, term+1, p.host.catalog.Cluster().Term, "a stalled voter has led")
			refusal := ask[*messages.PromoteWorkerReply](p, gatewayPath,
				&messages.PromoteWorker{Header: p.header(), Node: string(first.name)})
			require.Contains(t, refusal.GetError().GetMessage(), "check the disk of its index")

			s.world.Run(time.Minute)
			p.host = first
			require.Nil(t, p.put("/models/b", "b", nil).Error)
		})
	}
}
