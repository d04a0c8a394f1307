package expiry

import (
	"strings"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/lifecycle"
	"tiercel/cluster/link"
	"tiercel/messages"
)

// Deadline rows order the file rows on which lifecycle rules will act, so that Expire and Evict read only rows that are
// due. They are hints: the command that acts on a row computes its plan again. A row that must wait for something has
// no deadline, and is scheduled again when the wait ends.
const (
	dueEvict  = table.PrefixDeadline + "e"
	dueMove   = table.PrefixDeadline + "m"
	dueRemove = table.PrefixDeadline + "r"
	// DeadlineBytes is the length of a deadline's key before that of its file row.
	DeadlineBytes = len(dueRemove) + 16
)

// parseDeadline returns the time and the file row of a deadline of one kind.
func parseDeadline(key, kind string) (at uint64, owner string, ok bool) {
	if !strings.HasPrefix(key, kind) || len(key) < DeadlineBytes {
		return 0, "", false
	}
	at, ok = table.ParseHex(key[len(kind):DeadlineBytes], 16)
	return at, key[DeadlineBytes:], ok && table.Known(key[DeadlineBytes:])
}

// planBy returns what some rules say about a row. It does not consider what the row may have to wait for.
func (c *State) planBy(
	rules lifecycle.Rules, tenant, path string, row *messages.FileRow, amongNewest bool,
) lifecycle.Plan {
	if namespace.SpaceOf(path) != "" { // it ends with its staging area or its release
		return lifecycle.Plan{}
	}
	return rules.Plan(lifecycle.File{
		Path: path, Row: row, BornMs: int64(row.AgesFromMs), Versioned: c.RuleFor(tenant, path) != nil,
		AmongNewest: amongNewest,
	})
}

// Plan returns what will be done with a row, which may be nil, as the catalog is now.
func (c *State) Plan(tenant, path string, row *messages.FileRow) lifecycle.Plan {
	return c.plan(tenant, path, row, c.amongNewest(c.Lifecycle[tenant], tenant, path, row))
}

func (c *State) plan(tenant, path string, row *messages.FileRow, amongNewest bool) lifecycle.Plan {
	if row == nil || c.Paused(tenant, path) {
		return lifecycle.Plan{}
	}
	p := c.planBy(c.Lifecycle[tenant], tenant, path, row, amongNewest)
	l := c.LinkOver(tenant, path)
	if l != nil && l.Row.Scope.TwoWay && p.Tier < row.Tier {
		// In a two-way link, rules move a file only to a less durable tier, which has a higher number.
		// Otherwise clusters with different rules would move the file to and fro.
		p.MoveAt = 0
		p.Tier = 0
	}
	switch {
	// A marker waits for the versions that it hides, or one of them would become the newest of its path.
	case row.DeleteMarker && p.RemoveAt != 0 && c.VersionBefore(tenant, path, row.VersionID()) != nil:
		p.RemoveAt = 0
	// A link carries only current files, so an old version never waits for it.
	case l == nil || row.Old():
	// The other cluster may lack the file: no walk has stamped it for this link yet, or it is still queued.
	case row.LinkStamp.GetLink() != l.Row.Scope.Id || c.Exists(l.PendingKey(path)):
		p.RemoveAt = 0
		p.EvictRank = 0
	}
	if l != nil && !row.Old() && !link.Writable(l.Row) { // the source decides all but eviction, which is local
		return lifecycle.Plan{EvictRank: p.EvictRank}
	}
	return p
}

// Deadlines returns the value of the schedule row for a plan: the keys of its deadlines, without the file row's.
func Deadlines(p lifecycle.Plan) (keys string) {
	for i, at := range [...]uint64{p.EvictRank, p.MoveAt, p.RemoveAt} {
		if at != 0 {
			keys += [...]string{dueEvict, dueMove, dueRemove}[i] + table.Hex(at, 16)
		}
	}
	return keys
}

// scheduled reports whether a file row may have deadlines, or need some. After a tenant's last rule was removed, its
// rows keep their deadlines until the scan has passed them.
func (c *State) scheduled(tenant, path string) bool {
	return (c.Scans > 0 || c.Lifecycle[tenant] != nil) && namespace.SpaceOf(path) == ""
}

