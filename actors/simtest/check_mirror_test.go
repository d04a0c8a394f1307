package simtest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/internal/data/mirror"
	"tiercel/internal/data/upstream"
	"tiercel/internal/data/upstream/upstreamtest"
	"tiercel/messages"
)

// This file checks that a mirrored release lists the upstream's commit and has only requested files of it, that
// downloads finish, and that they leave nothing behind.

// checkListed compares the listing of a commit with the upstream.
func (w *mirrorSeed) checkListed(c *mirror.Commit) {
	want := w.commits[c.ID]
	if len(c.Files) != len(want) || slices.ContainsFunc(c.Files, func(f upstream.File) bool {
		return f.Sum != upstreamtest.ObjectID(f.Path, want[f.Path])
	}) {
		w.a.violate("the listing of %s differs from the upstream's commit", c.ID)
	}
}

// checkServed checks a download. A client accepts a response of the full length, even after an error.
func (w *mirrorSeed) checkServed(got, want string, err error) {
	if got == want {
		w.a.count("file served")
	} else if err == nil || len(got) >= len(want) {
		w.a.violate("the mirror has served %d bytes that are not the upstream's %d: %v", len(got), len(want), err)
	}
}

// checkMirrored compares the checksums of all releases with the upstream.
func (w *mirrorSeed) checkMirrored(n *siteNode) error {
	all, err := n.releases().List(n.ctx, hubRepo.Directory())
	for _, r := range all {
		page, err := n.releases().ListStored(n.ctx, r, &messages.List{})
		if err != nil {
			return err
		}
		for _, f := range page.Files {
			path := strings.TrimPrefix(f.Path, r.Directory)
			switch content, found := w.commits[r.Name][path]; {
			case path == unwanted:
				w.a.violate("the mirrored release %s has a file that no client has requested", r.Name)
			case path != model.MirrorListing && (!found || f.Row.Crc32C != crcOf([]byte(content))):
				w.a.violate("the mirrored release %s differs from the upstream's commit", r.Name)
			}
		}
		if r.Current != slices.Contains(r.Tags, mirroring.MainTag) {
			w.a.violate("main would stop following: %s has the tags %v, and current is %v", r.Name, r.Tags, r.Current)
		}
	}
	return err
}

// checkFetchesFinish waits, without a request to a mirror, until each download that has begun is in its release.
func (w *mirrorSeed) checkFetchesFinish() {
	w.t.Helper()
	require.NotEmpty(w.t, w.begun)
	w.retry(func(n *siteNode) error {
		for _, f := range w.begun {
			if f == (upstreamFile{w.forged, "weights.bin"}) {
				continue
			}
			_, body, err := n.getFile(hubRepo.Directory()+f.path, f.commit)
			if model.ReasonOf(err) == model.ReasonPartlyMirrored {
				w.a.count("fetch left unfinished")
				return fmt.Errorf("no node has finished the fetch of %s", f)
			}
			if err != nil {
				return err
			}
			if string(body) != w.commits[f.commit][f.path] {
				w.a.violate("%s differs from the upstream's commit", f)
			}
		}
		return w.checkMirrored(n)
	})
}

// checkFollows requests main, and returns an error unless it means the upstream's.
func (w *mirrorSeed) checkFollows(n *siteNode) error {
	_, failure := w.find(n, mirroring.Main)
	r, err := n.releases().Get(n.ctx, hubRepo.Directory(), model.LatestRelease)
	if r.GetName() != w.head {
		return fmt.Errorf("main is %q, and does not follow the upstream: %v", r.GetName(), cmp.Or(failure, err))
	}
	return nil
}

// checkRepoIsFreed deletes the releases and files of hubRepo. All else must expire, and the disks must become empty.
func (s *spaceSeed) checkRepoIsFreed() {
	s.t.Helper()
	s.eventually(2*fetchExpiry, func() string {
		return problemOf(s.a.try(func(n *siteNode) error {
			if areas, err := n.releases().Stagings(n.ctx); len(areas) > 0 || err != nil {
				return cmp.Or(err, fmt.Errorf("staging areas leak: %v", areas))
			}
			return nil
		}))
	})
	s.retry(func(n *siteNode) error {
		all, err := n.releases().List(n.ctx, hubRepo.Directory())
		for _, r := range all {
			err = cmp.Or(err, n.releases().Delete(n.ctx, r.Directory, r.Name))
		}
		return cmp.Or(err, releaseClient{n: n}.removeAll(hubRepo.Directory()))
	})
	s.eventually(time.Minute, func() string {
		c := s.a.newestCatalog()
		tenant, _ := c.Tenant(clientTenant)
		if rows, uploads := len(storedRows(c)), len(uploadsIn(c)); rows+uploads > 0 || tenant.GetUsedBytes() != 0 {
			return fmt.Sprintf("the repository leaks %d files, %d uploads and %d bytes",
				rows, uploads, tenant.GetUsedBytes())
		}
		return ""
	})
	s.checkConvergence()
	s.a.checkAgreement()
	s.run(time.Second) // reports the violations of the last check
}
