package simtest

import (
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// keepReading downloads the site's latest release until the faults end, with and without leases.
func (s *site) keepReading() {
	if !s.faultsEnded {
		s.start(func(n *siteNode) { n.checkLatest(s.world.Rand().IntN(2) == 0) })
		s.world.At(s.duration(0, 2*time.Second), s.keepReading)
	}
}

// checkLatest checks that a download returns exactly the published release to which `latest` has resolved. Only a fault
// of the site's own nodes may break it, or the deletion of a release without a valid lease.
func (n *siteNode) checkLatest(leased bool) {
	s, service := n.site, n.releases()
	var lease releases.Lease
	var leasedUntil time.Duration
	var err error
	if leased {
		leasedUntil = s.world.Elapsed() + leaseTime - clockGrain
		lease, err = service.Lease(n.ctx, modelDir, model.LatestRelease, "", uint32(wholeSeconds(leaseTime)))
	} else {
		lease.Release, err = service.Resolve(n.ctx, modelDir, model.LatestRelease)
	}
	if err != nil {
		if model.ReasonOf(err) != model.ReasonNoRelease && !s.transient(err) {
			s.violate("latest does not resolve in %s: %v", s.name, err)
		}
		return
	}
	r := lease.Release
	switch content, err := n.readRelease(r); {
	case err == nil && s.both.published[content] != r.Name:
		s.violate("a read of %s in %s returns other content than was published: %s", r.Name, s.name, content)
	case err == nil:
		s.count("read in " + s.name)
		if now, err := service.Resolve(n.ctx, modelDir, model.LatestRelease); err == nil && now.Id != r.Id {
			s.count("overtaken read in " + s.name)
		}
	case s.transient(err), saysDeleted(err) && s.world.Elapsed() >= leasedUntil:
		s.count("read broken")
	default:
		s.violate("a read of %s in %s breaks (leased: %v): %v", r.Name, s.name, leased, err)
	}
	if leased {
		_ = service.EndLease(n.ctx, modelDir, r.Id, lease.ID)
	}
}

// readRelease lists a release in short pages, and returns the contentOf the bytes that it reads. It pauses before each
// request, so that other releases arrive meanwhile.
func (n *siteNode) readRelease(r *messages.Release) (string, error) {
	pause := func() { n.Sleep(n.ctx, n.site.duration(0, 500*time.Millisecond)) }
	var read []*messages.ListedFile
	for after := ""; ; {
		pause()
		page, err := n.releases().ListFiles(n.ctx, r, &messages.List{After: after, Limit: 3})
		if err != nil {
			return "", err
		}
		for _, f := range page.Files {
			pause()
			_, body, err := n.getFile(f.Path, r.Id)
			if err != nil {
				return "", err
			}
			read = append(read, &messages.ListedFile{Path: f.Path, Row: &messages.FileRow{Crc32C: crcOf(body)}})
		}
		if after = page.Next; after == "" {
			return contentOf(modelDir, read), nil
		}
	}
}
