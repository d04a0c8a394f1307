package links

import (
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/license"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/kv"
)

// End is a cached link row: this cluster's end of a link.
type End struct {
	table.Marks
	Row *messages.LinkRow
}

func (l *End) Key() string                   { return table.PrefixLink + l.Row.Scope.Name }
func (l *End) Encoded(c *table.State) string { return c.Encode(l.Row) }

// The keys of its other rows, as messages/links.proto describes them.
func (l *End) root() string                    { return table.IDKey(table.PrefixLinked, l.Row.Scope.Id) }
func (l *End) tombstoneKey(path string) string { return l.root() + "d" + path }
func (l *End) PendingKey(path string) string   { return l.root() + "p" + path }

func (l *End) queuePrefix(queue messages.LinkQueue) string {
	return l.root() + "q" + table.Hex(uint64(queue), 1)
}

// queueKey sorts a queue by the age of each path's oldest unsent change. The change numbers make it unique.
func (l *End) queueKey(p *messages.LinkPending) string {
	return l.queuePrefix(p.Queue) + table.Hex(uint64(p.SinceUnixMs), 16) + table.Hex(p.FirstChange,
		16) + table.Hex(p.Change, 16)
}

// findLink returns the first link whose scope matches, or nil.
func (c *State) findLink(matches func(*messages.LinkScope) bool) *End {
	for _, l := range c.Links {
		if matches(l.Row.Scope) {
			return l
		}
	}
	return nil
}

// linkNamed returns the link with a name, or nil. The id and the tenant must match, too, if ref has them.
func (c *State) linkNamed(ref *messages.LinkRef) *End {
	return c.findLink(func(s *messages.LinkScope) bool {
		return s.Name == ref.GetName() && (ref.Id == 0 || ref.Id == s.Id) &&
			(ref.Tenant == "" || ref.Tenant == s.Tenant)
	})
}

// LinkOver returns the link that replicates a path of users, or nil.
func (c *State) LinkOver(tenant, path string) *End {
	if len(c.Links) == 0 || model.InReleasesDir(path) {
		return nil
	}
	return c.findLink(func(s *messages.LinkScope) bool { return link.Covers(s, tenant, path) })
}

// overlapsLink reports whether a link replicates some path below a directory, which may be empty.
func (c *State) overlapsLink(tenant, dir string) bool {
	return dir != "" && model.StagingOf(dir) == "" && c.findLink(func(s *messages.LinkScope) bool {
		return link.Overlap(s, &messages.LinkScope{Tenant: tenant, Prefixes: []string{dir}})
	}) != nil
}

func (c *State) linksOf(tenant string) (n int) {
	for _, l := range c.Links {
		if l.Row.Scope.Tenant == tenant {
			n++
		}
	}
	return n
}

// checkLinkShare rejects a link if the command's principal holds too many others in that tenant.
func (c *State) checkLinkShare(scope *messages.LinkScope) *messages.CommandResult {
	held := 1
	for _, l := range c.Links {
		if s := l.Row.Scope; s.Tenant == scope.Tenant && s.Name != scope.Name && c.Holder(l.Key()) == c.Principal {
			held++
		}
	}
	return c.CheckShare("links", held, link.MaxLinksPerTenant)
}

// linkOrigin returns the origin of the changes that are made now.
func (c *State) linkOrigin() uint64 {
	if c.originOf != c.ClusterRow {
		c.originOf = c.ClusterRow
		c.origin = link.Origin(c.ClusterRow)
	}
	return c.origin
}

// maxLinkFieldBytes bounds the encoded endpoints of a link, and its report.
const maxLinkFieldBytes = 8 << 10

