package catalog

import (
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/license"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/kv"
)

// linkEnd is a cached link row: this cluster's end of a link.
type linkEnd struct {
	marks
	row *messages.LinkRow
}

func (l *linkEnd) key() string               { return prefixLink + l.row.Scope.Name }
func (l *linkEnd) encoded(c *Catalog) string { return c.encode(l.row) }

// The keys of its other rows, as messages/links.proto describes them.
func (l *linkEnd) root() string                    { return idKey(prefixLinked, l.row.Scope.Id) }
func (l *linkEnd) tombstoneKey(path string) string { return l.root() + "d" + path }
func (l *linkEnd) pendingKey(path string) string   { return l.root() + "p" + path }

func (l *linkEnd) queuePrefix(queue messages.LinkQueue) string {
	return l.root() + "q" + hex(uint64(queue), 1)
}

func (l *linkEnd) queueKey(p *messages.LinkPending) string {
	return l.queuePrefix(p.Queue) + hex(uint64(p.SinceUnixMs), 16) + hex(p.FirstChange, 16) + hex(p.Change, 16)
}

// findLink returns the first link whose scope matches, or nil.
func (c *Catalog) findLink(matches func(*messages.LinkScope) bool) *linkEnd {
	for _, l := range c.links {
		if matches(l.row.Scope) {
			return l
		}
	}
	return nil
}

func (c *Catalog) linkNamed(ref *messages.LinkRef) *linkEnd {
	return c.findLink(func(s *messages.LinkScope) bool {
		return s.Name == ref.GetName() && (ref.Id == 0 || ref.Id == s.Id) &&
			(ref.Tenant == "" || ref.Tenant == s.Tenant)
	})
}

// linkOver returns the link that replicates a path of users, or nil.
func (c *Catalog) linkOver(tenant, path string) *linkEnd {
	if len(c.links) == 0 || model.InReleasesDir(path) || model.InStaging(path) {
		return nil
	}
	return c.findLink(func(s *messages.LinkScope) bool { return link.Covers(s, tenant, path) })
}

func (c *Catalog) linksOf(tenant string) (n int) {
	for _, l := range c.links {
		if l.row.Scope.Tenant == tenant {
			n++
		}
	}
	return n
}

// linkOrigin returns the origin of the changes that are made now.
func (c *Catalog) linkOrigin() uint64 {
	if c.origin.of != c.cluster {
		c.origin.of, c.origin.is = c.cluster, link.Origin(c.cluster)
	}
	return c.origin.is
}

// maxLinkFieldBytes bounds the encoded endpoints of a link, and its report.
const maxLinkFieldBytes = 8 << 10

// changeLink applies a ChangeLink.
func (c *Catalog) changeLink(e entry, change *messages.ChangeLink) *messages.CommandResult {
	if row := change.GetCreate(); row != nil {
		return c.createLink(e, row)
	}
	l := c.linkNamed(change.GetRef())
	switch {
	case l == nil:
		return refuse("no_link")
	case proto.Size(change.GetDial())+proto.Size(change.GetReport()) > maxLinkFieldBytes,
		!link.ValidTerms(change.GetMerge(), c.cluster.ClusterId, l.row.Peer):
		return badField("link")
	}
	c.touch(l)
	switch k := change.Kind.(type) {
	case *messages.ChangeLink_Remove:
		c.removeLink(l)
		c.record(e, messages.EventRow_LINK_REMOVED, &event{Subject: l.row.Scope.Name})
	case *messages.ChangeLink_Merge:
		old, writable := l.row.Terms, link.Writable(l.row)
		if l.row.Terms = link.Merge(l.row.Terms, k.Merge); writable != link.Writable(l.row) {
			c.scanLinked(l)
			c.dropAllIncomplete(l)
		}
		c.recordTerms(e, l.row.Scope.Name, old, l.row.Terms)
	case *messages.ChangeLink_Dial:
		l.row.Dial = k.Dial
	case *messages.ChangeLink_Report:
		noteReport(l.row.Report, k.Report, e.cmd.ProposedUnixMs)
		c.forgetWithdrawn(l, k.Report.GetPeer())
		if link.Verifies(k.Report.GetWalk(), c.cluster.ClusterId, c.linkOrigin()) {
			l.row.VerifiedOrigin = c.linkOrigin()
		}
		if l.row.VerifiedOrigin == c.linkOrigin() {
			l.row.ReceivedUntilUnixMs = link.ReceivedUntil(l.row.Report)
		}
	case *messages.ChangeLink_Offer:
		return c.applyOffer(e, l, k.Offer.GetEntries())
	case *messages.ChangeLink_Enqueue:
		return c.enqueueFound(e, l, k.Enqueue.GetEntries())
	case *messages.ChangeLink_Ack:
		return c.applyAcks(e, l, k.Ack)
	default:
		return badField("kind")
	}
	return &messages.CommandResult{Version: e.index}
}

func noteReport(kept, report *messages.LinkReport, now int64) {
	if report.GetPeer() != nil {
		kept.Peer, kept.AtUnixMs, kept.Error = report.Peer, now, ""
	}
	if report.GetWalk() != nil {
		kept.Walk = report.Walk
	}
	if report.GetError() != "" {
		kept.Error = report.Error
	}
}

