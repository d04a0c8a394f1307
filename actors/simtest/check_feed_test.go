package simtest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	rules "tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/internal/data/changes"
	"tiercel/messages"
)

// This file checks invariant 28: a consumer that takes a cursor, lists the prefix and then applies the feed has exactly
// the files of the store. It compares the two whenever the consumer has nothing left to read, because a later change of
// a path would hide a missing one. It also checks that each change is real and readable, that a waiting consumer is
// woken, and that a cursor expires if and only if there is a cause.

const (
	feedCheckEvery = 100 * time.Millisecond
	// wakeWithin limits how long a change may stay unknown to a waiting consumer, without and with faults. Both limits
	// are shorter than the longest wait.
	wakeWithin       = 250 * time.Millisecond
	wakeWithinFaults = 30 * time.Second
	// findMasterWithin is how long a node may wait for hints from a former master, as after a planned handover.
	findMasterWithin = 5 * time.Second
	// mostChangeBytes exceeds the size of any change row of a seed.
	mostChangeBytes = 300
)

// consumerChecks is the state of the checks of one consumer, since it last took a cursor.
type consumerChecks struct {
	caughtUp   bool          // it has read all changes up to its listing, so its entries are those at its cursor
	atEndAt    time.Duration // the changes after its cursor are younger than this
	dueSince   time.Duration // when the checker first saw a change that it has yet to get; 0: there is none
	comparedAt uint64        // the log index of the last comparison with the store; 0: one is due
	// attributes has what changes do not show of a file, as of the last comparison. A change removes its entry.
	attributes map[string]string
	announced  string // the path to look up next
	sighting   *sighting

	recoveries, rollbacks int // those of the site when the cursor was issued
	publishEntries        map[uint64]bool
}

// sighting is the result of a lookup that has followed a change, and shows another state of the path. A later change
// must explain it.
type sighting struct{ path, value string }

func (c *consumer) newChecks() consumerChecks {
	return consumerChecks{
		atEndAt: c.call.began, recoveries: c.recoveries, rollbacks: c.rollbacks,
		attributes: map[string]string{}, publishEntries: map[uint64]bool{},
	}
}

// fileEntry returns what both a listing and a change show of a file, or "" for nil.
func fileEntry(row *messages.FileRow) string {
	if row == nil {
		return ""
	}
	return fmt.Sprintf("%s %s, %d bytes; version %d, tier %d",
		row.AppendETag(nil), row.Digests.ETag(), row.SizeBytes, row.Version, row.Tier)
}

// refEntry returns the entry of a ref. Its value is empty if the ref means no release.
func refEntry(dir string, kind messages.RefChange_Kind, ref, releaseName, releaseID string) (name, value string) {
	return fmt.Sprint(dir, " ", kind, " ", ref), strings.TrimSpace(releaseName + " " + releaseID)
}

// refEntries returns the entries of all refs of a directory.
func refEntries(dir string, all []*messages.Release) map[string]string {
	entries := map[string]string{}
	set := func(kind messages.RefChange_Kind, ref string, r *messages.Release) {
		name, value := refEntry(dir, kind, ref, r.Name, r.Id)
		// After a conflict of a link, several releases can have a tag. The greatest name wins.
		entries[name] = max(entries[name], value)
	}
	for _, r := range all {
		set(messages.RefChange_NAME, r.Name, r)
		if r.Current {
			set(messages.RefChange_MAIN, release.Main, r)
		}
		for _, tag := range r.Tags {
			set(messages.RefChange_TAG, tag, r)
		}
		for _, branch := range r.Branches {
			set(messages.RefChange_BRANCH, branch, r)
		}
	}
	return entries
}

func (w *feedWatch) keepChecking() {
	w.world.At(feedCheckEvery, func() {
		w.keepChecking()
		catalog := w.newestCatalog()
		if catalog != nil && catalog.Cluster().GetTerm() != w.term {
			w.term = catalog.Cluster().GetTerm()
			w.termSince = w.world.Elapsed()
		}
		for _, c := range w.consumers {
			c.abandonDeadCall()
			if catalog != nil && c.checked.caughtUp && c.checked.comparedAt != catalog.Applied() {
				c.checkAgainst(catalog)
			}
		}
	})
}

// finish runs the world until each consumer has been compared with the store once more.
func (w *feedWatch) finish() {
	w.both.t.Helper()
	w.finishing = true
	for _, c := range w.consumers {
		c.checked.comparedAt = 0
	}
	for _, c := range w.consumers {
		w.both.until("the consumer of "+c.prefix+" has caught up", func() bool { return c.checked.comparedAt != 0 })
	}
}

// unread returns the changes that a catalog has after the consumer's cursor.
func (c *consumer) unread(catalog *rules.Catalog) (*messages.ChangesPage, error) {
	reply := catalog.Query(messages.NewQuery(clientTenant, &messages.ChangesQuery{Prefix: c.prefix, After: c.cursor}))
	return reply.Changes, reply.Error.Err("read changes")
}

