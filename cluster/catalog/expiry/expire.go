package expiry

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/catalog/versions"
	"tiercel/cluster/lock"
	"tiercel/messages"
)

// Evictable reports whether a lifecycle rule allows to evict some file.
func (c *State) Evictable() bool { return c.Has(dueEvict) }

// ExpireAfter returns how far the expiry clock may advance before the master must log an Expire.
func (c *State) ExpireAfter() time.Duration {
	if c.expiryBusy() {
		return time.Millisecond
	}
	x := c.Clock
	wait := uint64(core.IdleStepMs)
	if len(c.Links) > 0 || len(c.Versioning) > 0 { // tombstones age, and moments need the master's date
		wait = core.MaxStepMs
	}
	// A deadline is approached in steps, or frequent failovers would postpone it for ever.
	by := func(at uint64) {
		left := at - min(at, x.RunningMs)
		wait = min(wait, max(core.MinStepMs, min(left/10, core.MaxStepMs)))
	}
	for _, kind := range []string{dueRemove, dueMove} {
		// Only future deadlines count. expiryBusy has covered the due removals, and Expire does not perform moves.
		key, _ := c.Seek(kind + table.Hex(x.RunningMs+1, 16))
		if at, _, ok := parseDeadline(key, kind); ok {
			by(at)
		}
	}
	for _, pin := range c.ClusterRow.GetPins() {
		by(pin.ExpiresAtMs)
	}
	if at := c.NextTrimMs(); at != 0 {
		by(at)
	}
	if a := c.NextActivation(); a != nil {
		by(a.DueMs)
	}
	// Some removals are not in an event yet; see reportRemovals.
	if !proto.Equal(x.Totals, x.Reported) {
		by(x.ReportedMs + core.ReportEveryMs)
	}
	return time.Duration(wait) * time.Millisecond
}

// expiryBusy reports whether an Expire has work to do now.
func (c *State) expiryBusy() bool {
	key, _ := c.Seek(dueRemove)
	at, _, _ := parseDeadline(key, dueRemove)
	x := c.Clock
	// Cursor is set during a round over the rows of links. Unlinked asks for another round, because a link was removed.
	// Garbage counts the manifests of deleted files, of which each entry frees a part.
	return c.Due(at) || c.Scans > 0 || c.Garbage > 0 || x.Cursor != "" || x.Unlinked || c.ReleasesBusy() ||
		c.Has(table.PrefixEndedParts) || c.ReviewsQueued() || c.Access().NextDue() != "" || c.FeedsBusy()
}

// Expire does a bounded part of each kind of work that is due. The result's id is 1 if work is left.
func (c *State) Expire(e core.Entry, _ *messages.Expire) *messages.CommandResult {
	c.ClockChanged = true
	c.ContinueReleases(e) // first, because an entry gives a path only one version
	c.scanRows(core.ExpiryRowsPerEntry)
	c.expireRows(e)
	c.ExpirePins()
	c.expireLinkRows(e)
	c.SweepParts()
	c.Review()
	c.Access().RemoveExpired()
	c.TrimFeeds()
	c.reportRemovals(e)
	res := &messages.CommandResult{Version: e.Index}
	if c.expiryBusy() {
		res.Id = 1
	}
	return res
}

