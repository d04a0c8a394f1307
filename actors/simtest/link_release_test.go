package simtest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

func TestLinkRelease_ArrivesAsAUnitAndSharesUnchangedFiles(t *testing.T) {
	p := linkParams{seed: 21, releases: true, limit: 8 * pieceBytes}
	eachDirection(t, p, func(t *testing.T, w *twoSites, from, to *site) {
		for _, name := range []string{"one", "two"} {
			from.publish(name, hugeBytes)
			w.inSync()
			require.Equal(t, name, to.latest())
		}
		from.must(func(n *siteNode) error { _, err := n.releases().Activate(n.ctx, modelDir, "one", nil); return err })
		w.converge()
		require.Equal(t, "one", to.latest())
		require.Equal(t, largeBytes+2*(hugeBytes+2*smallBytes), w.wan.content)
	})
}

func TestLinkRelease_PublishingFilesThatHaveArrivedSendsNoContent(t *testing.T) {
	w := newLinkedSites(t, linkParams{seed: 21, largeReleases: true})
	w.a.must(func(n *siteNode) error {
		_, err := n.putBytes(model.PutRequest{Path: modelDir + "unhashed"}, make([]byte, largeBytes))
		return err
	})
	w.inSync()
	w.a.must(func(n *siteNode) error {
		_, err := n.releases().Publish(n.ctx, releases.Publication{Directory: modelDir, Name: "one"})
		return err
	})
	w.inSync()
	require.Equal(t, "one", w.b.latest())
	require.Equal(t, largeBytes, w.wan.content)
}

func TestLinkRelease_UpstreamCommitsAndMovedTagsResolveInTheOtherSite(t *testing.T) {
	w, commit := newLinkedSites(t, linkParams{seed: 21, releases: true}), strings.Repeat("0a", 20)
	for _, name := range []string{"one", commit} {
		w.a.publish(name, smallBytes)
		w.a.must(func(n *siteNode) error { _, err := n.releases().Tag(n.ctx, modelDir, name, "t", true); return err })
		w.inSync()
	}
	for _, ref := range []string{commit, commit[:7], "t"} {
		var r *messages.Release
		w.b.must(func(n *siteNode) (err error) { r, err = n.releases().Get(n.ctx, modelDir, ref); return err })
		require.Equal(t, commit, r.Name)
	}
}

func TestLinkRelease_TheFilesOfACurrentOneThatIsDeletedBeforeItArrivesAreSent(t *testing.T) {
	w := newLinkedSites(t, linkParams{seed: 20, releases: true, twoWay: true, faulty: true})
	w.a.publish("one", smallBytes)
	w.inSync()
	w.wan.cuts++
	w.a.publish("two", smallBytes)
	w.a.must(func(n *siteNode) error { return n.releases().Delete(n.ctx, modelDir, "two") })
	w.wan.cuts--
	w.converge()
	require.Contains(t, w.b.releaseState()[0], "only-2=")
}

func TestLinkRelease_TheFirstCopyShowsNoMix(t *testing.T) {
	w := newTwoSites(t, linkParams{seed: 22, releases: true, limit: 8 * pieceBytes})
	w.a.publish("one", hugeBytes)
	w.a.publish("two", hugeBytes)
	w.addLink()
	w.converge()
	require.Equal(t, "two", w.b.latest())
}

func TestLinkRelease_APromotedSiteHasTheOldReleaseAndNamesTheNewOne(t *testing.T) {
	w := newLinkedSites(t, linkParams{seed: 23, releases: true, limit: 4 * pieceBytes})
	w.a.publish("one", smallBytes)
	w.inSync()
	before := w.b.releaseState()
	w.a.publish("two", hugeBytes)
	w.a.must(func(n *siteNode) error { return n.releases().Delete(n.ctx, modelDir, "one") })
	w.until("some files have arrived", func() bool { return len(w.b.releaseFiles()) == 7 })
	w.wan.cuts++
	w.world.Run(time.Second)
	w.b.must((*siteNode).promote)
	require.Equal(t, before, w.b.releaseState())
	w.b.must(func(n *siteNode) error {
		page, err := n.links.Missing(n.ctx, linkName, "", 0)
		require.Len(t, page.GetEntries(), 1)
		require.Equal(t, release.NamePath(modelDir, "two"), page.Entries[0].Path)
		return err
	})
	w.wan.cuts--
	w.converge()
	require.Equal(t, "two", w.b.latest(), "the old source delivers what it had")
}

func TestLinkRelease_TheTargetKeepsItsReleaseWhileTheNextIsHeld(t *testing.T) {
	w := newLinkedSites(t, linkParams{seed: 24, releases: true})
	w.b.must(func(n *siteNode) error { return n.setQuota(hugeBytes) })
	w.a.publish("one", smallBytes)
	w.inSync()
	w.a.publish("two", hugeBytes)
	w.a.must(func(n *siteNode) error { return n.releases().Delete(n.ctx, modelDir, "one") })
	w.a.reach(link.StateHeld)
	w.world.Run(8 * time.Second)
	require.Equal(t, "one", w.b.latest())
	require.Len(t, w.b.releaseFiles(), 4, "files of the held release take room")
	w.b.must(func(n *siteNode) error { return n.setQuota(0) })
	w.converge()
}