// Schedule replaces the deadlines of the row at a key by those of its present plan.
func (c *State) Schedule(key string) {
	if name, isStaging := strings.CutPrefix(key, table.Stagings.Prefix); isStaging {
		c.setDeadlines(key, c.StagingPlan(name))
	} else if name, isUpload := strings.CutPrefix(key, table.PrefixMultipart); isUpload {
		c.setDeadlines(key, c.UploadPlan(name))
	} else if HasTerm(key) {
		c.setDeadlines(key, c.TermPlan(key))
	} else if OfReleases(key) {
		c.setDeadlines(key, c.ReleasePlan(key))
	} else if tenant, path := namespace.SplitFileKey(key[len(table.PrefixFile):]); c.scheduled(tenant, path) {
		c.setDeadlines(key, c.Plan(tenant, path, c.FileAt(key)))
	}
}

// ScheduleFile is Schedule for a file row whose value is known. That is "" if the row was removed.
func (c *State) ScheduleFile(key, value string) {
	if tenant, path := namespace.SplitFileKey(key[len(table.PrefixFile):]); c.scheduled(tenant, path) {
		c.setDeadlines(key, c.Plan(tenant, path, c.DecodeFile(key, value)))
	}
}

func (c *State) setDeadlines(key string, p lifecycle.Plan) {
	have, _ := c.Value(table.PrefixSchedule + key)
	want := Deadlines(p)
	if have == want {
		return
	}
	for ; len(have) >= DeadlineBytes; have = have[DeadlineBytes:] {
		c.Remove(have[:DeadlineBytes] + key)
	}
	if want == "" {
		c.Remove(table.PrefixSchedule + key)
		return
	}
	c.Set(table.PrefixSchedule+key, want)
	for ; want != ""; want = want[DeadlineBytes:] {
		c.Set(want[:DeadlineBytes]+key, "")
	}
}

// ScheduleWaiting schedules a delete marker that has waited for the removal of the versions that it hides.
func (c *State) ScheduleWaiting(key string) {
	tenant, path := namespace.SplitFileKey(key[len(table.PrefixFile):])
	if !c.scheduled(tenant, path) {
		return
	}
	// Old versions sort newest first. If the removed row was the oldest, the one before it now hides nothing.
	if prefix := namespace.OldPrefix(tenant, path); strings.HasPrefix(key, prefix) {
		if oldest := c.lastBefore(prefix, key); oldest != "" {
			c.Schedule(oldest)
		}
	}
}

// lastBefore returns the last key of the old versions of a path, or "" if there is none or it comes after `removed`.
// The index cannot be read backwards, so it bisects the numbers at the end of the keys.
func (c *State) lastBefore(prefix, removed string) (last string) {
	if key, _ := c.Seek(removed); strings.HasPrefix(key, prefix) {
		return ""
	}
	high, _ := table.ParseHex(removed[len(prefix):], 16)
	for low, probe := uint64(0), uint64(0); low < high; probe = low + (high-low)/2 {
		key, _ := c.Seek(prefix + table.Hex(probe, 16))
		if n, ok := table.ParseHex(strings.TrimPrefix(key, prefix), 16); ok {
			last = key
			low = n + 1
		} else {
			high = probe
		}
	}
	return last
}

// scanRows continues the scans for up to `budget` rows. They take turns, so that no tenant can hold up the others.
func (c *State) scanRows(budget int) {
	for x := c.Clock; budget > 0 && c.Scans > 0 && c.Halted == nil; budget-- {
		// Take the scan after the one that had the last turn, or else the first. The key of a scan row ends with the
		// prefix to scan, and its value is the key at which to continue.
		scan, next := c.Seek(max(x.Scanned+"\x00", table.PrefixScan))
		if !strings.HasPrefix(scan, table.PrefixScan) {
			scan, next = c.Seek(table.PrefixScan)
		}
		x.Scanned = scan
		prefix := strings.TrimPrefix(scan, table.PrefixScan)
		key, value := c.Seek(next)
		for ; budget > 0 && strings.HasPrefix(key, prefix); key, value = c.Seek(key + "\x00") {
			if !strings.HasPrefix(key, table.PrefixPart) { // it ends with its upload
				c.Schedule(key)
			}
			// The same scans also queue records for a review of their erasure scheme.
			c.QueueRow(key, value)
			budget--
			if c.Exhausted() {
				budget = 0
			}
		}
		if strings.HasPrefix(key, prefix) {
			c.Set(scan, key)
		} else if c.Remove(scan) {
			c.Scans--
		}
	}
}
