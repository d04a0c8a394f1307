package simtest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file checks that a mirrored release is exactly the upstream's commit, that fetches finish, and that they leave
// nothing behind.

// checkServed checks a download during a fetch. A client accepts a response of the full length, even after an error.
func (w *mirrorSeed) checkServed(got, want string, err error) {
	if got == want {
		w.a.count("served during a fetch")
	} else if err == nil || len(got) >= len(want) {
		w.a.violate("the mirror has served %d bytes that are not the upstream's %d: %v", len(got), len(want), err)
	}
}

// checkMirrored compares the checksums of all releases with the upstream.
func (w *mirrorSeed) checkMirrored(n *siteNode) error {
	all, err := n.releases().List(n.ctx, hubRepo.Directory())
	for _, r := range all {
		page, err := n.releases().ListFiles(n.ctx, r, &messages.List{})
		if err != nil {
			return err
		}
		want := w.commits[r.Name]
		if len(page.Files) != len(want) || slices.ContainsFunc(page.Files, func(f *messages.ListedFile) bool {
			content, found := want[strings.TrimPrefix(f.Path, r.Directory)]
			return !found || f.Row.Crc32C != crcOf([]byte(content))
		}) {
			w.a.violate("the mirrored release %s differs from the upstream's commit", r.Name)
		}
		if r.Current != slices.Contains(r.Tags, mirroring.MainTag) {
			w.a.violate("main would stop following: %s has the tags %v, and current is %v", r.Name, r.Tags, r.Current)
		}
	}
	return err
}

// checkMirroredContent is checkMirrored, and also reads all files.
func (w *mirrorSeed) checkMirroredContent(n *siteNode) error {
	all, err := n.releases().List(n.ctx, hubRepo.Directory())
	for _, r := range all {
		for _, path := range slices.Sorted(maps.Keys(w.commits[r.Name])) {
			_, body, err := n.getFile(r.Directory+path, r.Id)
			if err != nil {
				return err
			}
			if string(body) != w.commits[r.Name][path] {
				w.a.violate("%s of %s differs from the upstream's commit", path, r.Name)
			}
		}
	}
	return cmp.Or(err, w.checkMirrored(n))
}

// checkFetchesFinish waits, without a request to a mirror, until each fetch that has begun has its release.
func (w *mirrorSeed) checkFetchesFinish() {
	w.t.Helper()
	require.NotEmpty(w.t, w.begun)
	w.retry(func(n *siteNode) error {
		all, err := n.releases().List(n.ctx, hubRepo.Directory())
		for _, commit := range w.begun {
			published := slices.ContainsFunc(all, func(r *messages.Release) bool { return r.Name == commit })
			if err == nil && !published && commit != w.forged {
				w.a.count("fetch left unfinished")
				return fmt.Errorf("no node has finished the fetch of %s", commit)
			}
		}
		return err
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
			err = cmp.Or(err, n.releases().Delete(n.ctx, r.Directory, r.Id))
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
