package simtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/link"
	"tiercel/messages"
)

// newLinkedSites returns two sites with a link that is in sync.
func newLinkedSites(t *testing.T, p linkParams) *twoSites {
	w := newTwoSites(t, p)
	w.addLink()
	w.inSync()
	return w
}

// eachDirection plays a story in which the driver sends, and one in which it fetches.
func eachDirection(t *testing.T, p linkParams, play func(t *testing.T, w *twoSites, from, to *site)) {
	p.twoWay = true
	for i, name := range []string{"sent", "fetched"} {
		t.Run(name, func(t *testing.T) {
			w := newLinkedSites(t, p)
			play(t, w, w.sites()[i], w.sites()[1-i])
		})
	}
}

// endsWith lets the sites converge, and requires these files, in the order of their paths, and these conflicts.
func (w *twoSites) endsWith(files []*edit, conflicts ...*edit) {
	w.t.Helper()
	current, kept := w.converge()
	require.Equal(w.t, fmt.Sprint(files), fmt.Sprint(current), "other files have won")
	require.Equal(w.t, fmt.Sprint(conflicts), fmt.Sprint(kept), "other conflicts are kept")
}

func (s *site) requireReadOnly() {
	s.both.t.Helper()
	err := s.try(func(n *siteNode) error { return n.change(linkedDir+"refused", writing(smallBytes)) })
	require.ErrorContains(s.both.t, err, "read-only here")
}

func isStore(call *messages.LinkCall) bool { return call.GetStore() != nil }

func TestLink_FilesFromBeforeAreCopiedBeforeItSaysSo(t *testing.T) {
	w := newTwoSites(t, linkParams{seed: 1})
	w.wan.delay = 400 * time.Millisecond
	var files []*edit
	for i, size := range []int{0, smallBytes, pieceBytes, largeBytes, hugeBytes} {
		files = append(files, w.a.change(fmt.Sprint(i), writing(size)))
	}
	w.addLink()
	w.b.requireReadOnly()
	w.endsWith(files)
}

func TestLink_TheFirstCopyIsNotCompleteWithoutAFileThatChangedDuringIt(t *testing.T) {
	w := newTwoSites(t, linkParams{seed: 2, limit: 4 * pieceBytes})
	w.a.change("file", writing(smallBytes))
	w.addLink()
	w.endsWith([]*edit{w.a.change("file", writing(hugeBytes))})
}

func TestLink_MovesAndChangesOfTierSendNoContent(t *testing.T) {
	eachDirection(t, linkParams{seed: 3}, func(t *testing.T, w *twoSites, from, to *site) {
		for _, size := range []int{smallBytes, hugeBytes} {
			name := fmt.Sprint(size)
			from.change(name, writing(size))
			w.inSync()
			from.change(name, moving(name+"-moved"))
			w.inSync()
			to.change(name+"-moved", retiering)
		}
		w.converge()
		require.Equal(t, smallBytes+hugeBytes, w.wan.content)
	})
}

func TestLink_ALargeFileKeepsToTheBandwidthAndResumesAfterBothSitesLostPower(t *testing.T) {
	const size = 60 * pieceBytes
	eachDirection(t, linkParams{seed: 4, limit: 8 * pieceBytes}, func(t *testing.T, w *twoSites, from, to *site) {
		to.must(func(n *siteNode) error { return n.setQuota(size * 5 / 4) }) // its parts must not count twice
		file := from.change("large", writing(size))
		w.until("most of it is sent", func() bool { return w.wan.content > size*3/4 })
		from.crashAll(true)
		to.crashAll(true)
		w.endsWith([]*edit{file})
		require.LessOrEqual(t, w.wan.content, size+8*pieceBytes, "more than the parts in flight was sent again")
	})
}