// checkAgainst compares the consumer with a catalog if it has nothing to read there, and otherwise checks its delay.
func (c *consumer) checkAgainst(catalog *rules.Catalog) {
	page, err := c.unread(catalog)
	switch {
	case len(page.GetChanges()) > 0, model.ReasonOf(err) == "cursor_of_other_feed" && !c.troubled:
		c.checkWoken()
	case err == nil && !page.More:
		c.compare(catalog)
		c.checked.comparedAt = catalog.Applied()
	}
}

func (c *consumer) checkWoken() {
	now := c.world.Elapsed()
	if c.call == nil || !c.call.waits {
		return
	}
	if c.checked.dueSince < c.call.began {
		c.checked.dueSince = now
	}
	limit := wakeWithin
	if c.troubled || c.checked.dueSince < c.termSince+findMasterWithin {
		limit = wakeWithinFaults
	}
	if now-c.checked.dueSince > limit {
		c.violate("a lost wake-up: the consumer of %s still waits on %s for a change from before %v",
			c.prefix, c.call.host.name, c.checked.dueSince)
	}
}

func (c *consumer) compare(catalog *rules.Catalog) {
	stored := map[string]string{}
	for after, more := "", true; more; more = after != "" {
		var files []*messages.ListedFile
		files, _, after = catalog.List(clientTenant, c.prefix, "", after, model.MaxListLimit)
		for _, f := range files {
			stored[f.Path] = fileEntry(f.Row)
			c.checkAttributes(f)
		}
	}
	for _, dir := range c.releaseDirs {
		if strings.HasPrefix(dir, c.prefix) {
			maps.Copy(stored, refEntries(dir, catalog.Releases(clientTenant, dir)))
		}
	}
	c.count("consumer compared")
	if maps.Equal(stored, c.entries) {
		return
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(stored)), maps.Keys(c.entries))
	name := slices.Min(slices.DeleteFunc(names, func(name string) bool { return stored[name] == c.entries[name] }))
	c.violate("a consumer differs from the store: after all changes of %s, %s is %q and not %q",
		c.prefix, name, c.entries[name], stored[name])
}

func (c *consumer) checkAttributes(f *messages.ListedFile) {
	row := f.Row
	now := fmt.Sprint(row.ModifiedUnixMs, row.ContentType, row.Meta, row.Public,
		row.Lock.GetLegalHold(), row.Lock.GetUntilUnixMs())
	if before, known := c.checked.attributes[f.Path]; known && before != now {
		c.violate("the feed omits that the attributes of %s went from %s to %s", f.Path, before, now)
	}
	c.checked.attributes[f.Path] = now
}

// checkPage checks a page before it is applied. It must have all changes between the two cursors, and no others.
func (c *consumer) checkPage(req changes.Request, page *messages.ChangesPage) {
	if c.checked.recoveries != c.recoveries {
		c.violate("a cursor of %s has survived a recovery or a takeover", c.prefix)
	}
	if c.checked.rollbacks != c.rollbacks {
		c.count("cursor older than the restored disks")
	}
	from, to := c.cursor.Number, page.Cursor.Number
	if to < from || (req.Limit != 0 && len(page.Changes) > int(req.Limit)) {
		c.violate("a page with the limit %d has %d changes, from %d to %d", req.Limit, len(page.Changes), from, to)
	}
	if c.prefix == c.cursorOf && uint64(len(page.Changes)) != to-from {
		c.violate("a silent gap: %d changes lead from %d to %d in %s", len(page.Changes), from, to, c.prefix)
	}
	catalog := c.newestCatalog()
	if catalog == nil {
		return
	}
	// The catalog may be behind the one that has answered, or may have trimmed the feed since.
	if stored, err := c.unread(catalog); err == nil && stored.Cursor.Number >= to {
		want := slices.DeleteFunc(numbersOf(stored), func(number uint64) bool { return number > to })
		if got := numbersOf(page); !slices.Equal(got, want) {
			c.violate("a silent gap: the consumer of %s gets the changes %v and not %v", c.prefix, got, want)
		}
	}
}

func numbersOf(page *messages.ChangesPage) (numbers []uint64) {
	for _, change := range page.Changes {
		numbers = append(numbers, change.Cursor.Number)
	}
	return numbers
}

// checkChange checks a change before it sets an entry. A refused write or a compaction would leave the entry as it is.
func (c *consumer) checkChange(change *messages.ChangeRow, name, value string) {
	c.countChange(change)
	delete(c.checked.attributes, name)
	if s := c.checked.sighting; s != nil && s.path == name && s.value == value {
		c.checked.sighting = nil
	}
	path := change.Path
	hidden := model.StagingOf(path) != "" || model.InReleasesDir(path) || model.InRecordsDir(path)
	if hidden || !strings.HasPrefix(path, c.prefix) || change.Cause == messages.ChangeRow_OTHER {
		c.violate("the consumer of %s must not get this change: %v", c.prefix, change)
	}
	before := c.entries[name]
	contentBefore, _, _ := strings.Cut(before, ";")
	content, _, _ := strings.Cut(value, ";")
	fits := before != value
	if change.Type == messages.ChangeRow_ATTRIBUTES {
		// The entry lacks the attributes that the other causes change.
		fits = contentBefore == content && (fits || change.Cause != messages.ChangeRow_TIER)
	}
	// Until then, the listing may have shown this change or a later one.
	if c.checked.caughtUp && !fits {
		c.violate("a change does not follow from the previous state %q of %s: %v", before, name, change)
	}
}

