package simtest

import (
	"bytes"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/link"
	"tiercel/messages"
)

// status returns the link's status, or nil, and holds both sites to what it says.
func (n *siteNode) status() *messages.LinkStatus {
	s, w, began := n.site, n.site.both, n.site.world.Elapsed()
	status, err := n.links.Status(n.ctx, linkName)
	if err != nil {
		return nil
	}
	seenAt := min(began, s.other.moment(status.Link.Report.Peer.GetNowUnixMs()))
	if w.restoredAt != 0 && seenAt <= w.restoredAt { // it cannot know of the restore yet
		return status
	}
	if status.State == link.StateInSync {
		w.rolledBack = false
		s.other.expect(began, s.name+" said in_sync")
		s.expect(seenAt, s.name+" said in_sync")
	}
	for _, from := range w.sites() {
		// Only a walk tells a cluster that was rolled back from one that has a new master.
		if (w.params.twoWay || from.id == status.Link.Terms.Role.Source) && !w.rolledBack {
			from.other.expect(from.moment(status.CompleteUntilUnixMs), s.name+" said complete_until")
		}
	}
	return status
}

// expect checks from now on that the site has all that the other one acknowledged before a moment.
func (s *site) expect(before time.Duration, why string) {
	had := len(s.due)
	for _, e := range s.both.edits {
		if e.site != s && e.ackedAt != 0 && e.ackedAt < before && s.due[e] == "" {
			s.due[e] = why + " at " + s.world.Elapsed().String()
		}
	}
	if len(s.due) > had {
		s.start(func(n *siteNode) { n.checkDue() })
	}
}

func (n *siteNode) list(prefix string) ([]*messages.ListedFile, error) {
	page, err := n.edge.List(n.ctx, &messages.List{
		Header: &messages.Header{CheckedOnly: true}, Tenant: clientTenant, Prefix: prefix,
	})
	require.Empty(n.site.both.t, page.GetNext())
	return page.GetFiles(), err
}

// checkDue checks that no path of the site is older than an edit that is due: there is no gap, and nothing deleted
// comes back. It returns the site's files by path, or nil if they cannot be listed now.
func (n *siteNode) checkDue() map[string]*edit {
	s, w, due := n.site, n.site.both, maps.Clone(n.site.due)
	files, err := n.list(linkedDir)
	if err != nil {
		return nil
	}
	current := map[string]*edit{}
	for _, f := range files {
		if e := w.editOf(f.Path, f.Row); e != nil {
			current[f.Path], s.due[e] = e, "it had that before"
			s.checkStamp(e, f.Row.LinkStamp)
		}
	}
	for _, e := range w.edits {
		deletes := func(d *edit) bool { return d.body == nil && d.path == e.path && !d.refused && !e.knew[d] }
		switch now := current[e.path]; {
		case due[e] == "":
		case e.knew[now] && e.body == nil:
			s.violate("a deleted file is there: %s has %v after %v, although %s", s.name, now, e, due[e])
		case e.knew[now], now == nil && !slices.ContainsFunc(w.edits, deletes):
			s.violate("a gap: %s has %v in place of %v, although %s", s.name, now, e, due[e])
		}
	}
	return current
}

// checkStamp checks that an edit keeps its stamp, in both sites. With a new one it could win against later edits.
func (s *site) checkStamp(e *edit, stamp *messages.LinkStamp) {
	switch {
	case stamp.GetEpoch() == 0: // from before the link; a restored site may stamp it again
	case e.stamp == nil:
		e.stamp = stamp
	case !proto.Equal(e.stamp, stamp):
		s.violate("%v was stamped anew: %s has %v in place of %v", e, s.name, stamp, e.stamp)
	}
}

// conflictsOf returns where the conflicts of a directory are kept.
func conflictsOf(dir string) string { return link.ConflictsDir(linkName) + dir[1:] }

// originalPath returns the linked path of a file, which may be kept as a conflict.
func originalPath(path string) string {
	path, _, _ = strings.Cut(path[strings.Index(path, linkedDir):], "~")
	return path
}

