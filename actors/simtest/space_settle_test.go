package simtest

import (
	"fmt"
	"slices"
	"time"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// settle releases the backups that would not expire soon, and checks what must hold once the cluster is at rest.
func (w *spaceWorld) settle() {
	w.t.Helper()
	if w.backupKeep > time.Minute {
		w.eventually(time.Minute, func() string { return problemOf(w.a.try(w.releaseAll)) })
	}
	var files []*messages.ListedFile
	w.eventually(3*time.Minute, func() string {
		if err := w.a.try(func(n *siteNode) (err error) { files, err = w.audit(n); return err }); err != nil {
			return err.Error()
		}
		if left := uploadsIn(w.a.newestCatalog()); len(left) > 0 {
			return "an abandoned upload has not expired: " + left[0].Row.Path
		}
		if what := w.model.overdue(files); what != "" {
			return what + "; volumes " + describeVolumes(w.a.newestCatalog())
		}
		return ""
	})
	if w.link {
		w.checkLinked()
	}
	w.checkConvergence()
	w.eventually(time.Minute, func() string {
		return problemOf(w.a.try(func(n *siteNode) error {
			files, err := w.audit(n)
			if err != nil {
				return err
			}
			return w.readAll(n, files)
		}))
	})
	w.eventually(time.Minute, w.a.heldCredit)
	w.a.checkAgreement()
	w.run(2 * time.Second) // the last rejections are judged
	w.countEffects(files)
}

// checkLinked checks that the other cluster gets the current files of the linked directory, and no others
// except those that the source has evicted.
func (w *spaceWorld) checkLinked() {
	w.t.Helper()
	w.a.reach(link.StateInSync)
	w.eventually(time.Minute, func() string {
		var have [2][]string
		for i, s := range w.sites() {
			if err := s.try(func(n *siteNode) error {
				files, err := n.list(linkedDir)
				for _, f := range files {
					if s == w.b && w.evictedAtSource(f) {
						continue
					}
					have[i] = append(have[i], fmt.Sprintf("%s %08x", f.Path, payloadKey(f.Row)))
				}
				if err != nil {
					return err
				}
				return w.readAll(n, files)
			}); err != nil {
				return err.Error()
			}
		}
		if !slices.Equal(have[0], have[1]) {
			return fmt.Sprint("the linked clusters differ: ", have)
		}
		w.a.fired["linked file"] += len(have[1])
		return ""
	})
}

// evictedAtSource reports whether the source has evicted exactly this version. An eviction does not cross a link.
func (w *spaceWorld) evictedAtSource(f *messages.ListedFile) bool {
	source := w.a.newestCatalog()
	links, _ := source.ReadLink(nil, &messages.LinkQuery{Of: messages.LinkQuery_NAMES}, 0) // it cannot fail
	page, err := source.ReadLink(&messages.LinkRef{Name: links.Names[0]},
		&messages.LinkQuery{Of: messages.LinkQuery_PATHS, Paths: []string{f.Path}}, 0)
	return err == nil && page.Entries[0].Evicted &&
		link.Compare(page.Entries[0].Stamp, w.b.newestCatalog().Version(clientTenant, f.Path, 0).GetLinkStamp()) == 0
}

// countEffects counts what rules and compaction have done.
func (w *spaceWorld) countEffects(files []*messages.ListedFile) {
	w.a.countDropped()
	totals, fired := w.a.newestCatalog().Expiry().Totals, w.a.fired
	fired["file expired"] += int(totals.GetExpired().GetFiles())
	fired["file evicted"] += int(totals.GetEvicted().GetFiles())
	fired["version expired"] += int(totals.GetVersions().GetFiles())
	fired["upload expired"] += int(totals.GetUploads())
	for _, f := range files {
		if f.Row.Old() && w.model.dirOf(f.Path).newest > 0 {
			fired["version kept as one of the newest"]++
		}
		if v := w.model.file(f.Path).current(); v != nil && !f.Row.Old() && v.tier != model.Tier(f.Row.Tier) {
			fired["file moved by a rule"]++
		}
	}
}