func (c *consumer) countChange(change *messages.ChangeRow) {
	c.count("type " + change.Type.String())
	c.count("cause " + change.Cause.String())
	if change.Ref != nil {
		c.count("ref " + change.Ref.Kind.String())
	}
	switch entries := c.checked.publishEntries; {
	case change.Cause != messages.ChangeRow_PUBLISH:
	case change.Ref == nil:
		entries[change.Entry] = true
	default:
		if len(entries) >= 3 {
			c.count("publish of many entries")
		}
		clear(entries)
	}
}

// checkApplied follows each page.
func (c *consumer) checkApplied(page *messages.ChangesPage) {
	k := &c.checked
	k.comparedAt = 0
	if k.rollbacks != c.rollbacks {
		k.rollbacks = c.rollbacks
		k.sighting = nil // it may have shown a lost change
	}
	if page.More {
		return
	}
	if s := k.sighting; s != nil {
		c.violate("an announced change cannot be read: a lookup of %s shows %q, and the feed %q",
			s.path, s.value, c.entries[s.path])
	}
	k.caughtUp = true
	k.atEndAt = c.call.began
	if len(page.Changes) == 0 {
		return
	}
	if c.call.waits && c.world.Elapsed()-c.call.began > wakeWithin {
		c.count("consumer woken")
	}
	if last := page.Changes[len(page.Changes)-1].Row; last.Ref == nil && c.world.Rand().IntN(3) == 0 {
		k.announced = last.Path
	}
}

// lookUpAnnounced checks that any node shows a change that the consumer has just got, or a later one.
func (c *consumer) lookUpAnnounced(n *siteNode) error {
	path := c.checked.announced
	c.checked.announced = ""
	reply, err := n.edge.Stat(n.ctx, clientTenant, path, false)
	if (err != nil && model.CodeOf(err) != model.CodeNotFound) || reply.GetUnchecked() {
		return err
	}
	c.count("announced change read")
	if value := fileEntry(reply.GetRow()); value != c.entries[path] {
		c.checked.sighting = &sighting{path, value}
	}
	return nil
}

// checkExpiry checks that a cursor has not expired without a cause.
func (c *consumer) checkExpiry(err error) {
	reason := model.ReasonOf(err)
	explained := false
	switch {
	case c.checked.recoveries != c.recoveries:
		reason = "recovery"
		explained = true
	case c.checked.rollbacks != c.rollbacks:
		reason = "restored disks"
		explained = true
	case reason == "cursor_of_other_feed":
		explained = c.removed && c.cursorOf != "/"
	case reason == "cursor_trimmed":
		reason, explained = c.whyTrimmed()
	}
	c.count("cursor expired: " + reason)
	if !explained {
		c.violate("the cursor %v of %s has expired without a cause: %v", c.cursor, c.prefix, err)
	}
}

// whyTrimmed reports whether the change after the cursor may have exceeded a limit of its feed.
func (c *consumer) whyTrimmed() (limit string, explained bool) {
	set := c.feeds[c.cursorOf]
	if c.world.Elapsed()-c.checked.atEndAt >= time.Duration(set.KeepSeconds)*time.Second-clockGrain {
		return "age", true
	}
	if catalog := c.newestCatalog(); catalog != nil {
		for _, f := range catalog.Query(messages.NewQuery(clientTenant, &messages.FeedsQuery{})).Feeds.Feeds {
			if f.Row.Id == c.cursor.Feed && f.Row.Trimmed > c.cursor.Number {
				return "size", (f.Row.Last-c.cursor.Number)*mostChangeBytes > set.MaxBytes
			}
		}
	}
	// The catalog that has answered is down, or the feed has just been removed.
	return "unknown limit", c.cursorOf != "/" && (c.troubled || c.removed)
}

// checkError checks that something explains the failure of a request.
func (c *consumer) checkError(err error) {
	switch code := model.CodeOf(err); {
	case c.transient(err):
	// Nodes learn of the finalization at different times, so the consumer may already have a cursor.
	case code == model.CodeConflict && strings.Contains(err.Error(), "cluster version"):
		c.count("feed rejected before the upgrade")
	case c.cursor == nil && code == model.CodeClusterFull: // a new feed needs room
	case c.cursor == nil && c.removed && model.ReasonOf(err) == model.ReasonNoFeed:
	default:
		c.violate("a request of the consumer of %s fails: %v", c.prefix, err)
	}
}