// contents reads the files below a directory, checks their bytes, and returns their edits in the order of their paths.
func (s *site) contents(dir string) (edits []*edit, tiers []uint32) {
	s.must(func(n *siteNode) error {
		files, err := n.list(dir)
		for _, f := range files {
			found, err := n.edge.Stat(n.ctx, clientTenant, f.Path, true)
			if err != nil {
				return err
			}
			content, err := n.edge.Content(n.ctx, clientTenant, f.Path, found.Row, 0, found.Row.SizeBytes)
			if err != nil {
				return err
			}
			defer content.Close()
			e := s.both.editOf(originalPath(f.Path), found.Row)
			if body, err := io.ReadAll(content); err != nil || (e != nil && !bytes.Equal(body, e.body)) {
				s.violate("%s in %s does not have the bytes of %v: %v", f.Path, s.name, e, err)
			}
			edits, tiers = append(edits, e), append(tiers, found.Row.Tier)
		}
		return err
	})
	return edits, tiers
}

// inSync runs the world until both sites say in_sync, under the same terms.
func (w *twoSites) inSync() {
	w.t.Helper()
	for range 100 {
		if proto.Equal(w.a.reach(link.StateInSync).Link.Terms, w.b.reach(link.StateInSync).Link.Terms) {
			return
		}
		w.world.Run(200 * time.Millisecond)
	}
	w.t.Fatal("the sites never agree on their roles")
}

// converge checks what must hold after the faults: both sites become equal and silent, and have lost no write. It
// returns their files, and those that either keeps as a conflict.
func (w *twoSites) converge() (files, conflicts []*edit) {
	w.t.Helper()
	w.until("late calls have arrived", func() bool { return w.world.Elapsed() > w.wan.lateTill })
	// The sites are asked in turn, and what the second one sends last can give the first one new work.
	for rounds, work := 0, -1; work != w.wan.work; rounds++ {
		require.Less(w.t, rounds, 10, "the link is not silent")
		work = w.wan.work
		w.inSync()
	}
	files, tiers := w.a.contents(linkedDir)
	others, otherTiers := w.b.contents(linkedDir)
	require.True(w.t, slices.Equal(files, others) && slices.Equal(tiers, otherTiers), "the sites differ:\n%v\n%v",
		files, others)
	if w.params.releases {
		require.Equal(w.t, w.a.releaseState(), w.b.releaseState(), "the sites have different releases")
	}
	w.world.Run(time.Second) // a sender may still be sending what another one has sent
	work := w.wan.work
	w.world.Run(link.ReportEvery)
	require.Equal(w.t, work, w.wan.work, "the link is not silent")
	for _, s := range w.sites() {
		kept, _ := s.contents(conflictsOf(linkedDir))
		conflicts = append(conflicts, kept...)
		s.checkAgreement()
		for _, u := range uploadsIn(s.newestCatalog()) {
			require.NotContains(w.t, u.Ref.Name, link.UploadPrefix,
				"the link is in sync, but keeps parts of %s", u.Row.Key)
		}
	}
	w.checkKept(slices.Concat(files, conflicts, w.keptOnce))
	w.inSync()
	return files, conflicts
}

// checkKept checks that the content of each acknowledged write is kept, unless a client has knowingly replaced it.
func (w *twoSites) checkKept(kept []*edit) {
	for _, e := range w.edits {
		same := func(o *edit) bool {
			return o != nil && o.path == e.path && o.body != nil && bytes.Equal(o.body, e.body)
		}
		replaces := func(o *edit) bool { return !o.refused && same(o.replaced) && !same(o) }
		if e.ackedAt != 0 && e.body != nil && !slices.ContainsFunc(kept, same) &&
			!slices.ContainsFunc(w.edits, replaces) {
			w.a.violate("%v is lost: it is not current, was not knowingly replaced, and is not among the conflicts", e)
		}
	}
}