// expireRows removes files, old versions and uploads whose time has come.
func (c *State) expireRows(e core.Entry) {
	gaps := map[string][]*versions.Gap{}
	var deleted summaries
	// One row is handled even if earlier steps of this entry have used up the budget, so expiry always advances.
	for rows := 0; rows == 0 || (rows < core.ExpiryRowsPerEntry && !c.Exhausted()); rows++ {
		key, _ := c.Seek(dueRemove)
		at, owner, _ := parseDeadline(key, dueRemove)
		if !c.Due(at) {
			break
		}
		if name, isUpload := strings.CutPrefix(owner, table.PrefixMultipart); isUpload {
			c.expireUpload(name)
			continue
		}
		if name, isStaging := strings.CutPrefix(owner, table.Stagings.Prefix); isStaging {
			rows += c.expireStaging(e, name)
			if c.Exhausted() {
				break
			}
			continue
		}
		if HasTerm(owner) {
			c.endTerm(e, owner)
			continue
		}
		if OfReleases(owner) {
			rows += c.expireRelease(e, owner)
			continue
		}
		tenant, path := namespace.SplitFileKey(owner[len(table.PrefixFile):])
		switch row := c.FileAt(owner); {
		// The deadline is out of date.
		case !c.Due(c.Plan(tenant, path, row).RemoveAt):
			c.Remove(key)
			c.Schedule(owner)
		case row.Old():
			// Purge removes the version, unless its lock protects it.
			if c.Purge(e, tenant, path, row) != nil {
				// The retention has ended on the expiry clock, but its date has not come. Storing the lock with a later
				// end moves the deadline, so the loop does not meet this row again.
				row.Lock = lock.Recheck(row.Lock, c.Now(e))
				c.Amend(owner, row)
				continue
			}
			// A gap records that the time in which this version was current can no longer be listed completely.
			gaps[tenant] = append(gaps[tenant], versions.GapOf(path, row))
			c.summarize(e, &deleted, messages.AuditEffect_EXPIRE_VERSIONS, tenant, path, row)
			c.totals().Versions = c.totals().Versions.Plus(1, row.SizeBytes)
		default:
			c.deleteByRule(e, tenant, path)
			c.summarize(e, &deleted, messages.AuditEffect_EXPIRE, tenant, path, row)
			c.totals().Expired = c.totals().Expired.Plus(1, row.SizeBytes)
		}
	}
	c.recordSummaries(deleted)
	for _, tenant := range slices.Sorted(maps.Keys(gaps)) {
		c.AddGaps(tenant, gaps[tenant])
	}
}

// deleteByRule deletes a current file as a client's command would, with a delete marker and a change for its link.
func (c *State) deleteByRule(e core.Entry, tenant, path string) {
	c.DispatchLinked(core.Entry{Index: e.Index, ByRule: true, Cmd: &messages.Command{
		ProposedUnixMs: e.Cmd.ProposedUnixMs,
		Kind:           &messages.Command_DeleteFile{DeleteFile: &messages.DeleteFile{Tenant: tenant, Path: path}},
	}})
}

// expireLinkRows continues the round over the tombstones of links and the rows of removed links.
func (c *State) expireLinkRows(e core.Entry) {
	x := c.Clock
	if x.Cursor == "" {
		x.Cursor = table.PrefixLinked
		x.Unlinked = false
	}
	for range core.ExpiryRowsPerEntry {
		key, _ := c.Seek(x.Cursor)
		if !strings.HasPrefix(key, table.PrefixLinked) {
			x.Cursor = ""
			return
		}
		// This advances x.Cursor.
		c.ExpireLinked(e, key)
	}
}

// totals returns the counts of what the rules have removed, for a change.
func (c *State) totals() *messages.LifecycleTotals {
	c.Clock.Totals = cmp.Or(c.Clock.Totals, &messages.LifecycleTotals{})
	c.ClockChanged = true
	return c.Clock.Totals
}

// reportRemovals records events for what the rules have removed since the last such events.
func (c *State) reportRemovals(e core.Entry) {
	x := c.Clock
	if proto.Equal(x.Totals, x.Reported) || (x.Reported != nil && x.RunningMs < x.ReportedMs+core.ReportEveryMs) {
		return
	}
	since := func(now, then *messages.FileCount) *messages.FileCount {
		return now.Plus(-then.GetFiles(), -then.GetBytes())
	}
	expired := since(x.Totals.Expired, x.Reported.GetExpired())
	versions := since(x.Totals.Versions,
		x.Reported.GetVersions())
	if expired.Files+versions.Files > 0 {
		c.RecordEvent(e, messages.EventRow_FILES_EXPIRED, &core.Event{Files: expired, Number: versions.Files})
	}
	if evicted := since(x.Totals.Evicted, x.Reported.GetEvicted()); evicted.Files > 0 {
		c.RecordEvent(e, messages.EventRow_FILES_EVICTED, &core.Event{Files: evicted})
	}
	x.Reported = proto.CloneOf(x.Totals)
	x.ReportedMs = x.RunningMs
	c.ClockChanged = true
}