func TestLink_FilesOverTheQuotaAreHeldAndStopNoOthers(t *testing.T) {
	eachDirection(t, linkParams{seed: 5}, func(t *testing.T, w *twoSites, from, to *site) {
		to.must(func(n *siteNode) error { return n.setQuota(pieceBytes - 1) })
		files := []*edit{from.change("1", writing(pieceBytes)), from.change("2", writing(largeBytes))}
		from.reach(link.StateHeld)
		files = append(files, from.change("3", writing(smallBytes)))
		w.world.Run(8 * time.Second)
		arrived, _ := to.contents(linkedDir)
		require.True(t, slices.Equal(files[2:], arrived), "%v", arrived)
		require.EqualValues(t, 2, to.status().Held)
		to.must(func(n *siteNode) error { return n.setQuota(0) })
		w.endsWith(files)
	})
}

func TestLink_ALargeFileOverTheQuotaDoesNotFillItWithParts(t *testing.T) {
	w := newLinkedSites(t, linkParams{seed: 14})
	w.b.must(func(n *siteNode) error { return n.setQuota(12 * pieceBytes) })
	w.a.change("large", writing(hugeBytes))
	w.a.reach(link.StateHeld)
	small := w.a.change("small", writing(smallBytes))
	w.until("the small file arrives", func() bool { return w.b.due[small] != "" })
	require.Equal(t, smallBytes, w.wan.content)
}

func TestLink_AWalkOfSeveralPagesFindsTheFilesOfBothSites(t *testing.T) {
	w := newTwoSites(t, linkParams{seed: 15, twoWay: true})
	var files []*edit
	for i := range 340 { // a page holds about 140 of these paths; first b has more of them, then a
		s := w.a
		if (i < 170) == (i%10 != 0) {
			s = w.b
		}
		files = append(files, s.change(fmt.Sprintf("%03d%s", i, strings.Repeat("/directory", 95)), writing(1)))
	}
	w.addLink()
	w.endsWith(files)
}

func TestLink_AWriteThatArrivesAfterItsDeletionStaysDeleted(t *testing.T) {
	w := newLinkedSites(t, linkParams{seed: 6})
	w.wan.detain = isStore
	w.a.change("file", writing(smallBytes))
	w.until("it is on the line", func() bool { return len(w.wan.detained) > 0 })
	w.a.change("file", deleting)
	w.inSync()
	w.deliverDetained()
	w.world.Run(time.Second)
	w.endsWith(nil)
}

func TestLink_AnEditThatKnewOfAnotherWinsAlthoughItsClockIsAYearBehind(t *testing.T) {
	eachDirection(t, linkParams{seed: 7}, func(_ *testing.T, w *twoSites, from, to *site) {
		w.setBack(year, to)
		from.change("deleted", writing(smallBytes))
		from.change("replaced", writing(smallBytes))
		w.inSync()
		to.change("deleted", deleting)
		w.endsWith([]*edit{to.change("replaced", writing(smallBytes))})
	})
}

func TestLink_TheLaterEditWinsAfterAClockThatWasAYearAhead(t *testing.T) {
	eachDirection(t, linkParams{seed: 7}, func(_ *testing.T, w *twoSites, from, to *site) {
		from.setClocks(year)
		from.change("same", writing(smallBytes))
		w.until("the edit from the future arrives", func() bool {
			return to.master().catalog.Version(clientTenant, linkedDir+"same", 0) != nil
		})
		w.world.Run(time.Second)
		w.setBack(0, from)
		w.wan.cuts++
		var won, lost []*edit
		for _, name := range []string{"other", "same"} {
			from.change(name, writing(smallBytes))
			from.change(name, writing(smallBytes)) // the number of edits must not count
			lost = append(lost, from.change(name, writing(smallBytes)))
			won = append(won, to.change(name, writing(smallBytes)))
		}
		w.wan.cuts--
		w.endsWith(won, lost...)
	})
}

// setBack sets the clocks of idle sites behind the true time, and waits until the reports have the new times.
func (w *twoSites) setBack(by time.Duration, sites ...*site) {
	for _, s := range sites {
		s.setClocks(-by)
	}
	w.world.Run(2 * link.ReportEvery)
}