// ChangeLink applies a ChangeLink.
func (c *State) ChangeLink(e core.Entry, change *messages.ChangeLink) *messages.CommandResult {
	if row := change.GetCreate(); row != nil {
		return c.createLink(e, row)
	}
	l := c.linkNamed(change.GetRef())
	switch {
	case l == nil:
		return refusal.New("no_link")
	case proto.Size(change.GetDial())+proto.Size(change.GetReport()) > maxLinkFieldBytes,
		!link.ValidTerms(change.GetMerge(), c.ClusterRow.ClusterId, l.Row.Peer):
		return refusal.BadField("link")
	// A removal is waiting, and offers and walks could begin further activations; see awaitActivation.
	case c.Clock.RunningMs < l.Row.RemovingUntilMs && (change.GetOffer() != nil || change.GetEnqueue() != nil):
		return refusal.New("link_removing")
	}
	c.Touch(l)
	switch k := change.Kind.(type) {
	case *messages.ChangeLink_Remove:
		if busy := c.CheckIdle(l.Row.Scope.Tenant, l.Row.Scope.Prefixes...); busy != nil {
			return c.awaitActivation(e, l, busy) // its remaining steps need the stamps
		}
		c.removeLink(l)
		c.RecordEvent(e, messages.EventRow_LINK_REMOVED, &core.Event{Subject: l.Row.Scope.Name})
	case *messages.ChangeLink_Merge:
		old := l.Row.Terms
		writable := link.Writable(l.Row)
		if l.Row.Terms = link.Merge(l.Row.Terms, k.Merge); writable != link.Writable(l.Row) {
			c.scanLinked(l)
			// The roles have changed, so stop receiving what the other cluster had begun to send.
			c.CancelActivations(func(a *activation) bool {
				return a.Kind == messages.ActivationRow_RECEIVED && c.linkOf(a) == l
			})
			c.dropAllIncomplete(l)
		}
		c.recordTerms(e, l.Row.Scope.Name, old, l.Row.Terms)
	case *messages.ChangeLink_Dial:
		l.Row.Dial = k.Dial
	case *messages.ChangeLink_Report:
		c.forgetWithdrawn(l, k.Report.GetPeer())
		noteReport(l.Row.Report, k.Report, e.Cmd.ProposedUnixMs)
		if link.Verifies(k.Report.GetWalk(), c.ClusterRow.ClusterId, c.linkOrigin()) {
			l.Row.VerifiedOrigin = c.linkOrigin()
		}
		// After a change of master this cluster may have forgotten changes. Until a walk has ended under the new
		// master, keep the time up to which it was known to have all.
		if l.Row.VerifiedOrigin == c.linkOrigin() {
			l.Row.ReceivedUntilUnixMs = link.ReceivedUntil(l.Row.Report)
		}
	case *messages.ChangeLink_Offer:
		return c.applyOffer(e, l, k.Offer.GetEntries())
	case *messages.ChangeLink_Enqueue:
		return c.enqueueFound(e, l, k.Enqueue.GetEntries())
	case *messages.ChangeLink_Ack:
		return c.applyAcks(e, l, k.Ack)
	default:
		return refusal.BadField("kind")
	}
	return &messages.CommandResult{Version: e.Index}
}

// removalWaitMs is how long a link waits for the repeat of a removal that has found an activation.
const removalWaitMs = 5 * 60_000

// awaitActivation answers a removal that an activation blocks. If that came through the link, the link accepts no
// offers or walks for a while. So Expire finishes the activation, and the other cluster cannot begin the next one.
func (c *State) awaitActivation(e core.Entry, l *End, busy *messages.CommandResult) *messages.CommandResult {
	kind := c.Activation(l.Row.Scope.Tenant, busy.Details["directory"]).GetKind()
	if kind != messages.ActivationRow_RECEIVED && kind != messages.ActivationRow_FOUND {
		return busy
	}
	l.Row.RemovingUntilMs = c.Clock.RunningMs + removalWaitMs
	// This is no refusal, because a refusal must change nothing.
	return &messages.CommandResult{Version: e.Index, Verdicts: []byte{byte(messages.LinkVerdict_LINK_BUSY)}}
}

func noteReport(kept, report *messages.LinkReport, now int64) {
	if report.GetPeer() != nil {
		kept.Peer = report.Peer
		kept.AtUnixMs = now
		kept.Error = ""
	}
	// A late report from before the first walk must not be combined with that walk: its queues lack what the walk
	// found.
	if report.GetWalk() != nil || report.GetPeer() != nil {
		kept.Walk = report.Walk
	}
	if report.GetError() != "" {
		kept.Error = report.Error
	}
}