func TestLinkRelease_AFastSourceDoesNotStarveTheTarget(t *testing.T) {
	w := newLinkedSites(t, linkParams{seed: 25, releases: true, limit: 4 * pieceBytes})
	w.a.must(func(n *siteNode) error {
		_, err := n.Ask(n.ctx, n.Local(gatewayPath), &messages.EditVersions{
			Header: &messages.Header{BudgetMs: 30_000},
			Kind: &messages.EditVersions_Lifecycle{Lifecycle: &messages.SetLifecycle{
				Tenant: clientTenant, Prefix: modelDir,
				Rules: []*messages.LifecycleRule{{Prefix: modelDir, KeepReleases: 3}},
			}},
		})
		return err
	})
	seen := map[string]bool{}
	for i := range 40 {
		w.a.publish(fmt.Sprint("step-", i), hugeBytes)
		w.world.Run(400 * time.Millisecond)
		seen[w.b.latest()] = true
		require.LessOrEqual(t, len(w.a.releaseFiles()), 4*6, "the source keeps too many releases")
	}
	require.Greater(t, len(seen), 2, "the target has shown only %v", seen)
	w.converge()
	require.Equal(t, "step-39", w.b.latest())
}

func TestLinkRelease_OfConcurrentPublishesTheLaterIsCurrentInBothSites(t *testing.T) {
	w := newLinkedSites(t, linkParams{seed: 26, releases: true, twoWay: true})
	w.wan.cuts++
	w.a.publish("earlier", largeBytes)
	w.world.Run(time.Second)
	w.b.publish("later", largeBytes)
	w.wan.cuts--
	w.converge()
	require.Equal(t, "later", w.a.latest())
	require.Len(t, w.a.releaseState(), 3)
}

func TestLinkRelease_ANameThatANewSourceDeletesAndReusesIsNoConflict(t *testing.T) {
	w := newLinkedSites(t, linkParams{seed: 26, releases: true})
	w.a.publish("reused", smallBytes)
	w.a.publish("other", smallBytes)
	w.a.must((*siteNode).reverse)
	w.until("the target takes writes", w.b.takesWrites)
	w.inSync()
	w.wan.cuts++
	w.b.must(func(n *siteNode) error { return n.releases().Delete(n.ctx, modelDir, "reused") })
	w.b.publish("reused", smallBytes)
	w.wan.cuts--
	w.converge()
	require.Equal(t, "reused", w.a.latest())
}

func TestLinkRelease_ManyAreCopiedAndDeletedTogether(t *testing.T) {
	w := newTwoSites(t, linkParams{seed: 27, releases: true})
	names := []string{"one", "two", "three", "four"}
	for _, name := range names {
		w.a.publish(name, smallBytes)
	}
	w.addLink()
	w.inSync()
	require.Len(t, w.b.releaseFiles(), 4*len(names))
	w.wan.cuts++
	for _, name := range names[:3] {
		w.a.must(func(n *siteNode) error { return n.releases().Delete(n.ctx, modelDir, name) })
	}
	w.wan.cuts--
	w.converge()
	require.Len(t, w.b.releaseFiles(), 4)
}

func TestLinkRelease_LargeOnesArriveAlthoughBothSitesCrashBetweenTheirSteps(t *testing.T) {
	const dir = modelDir
	w := newTwoSites(t, linkParams{seed: 28, largeReleases: true})
	plain := func(s *site) (files []string) {
		listed, _, _ := s.master().catalog.List(clientTenant, dir, "", "", model.MaxListLimit)
		for _, f := range listed {
			files = append(files, f.Path[len(dir):]+" "+f.Row.ContentType)
		}
		return files
	}
	publish := func(name string) {
		for _, file := range steppedContent(name) {
			w.a.must(func(n *siteNode) error {
				meta := map[string]string{"k": strings.Repeat("v", 4000)}
				_, err := n.putBytes(model.PutRequest{Path: "/staged/" + file[:4], ContentType: name, Meta: meta}, nil)
				return err
			})
		}
		w.a.must(func(n *siteNode) error {
			_, err := n.releases().Publish(n.ctx, releases.Publication{Directory: dir, Name: name, From: "/staged/"})
			return err
		})
	}
	publish("a")
	w.a.must(func(n *siteNode) error { // it follows the release, at the end of a long ack
		_, err := n.Ask(n.ctx, n.Local(gatewayPath),
			&messages.Delete{Header: &messages.Header{BudgetMs: 5000}, Tenant: clientTenant, Path: dir + "0299"})
		return err
	})
	w.addLink()
	w.inSync()
	require.Equal(t, steppedContent("a")[:steppedFiles-1], plain(w.b))

	publish("b")
	w.until("the directory begins to change", func() bool {
		return w.b.master().catalog.Version(clientTenant, dir+"0150", 0).GetContentType() == "b"
	})
	require.Len(t, w.b.master().catalog.Releases(clientTenant, dir), 1, "it took only one step")
	w.a.crashAll(true)
	w.b.crashAll(true)
	w.inSync()
	require.Equal(t, steppedContent("b"), plain(w.b))
	require.True(t, w.b.master().catalog.Releases(clientTenant, dir)[0].Current)
}