func TestLink_OfTwoEditsWithTheSameTimeOneWinsInBothSites(t *testing.T) {
	w := newLinkedSites(t, linkParams{seed: 8, twoWay: true})
	w.a.change("file", writing(smallBytes))
	w.inSync()
	w.setBack(time.Minute, w.a, w.b) // both count on from the stamp of that write
	w.wan.cuts++
	one, other := w.a.change("file", writing(smallBytes)), w.b.change("file", writing(smallBytes))
	w.until("both stamps are seen", func() bool { return one.stamp != nil && other.stamp != nil })
	require.Equal(t, one.stamp.TimeUs, other.stamp.TimeUs)
	w.wan.cuts--
	_, conflicts := w.converge()
	require.Len(t, conflicts, 1)
}

func TestLink_CompactionDoesNotBringBackAFileThatTheOtherSiteDeleted(t *testing.T) {
	w := newLinkedSites(t, linkParams{seed: 9, twoWay: true})
	file := w.a.change("file", writing(smallBytes))
	volume := func() uint64 {
		row, _ := w.a.master().catalog.Stat(clientTenant, file.path)
		return row.Extents[0].Volume
	}
	w.inSync()
	w.wan.cuts++
	w.b.change("file", deleting)
	before := volume()
	for range 20 {
		w.a.change("filler", writing(hugeBytes))
	}
	w.a.change("filler", deleting)
	w.until("the file is compacted", func() bool { return volume() != before })
	w.wan.cuts--
	w.endsWith(nil)
}

func TestLink_ClientsDoNotNoticeACutOfHours(t *testing.T) {
	w := newLinkedSites(t, linkParams{seed: 10})
	w.wan.cuts++
	for range 6 {
		for range 10 {
			w.a.must((*siteNode).changeAny)
		}
		w.world.Run(time.Second)
		for _, s := range w.sites() { // their clocks keep running, and idle time costs nothing
			s.hosts[0].node.Pause(30 * time.Minute)
		}
		w.world.Run(30*time.Minute + 5*time.Second)
	}
	for _, s := range w.sites() {
		require.InDelta(t, 3*3600, s.reach(link.StateDisconnected).LagMs/1000, 60, "seconds of lag in %s", s.name)
	}
	w.wan.cuts--
	_, conflicts := w.converge()
	require.Empty(t, conflicts)
}

func (s *site) takesWrites() bool {
	page, _ := s.master().catalog.ReadLink(&messages.LinkRef{Name: linkName}, nil, 0)
	return link.Writable(page.Link)
}

func TestLink_ASwitchHandsOverOnlyWhenTheTargetHasEverything(t *testing.T) {
	w := newLinkedSites(t, linkParams{seed: 11, limit: 8 * pieceBytes})
	var file *edit
	for _, source := range w.sites() {
		file = source.change("file", writing(hugeBytes))
		w.a.must((*siteNode).reverse)
		w.until("the target takes writes", source.other.takesWrites)
		source.other.expect(w.world.Elapsed(), "it became the source")
		w.inSync()
		source.requireReadOnly()
	}
	w.endsWith([]*edit{file})
}

func TestLink_APromotedSiteWinsAgainstTheOldSourceThatStillWrites(t *testing.T) {
	w := newLinkedSites(t, linkParams{seed: 12})
	w.a.change("both", writing(smallBytes))
	w.inSync()
	w.wan.cuts++
	unsent := w.a.change("unsent", writing(largeBytes))
	w.b.must((*siteNode).promote)
	winner := w.b.change("both", writing(smallBytes))
	w.world.Run(time.Second)
	loser := w.a.change("both", writing(smallBytes))
	w.wan.cuts--
	w.endsWith([]*edit{winner, unsent}, loser)
	w.a.requireReadOnly()
}

func TestLink_ARestoredSiteGetsBackWhatItForgot(t *testing.T) {
	for i, name := range []string{"source recovered", "target recovered", "source rolled back", "target rolled back"} {
		t.Run(name, func(t *testing.T) {
			w := newLinkedSites(t, linkParams{seed: 13})
			w.a.change("deleted", writing(smallBytes))
			w.a.change("replaced", writing(smallBytes))
			w.inSync()
			s := w.sites()[i%2]
			backup := s.backUp()
			w.a.change("deleted", deleting)
			files := []*edit{w.a.change("new", writing(largeBytes)), w.a.change("replaced", writing(smallBytes))}
			w.inSync()
			s.restore(backup, i < 2)
			w.endsWith(files)
		})
	}
}