// createLink adds this cluster's end of a link. An existing link keeps running after the licence expires.
func (c *Catalog) createLink(e entry, asked *messages.LinkRow) *messages.CommandResult {
	scope, own := asked.Scope, c.cluster.ClusterId
	if link.CheckScope(scope) != nil || scope.Id == 0 || !validName(asked.Peer) || asked.Peer == own ||
		scope.Founder != own && scope.Founder != asked.Peer || proto.Size(asked.Dial) > maxLinkFieldBytes {
		return badField("link")
	}
	if d := c.grant().Deny(license.CrossDC); d != nil {
		return c.unlicensed(d)
	}
	old := c.linkNamed(&messages.LinkRef{Name: scope.Name})
	other := c.findLink(func(s *messages.LinkScope) bool {
		return s.Name != scope.Name && (s.Id == scope.Id || link.Overlap(s, scope))
	})
	left, _ := c.seek(idKey(prefixLinked, scope.Id))
	switch {
	case old != nil && proto.Equal(old.row.Scope, scope):
		return &messages.CommandResult{Version: e.index}
	case strings.HasPrefix(left, idKey(prefixLinked, scope.Id)): // its id was used before
		return badField("id")
	case old != nil && (asked.Dial != nil || old.row.Dial != nil || old.row.Peer != asked.Peer ||
		old.row.Scope.Tenant != scope.Tenant ||
		old.row.Terms.Role.Source == own): // only a local operator can turn a source into a target
		return refuse("link_exists", "link", scope.Name)
	case other != nil:
		return refuse("link_overlaps", "link", other.row.Scope.Name)
	case old != nil:
		c.removeLink(old)
	case len(c.links) >= link.MaxLinks:
		return refuse("links_full", "links", strconv.Itoa(link.MaxLinks))
	case c.linksOf(scope.Tenant) >= link.MaxLinksPerTenant:
		return refuse("tenant_links_full", "tenant", scope.Tenant, "links", strconv.Itoa(c.linksOf(scope.Tenant)))
	}
	l := &linkEnd{row: &messages.LinkRow{
		Scope: scope, Peer: asked.Peer, Dial: asked.Dial, Report: &messages.LinkReport{AtUnixMs: e.cmd.ProposedUnixMs},
		Terms: &messages.LinkTerms{
			Role:     &messages.LinkRole{Epoch: 1, Source: scope.Founder},
			Settings: &messages.LinkSettings{BytesPerSecond: asked.Terms.GetSettings().GetBytesPerSecond()},
		},
	}}
	for range len(messages.LinkQueue_name) {
		l.row.Queues = append(l.row.Queues, &messages.LinkBacklog{})
	}
	c.links = append(c.links, l)
	slices.SortFunc(c.links, func(a, b *linkEnd) int { return strings.Compare(a.key(), b.key()) })
	c.touch(l)
	c.record(e, messages.EventRow_LINK_ADDED, &event{Subject: scope.Name})
	return &messages.CommandResult{Version: e.index, Created: true}
}

// removeLink removes a link's row. Its files stay, and Expire removes its other rows.
func (c *Catalog) removeLink(l *linkEnd) {
	c.dropAllIncomplete(l)
	l.gone = true
	c.remove(l.key())
	c.links = slices.DeleteFunc(c.links, func(other *linkEnd) bool { return other == l })
	c.expiry.Unlinked, c.expiryChanged = true, true
	c.scanLinked(l)
}

// scanLinked schedules the files of a link again, because they may have waited for it.
func (c *Catalog) scanLinked(l *linkEnd) {
	if tenant := l.row.Scope.Tenant; c.lifecycle[tenant] != nil {
		c.scan(fileKey(tenant, "/"))
	}
}

// tombstoneSweepMs is how often the tombstones of a link are checked for their age.
const tombstoneSweepMs = 24 * 3600 * 1000

// expireLinked is one step of Expire among the rows of links.
func (c *Catalog) expireLinked(e entry, key string) {
	x := c.expiry
	x.Cursor = key + "\x00"
	l := c.findLink(func(s *messages.LinkScope) bool { return strings.HasPrefix(key, idKey(prefixLinked, s.Id)) })
	if l != nil {
		path, isTombstone := strings.CutPrefix(key, l.tombstoneKey(""))
		if !isTombstone || x.RunningMs < l.row.SweptMs+tombstoneSweepMs {
			x.Cursor, _ = successor(l.root())
			return
		}
		if next, _ := c.seek(x.Cursor); !strings.HasPrefix(next, l.tombstoneKey("")) {
			l.row.SweptMs = x.RunningMs
			c.touch(l)
		}
		// Without a tombstone from the future, the next write would lose against the other cluster's copy of it.
		if row := c.fileAt(key); !c.older(row, link.TombstoneSeconds) || c.pendingAt(l, path) != nil ||
			link.InFuture(row.LinkStamp, e.cmd.ProposedUnixMs) {
			return
		}
	}
	c.remove(key)
}

// links checks that the queues of each link agree with its pending rows and its counts.
func (a *audit) links() {
	c := a.c
	for _, l := range c.links {
		want, queued := proto.CloneOf(l.row), 0
		want.MisdatedFiles, want.Missing = 0, uint64(len(c.keysBelow(l.missingKey(""))))
		for _, q := range want.Queues {
			q.Reset()
		}
		c.ascend(l.root()+"q", func(string, string) bool { queued++; return true })
		kv.Each(c.ix, l.pendingKey(""), func(key, _ string) {
			path := key[len(l.pendingKey("")):]
			p := c.pendingAt(l, path)
			queued--
			want.Queues[p.Queue].Files++
			want.Queues[p.Queue].Bytes += p.Bytes
			if l.misdated(p) {
				want.MisdatedFiles++
			}
			if named, _ := c.ix.Get(l.queueKey(p)); named != path || c.linkEntry(l, path).Stamp == nil {
				a.problem("the pending path %q of link %s is in no queue, or has no stamp", path, l.row.Scope.Name)
			}
		})
		if value, _ := c.ix.Get(l.key()); queued != 0 || value != c.encode(want) {
			a.problem("the row of link %s differs from its queues or from its cached struct", l.row.Scope.Name)
		}
	}
}