// createLink adds this cluster's end of a link. An existing link keeps running after the licence expires.
func (c *State) createLink(e core.Entry, asked *messages.LinkRow) *messages.CommandResult {
	scope := asked.Scope
	own := c.ClusterRow.ClusterId
	// scope.Founder is the cluster in which the link was added. It must be one of the ends, and is the first source.
	if link.CheckScope(scope) != nil || scope.Id == 0 || !core.ValidName(asked.Peer) || asked.Peer == own ||
		(scope.Founder != own && scope.Founder != asked.Peer) || proto.Size(asked.Dial) > maxLinkFieldBytes {
		return refusal.BadField("link")
	}
	if d := c.Grant().Deny(license.CrossDC); d != nil {
		return c.Unlicensed(d)
	}
	old := c.linkNamed(&messages.LinkRef{Name: scope.Name})
	other := c.findLink(func(s *messages.LinkScope) bool {
		return s.Name != scope.Name && (s.Id == scope.Id || link.Overlap(s, scope))
	})
	// Expire removes the rows of a removed link gradually. A new link with the same id would inherit the rest.
	left, _ := c.Seek(table.IDKey(table.PrefixLinked, scope.Id))
	busy := c.CheckIdle(scope.Tenant, scope.Prefixes...)
	if busy == nil && old != nil {
		busy = c.CheckIdle(old.Row.Scope.Tenant, old.Row.Scope.Prefixes...)
	}
	tooMany := c.checkLinkShare(scope)
	switch {
	// A repeat of the command that has created the link.
	case old != nil && proto.Equal(old.Row.Scope, scope):
		return &messages.CommandResult{Version: e.Index}
	case strings.HasPrefix(left, table.IDKey(table.PrefixLinked, scope.Id)): // its id was used before
		return refusal.BadField("id")
	// A link of the same name is replaced only if the same peer drives both, for the same tenant. Only the driving
	// cluster has a Dial.
	case old != nil && (asked.Dial != nil || old.Row.Dial != nil || old.Row.Peer != asked.Peer ||
		old.Row.Scope.Tenant != scope.Tenant ||
		old.Row.Terms.Role.Source == own): // only a local operator can turn a source into a target
		return refusal.New("link_exists", "link", scope.Name)
	case other != nil:
		return refusal.New("link_overlaps", "link", other.Row.Scope.Name)
	case busy != nil: // its remaining steps would not be queued
		return busy
	case tooMany != nil:
		return tooMany
	// A replacement adds no link, so it skips the two limits below.
	case old != nil:
		c.removeLink(old)
	case len(c.Links) >= link.MaxLinks:
		return refusal.New("links_full", "links", strconv.Itoa(link.MaxLinks))
	case c.linksOf(scope.Tenant) >= link.MaxLinksPerTenant:
		return refusal.New("tenant_links_full", "tenant", scope.Tenant, "links", strconv.Itoa(c.linksOf(scope.Tenant)))
	}
	l := &End{Row: &messages.LinkRow{
		Scope: scope, Peer: asked.Peer, Dial: asked.Dial, Report: &messages.LinkReport{AtUnixMs: e.Cmd.ProposedUnixMs},
		Terms: &messages.LinkTerms{
			Role:     &messages.LinkRole{Epoch: 1, Source: scope.Founder},
			Settings: &messages.LinkSettings{BytesPerSecond: asked.Terms.GetSettings().GetBytesPerSecond()},
		},
	}}
	for range len(messages.LinkQueue_name) {
		l.Row.Queues = append(l.Row.Queues, &messages.LinkBacklog{})
	}
	c.SetHolder(l.Key(), c.Principal)
	c.Links = append(c.Links, l)
	slices.SortFunc(c.Links, func(a, b *End) int { return strings.Compare(a.Key(), b.Key()) })
	c.Touch(l)
	// Record permanently that another cluster can publish releases for this tenant.
	c.NoteLinked(scope.Tenant)
	c.RecordEvent(e, messages.EventRow_LINK_ADDED, &core.Event{Subject: scope.Name})
	return &messages.CommandResult{Version: e.Index, Created: true}
}

// removeLink removes a link's row. Its files stay, and Expire removes its other rows.
func (c *State) removeLink(l *End) {
	c.dropAllIncomplete(l)
	l.Gone = true
	c.Remove(l.Key())
	c.SetHolder(l.Key(), "")
	c.Links = slices.DeleteFunc(c.Links, func(other *End) bool { return other == l })
	// This makes Expire begin another round over the rows of links, even if the current one has passed these.
	c.Clock.Unlinked = true
	c.ClockChanged = true
	c.scanLinked(l)
}

