package simtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/link"
	"tiercel/messages"
)

// current returns the edit that made the site's file of this name, or nil.
func (s *site) current(name string) *edit {
	row, _ := s.newestCatalog().Stat(clientTenant, linkedDir+name)
	return s.both.editOf(linkedDir+name, row)
}

func TestLink_AFileThatIsReplacedFasterThanARoundTripArrivesRegularly(t *testing.T) {
	p := linkParams{seed: 16, nodes: [2]int{1, 3}}
	for name, sizes := range map[string][]int{
		"small": {smallBytes}, "large": {largeBytes}, "huge": {hugeBytes}, "mixed": {hugeBytes, 0, largeBytes, 1},
	} {
		t.Run(name, func(t *testing.T) {
			eachDirection(t, p, func(t *testing.T, w *twoSites, from, to *site) {
				from.change("erased", writing(smallBytes))
				w.inSync()
				w.wan.delay = 150 * time.Millisecond
				last := from.change("busy", writing(sizes[0]))
				from.change("erased", deleting)
				for range 3 {
					for since := w.world.Elapsed(); to.current("busy") == nil || to.current("busy").ackedAt < since; {
						require.Less(t, w.world.Elapsed()-since, 30*time.Second, "no recent version arrives")
						last = from.change("busy", writing(sizes[len(w.edits)%len(sizes)]))
						w.world.Run(70 * time.Millisecond)
					}
				}
				require.Nil(t, to.current("erased"), "the deletion is blocked")
				w.endsWith([]*edit{last})
			})
		})
	}
}

// handOver makes another node the master. The old master's process stays alive.
func (s *site) handOver() {
	old := s.master()
	n := s.nodes[old]
	nodes, rows := old.catalog.Workers()
	next := rows[(slices.Index(nodes, string(n.Node()))+1)%len(rows)]
	n.Go(func() {
		n.Ask(n.ctx, n.Local(messages.LogPath),
			&messages.TransferLeadership{Header: &messages.Header{}, RaftId: next.RaftId})
	})
	s.both.until("another node is the master", func() bool { return s.master() != nil && s.master() != old })
}

func TestLink_AfterAChangeOfMasterTheCurrentVersionArrivesAndNoPartsRemain(t *testing.T) {
	const size = 100 * pieceBytes
	for _, how := range []string{"handover", "kill"} {
		for _, next := range []int{hugeBytes, smallBytes, -1} { // -1: the file is deleted
			p := linkParams{seed: 17, nodes: [2]int{3, 3}, limit: 8 * pieceBytes}
			t.Run(fmt.Sprint(how, next), func(t *testing.T) {
				eachDirection(t, p, func(t *testing.T, w *twoSites, from, to *site) {
					w.world.Run(10 * time.Second) // the walks of the new clusters end
					from.change("file", writing(size))
					w.until("a part of it is sent", func() bool { return w.wan.content > size/5 })
					var want *edit
					var files []*edit
					if next < 0 {
						from.change("file", deleting)
					} else {
						want = from.change("file", writing(next))
						files = append(files, want)
					}
					w.world.Run(2 * time.Second)
					if from.troubled = true; how == "kill" {
						from.crash(from.master(), false)
					} else {
						from.handOver()
					}
					began := w.world.Elapsed()
					w.until("the current version arrives", func() bool { return to.current("file") == want })
					require.Less(t, w.world.Elapsed()-began, 30*time.Second)
					w.endsWith(files)
					require.Empty(t, uploadsIn(to.newestCatalog()), "parts of the old version remain")
				})
			})
		}
	}
}

func TestLink_AWriteUnderAClockThatWasAheadIsNotClaimedBeforeItArrives(t *testing.T) {
	w := newLinkedSites(t, linkParams{seed: 18})
	w.wan.cuts++
	w.a.setClocks(year)
	file := w.a.change("file", writing(smallBytes))
	w.a.setClocks(0)
	for range 2 { // before and after the log has the corrected time
		w.world.Run(time.Second)
		require.LessOrEqual(t, w.a.status().CompleteUntilUnixMs, w.world.Now().Add(-time.Second).UnixMilli(),
			"complete_until claims the write")
		w.world.Run(35 * time.Second)
	}
	w.wan.cuts--
	w.endsWith([]*edit{file})
	require.Equal(t, link.StateInSync, w.a.status().State)
}
