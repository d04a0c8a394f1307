package links

import (
	"context"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/link"
	"tiercel/messages"
)

// The totals of a link would reveal the size of each write in a suspended directory. They leave this cluster only
// through pageForPeer and reportForPeer, which redact them while any directory is suspended.

// mustRedact reports whether a directory of a link is suspended, or the policies cannot be read.
func (s *Service) mustRedact(ctx context.Context, row *messages.LinkRow) bool {
	d, err := s.policiesOf(ctx, refOf(row))
	return err != nil || len(d.unlistable(row.Scope)) > 0
}

// pageForPeer returns a page as the other cluster may see it.
func (s *Service) pageForPeer(ctx context.Context, page *messages.LinkPage) *messages.LinkPage {
	row := page.Link
	drives := page.Link.Dial != nil
	// A cluster that does not drive the link and has empty queues has no totals to hide, and need not read the
	// policies.
	if (!drives && link.Backlog(page.Site).Files == 0) || !s.mustRedact(ctx, row) {
		return page
	}
	report := proto.CloneOf(row.Report)
	if drives { // otherwise the other cluster has written the report, and would log it again if it differed
		report.Walk = redactWalk(report.Walk)
	}
	return &messages.LinkPage{
		Link: &messages.LinkRow{Scope: row.Scope, Terms: row.Terms, Peer: row.Peer, Report: report},
		Site: redactSite(page.Site), Entries: page.Entries, Next: page.Next, Digest: page.Digest,
	}
}

// reportForPeer returns a report about this cluster as the other cluster may see it. An idle link reads no policies.
func (s *session) reportForPeer(ctx context.Context, report *messages.LinkReport) *messages.LinkReport {
	// report.Peer is this cluster, which is the peer of the report's receiver. With empty queues and a walk that was
	// disclosed before, the report reveals nothing new.
	idle := link.Backlog(report.Peer).Files == 0 && report.Walk == s.disclosed
	if idle || !s.mustRedact(ctx, s.row) {
		s.disclosed = report.Walk
		return report
	}
	return &messages.LinkReport{Peer: redactSite(report.Peer), Walk: redactWalk(report.Walk)}
}

// redactSite returns a site in which each queue has no bytes and at most one file. A full copy queue stays full,
// because a walk waits for it. The other cluster needs Changes only if all queues are empty.
func redactSite(site *messages.LinkSite) *messages.LinkSite {
	site = proto.CloneOf(site)
	for i, q := range site.Queues {
		switch {
		case q.Files == 0:
			continue
		case messages.LinkQueue(i) == messages.LinkQueue_LINK_COPY && q.Files >= maxCopyQueue:
			q.Files = maxCopyQueue
		default:
			q.Files = 1
		}
		q.Bytes = 0
		site.Changes = 0
	}
	return site
}

// redactWalk returns a walk, which may be nil, without its bytes. Its counts leave out suspended paths already.
func redactWalk(walk *messages.LinkWalk) *messages.LinkWalk {
	if walk == nil {
		return nil
	}
	walk = proto.CloneOf(walk)
	walk.TotalBytes = 0
	walk.CheckedBytes = 0
	return walk
}