// scanLinked schedules the files of a link again, because they may have waited for it.
func (c *State) scanLinked(l *End) {
	if tenant := l.Row.Scope.Tenant; c.Lifecycle[tenant] != nil {
		c.Reschedule(namespace.FileKey(tenant, "/"))
		c.Reschedule(releases.DirKey(tenant, "/"))
	}
}

// tombstoneSweepMs is how often the tombstones of a link are checked for their age.
const tombstoneSweepMs = 24 * 3600 * 1000

// ExpireLinked is one step of Expire among the rows of links. It removes the row at key if its link is gone, or if it
// is a tombstone that is no longer needed, and advances the cursor.
func (c *State) ExpireLinked(e core.Entry, key string) {
	x := c.Clock
	x.Cursor = key + "\x00"
	l := c.findLink(func(s *messages.LinkScope) bool {
		return strings.HasPrefix(key,
			table.IDKey(table.PrefixLinked, s.Id))
	})
	if l != nil {
		path, isTombstone := strings.CutPrefix(key, l.tombstoneKey(""))
		if !isTombstone || x.RunningMs < l.Row.SweptMs+tombstoneSweepMs {
			// Tombstones sort first among the rows of a link, so nothing is left to do for this link.
			x.Cursor, _ = table.Successor(l.root())
			return
		}
		if next, _ := c.Seek(x.Cursor); !strings.HasPrefix(next, l.tombstoneKey("")) {
			l.Row.SweptMs = x.RunningMs
			c.Touch(l)
		}
		// An old tombstone still stays if its deletion is unsent, if it keeps walks from fetching an evicted file, or
		// if sending the current release again would create the path. So does one whose stamp is in the future: without
		// it, the next write would lose against the other cluster's copy of it.
		if row := c.FileAt(key); !c.Older(row, link.TombstoneSeconds) || c.pendingAt(l, path) != nil ||
			link.InFuture(row.LinkStamp, e.Cmd.ProposedUnixMs) || l.preventsRefetch(row) ||
			c.inCurrentRelease(l, path) {
			return
		}
	}
	c.Remove(key)
}

// VerifyQueues checks that the queues of each link agree with its pending rows and its counts.
func (c *State) VerifyQueues(problem func(format string, args ...any)) {
	for _, l := range c.Links {
		want := proto.CloneOf(l.Row)
		queued := 0
		want.MisdatedFiles = 0
		want.Missing = uint64(len(c.KeysBelow(l.missingKey(""))))
		for _, q := range want.Queues {
			q.Reset()
		}
		c.Ascend(l.root()+"q", func(string, string) bool { queued++; return true })
		kv.Each(c.Index, l.PendingKey(""), func(key, _ string) {
			path := key[len(l.PendingKey("")):]
			p := c.pendingAt(l, path)
			queued--
			want.Queues[p.Queue].Files++
			want.Queues[p.Queue].Bytes += p.Bytes
			if l.misdated(p) {
				want.MisdatedFiles++
			}
			// Two kinds of pending paths have no stamp: the record of an unfinished activation, and a skipped
			// directory.
			if named, _ := c.Value(l.queueKey(p)); named != path ||
				(c.linkEntry(l, path).Stamp == nil && !c.unfinishedRecord(l, path) && !link.IsSkipped(path)) {
				problem("the pending path %q of link %s is in no queue, or has no stamp", path, l.Row.Scope.Name)
			}
		})
		if value, _ := c.Value(l.Key()); queued != 0 || value != c.Encode(want) {
			problem("the row of link %s differs from its queues or from its cached struct", l.Row.Scope.Name)
		}
	}
}

// recordTerms records what new terms change about a link.
func (c *State) recordTerms(e core.Entry, name string, old, next *messages.LinkTerms) {
	switch was, is := old.GetSettings().GetPaused(), next.GetSettings().GetPaused(); {
	case is && !was:
		c.RecordEvent(e, messages.EventRow_LINK_PAUSED, &core.Event{Subject: name})
	case was && !is:
		c.RecordEvent(e, messages.EventRow_LINK_RESUMED, &core.Event{Subject: name})
	}
	if old.GetRole().GetSource() != next.GetRole().GetSource() {
		c.RecordEvent(e, messages.EventRow_LINK_TURNED, &core.Event{Subject: name})
	}
}
