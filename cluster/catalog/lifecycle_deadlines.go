package catalog

import (
	"strings"

	"tiercel/cluster/lifecycle"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// Deadline rows order the file rows on which lifecycle rules will act, so that Expire and Evict read only rows that are
// due. They are hints: the command that acts on a row computes its plan again. A row that must wait for something has
// no deadline, and is scheduled again when the wait ends.
const (
	dueEvict  = prefixDeadline + "e"
	dueMove   = prefixDeadline + "m"
	dueRemove = prefixDeadline + "r"
	// deadlineBytes is the length of a deadline's key before that of its file row.
	deadlineBytes = len(dueRemove) + 16
)

// parseDeadline returns the time and the file row of a deadline of one kind.
func parseDeadline(key, kind string) (at uint64, owner string, ok bool) {
	if !strings.HasPrefix(key, kind) || len(key) < deadlineBytes {
		return 0, "", false
	}
	at, ok = parseHex(key[len(kind):deadlineBytes], 16)
	return at, key[deadlineBytes:], ok && strings.HasPrefix(key[deadlineBytes:], prefixFile)
}

// due reports whether a time of a plan has come.
func (c *Catalog) due(at uint64) bool { return at != 0 && at <= c.expiry.RunningMs }

// planBy returns what some rules say about a row. It does not consider what the row may have to wait for.
func (c *Catalog) planBy(rules lifecycle.Rules, tenant, path string, row *messages.FileRow) lifecycle.Plan {
	if model.IsReleaseRow(path) || model.InStaging(path) && !model.InRecordsDir(path) {
		return lifecycle.Plan{RemoveAt: c.releaseDeadline(tenant, path, row)}
	}
	return rules.Plan(lifecycle.File{
		Path: path, Row: row, BornMs: int64(row.AgesFromMs), Versioned: c.ruleFor(tenant, path) != nil,
	}, c.cluster.GetSettings().GetUploadExpirySeconds())
}

// plan returns what will be done with a row, which may be nil, as the catalog is now.
func (c *Catalog) plan(tenant, path string, row *messages.FileRow) lifecycle.Plan {
	if row == nil {
		return lifecycle.Plan{}
	}
	p := c.planBy(c.lifecycle[tenant], tenant, path, row)
	l := c.linkOver(tenant, path)
	if l != nil && l.row.Scope.TwoWay && p.Tier < row.Tier {
		p.MoveAt, p.Tier = 0, 0 // or clusters with different rules would move the file to and fro
	}
	switch {
	case row.DeleteMarker && p.RemoveAt != 0 && c.before(tenant, path, row.VersionID()) != nil,
		strings.HasPrefix(path, model.PartsDir) && c.exists(fileKey(tenant, recordOf(path))):
		p.RemoveAt = 0
	case l == nil || row.Old():
	case !link.Writable(l.row): // the source decides
		return lifecycle.Plan{}
	case row.LinkStamp.GetLink() != l.row.Scope.Id || c.exists(l.pendingKey(path)): // it was not sent yet
		p.RemoveAt, p.EvictRank = 0, 0
	}
	return p
}

// deadlines returns the value of the schedule row for a plan: the keys of its deadlines, without the file row's.
func deadlines(p lifecycle.Plan) (keys string) {
	for i, at := range [...]uint64{p.EvictRank, p.MoveAt, p.RemoveAt} {
		if at != 0 {
			keys += [...]string{dueEvict, dueMove, dueRemove}[i] + hex(at, 16)
		}
	}
	return keys
}

// scheduled reports whether a file row may have deadlines, or need some.
func (c *Catalog) scheduled(tenant, path string) bool {
	if place, _ := release.Parse(path); place.Kind == release.KindFile {
		return false
	}
	return c.scans > 0 || c.lifecycle[tenant] != nil || model.InRecordsDir(path) || model.InStaging(path)
}

// schedule replaces the deadlines of the file row at a key by those of its present plan.
func (c *Catalog) schedule(key string) {
	tenant, path := SplitFileKey(key[len(prefixFile):])
	if !c.scheduled(tenant, path) {
		return
	}
	have, _ := c.ix.Get(prefixSchedule + key)
	want := deadlines(c.plan(tenant, path, c.fileAt(key)))
	if have == want {
		return
	}
	for ; len(have) >= deadlineBytes; have = have[deadlineBytes:] {
		c.remove(have[:deadlineBytes] + key)
	}
	if want == "" {
		c.remove(prefixSchedule + key)
		return
	}
	c.set(prefixSchedule+key, want)
	for ; want != ""; want = want[deadlineBytes:] {
		c.set(want[:deadlineBytes]+key, "")
	}
}

// scheduleWaiting schedules the rows that have waited for the removal of a file row: the parts of an upload and staged
// files for their record, and a delete marker for the versions that it hides.
func (c *Catalog) scheduleWaiting(key string) {
	tenant, path := SplitFileKey(key[len(prefixFile):])
	if !c.scheduled(tenant, path) {
		return
	}
	if id, isRecord := strings.CutPrefix(path, model.UploadsDir); isRecord {
		c.scan(fileKey(tenant, model.PartsDir+id+"/"))
	}
	if staging, isRecord := strings.CutPrefix(path, model.StagingRecordsDir); isRecord {
		c.scan(fileKey(tenant, "/"+staging+"/"))
	}
	if prefix := oldPrefix(tenant, path); strings.HasPrefix(key, prefix) {
		if oldest := c.lastBefore(prefix, key); oldest != "" {
			c.schedule(oldest)
		}
	}
}

// lastBefore returns the last key of the old versions of a path, or "" if there is none or it comes after `removed`.
// The index cannot be read backwards, so it bisects the numbers at the end of the keys.
func (c *Catalog) lastBefore(prefix, removed string) (last string) {
	if key, _ := c.seek(removed); strings.HasPrefix(key, prefix) {
		return ""
	}
	high, _ := parseHex(removed[len(prefix):], 16)
	for low, probe := uint64(0), uint64(0); low < high; probe = low + (high-low)/2 {
		key, _ := c.seek(prefix + hex(probe, 16))
		if n, ok := parseHex(strings.TrimPrefix(key, prefix), 16); ok {
			last, low = key, n+1
		} else {
			high = probe
		}
	}
	return last
}

// scan makes Expire schedule all file rows with a key prefix again.
func (c *Catalog) scan(prefix string) {
	if !c.has(prefix) {
		return
	}
	if !c.exists(prefixScan + prefix) {
		c.scans++
	}
	c.set(prefixScan+prefix, prefix)
}

// scanRows continues the scans for up to `budget` rows. They take turns, so that no tenant can hold up the others.
func (c *Catalog) scanRows(budget int) {
	for x := c.expiry; budget > 0 && c.scans > 0 && c.halted == nil; budget-- {
		scan, next := c.seek(max(x.Scanned+"\x00", prefixScan))
		if !strings.HasPrefix(scan, prefixScan) {
			scan, next = c.seek(prefixScan)
		}
		x.Scanned = scan
		prefix := strings.TrimPrefix(scan, prefixScan)
		key, _ := c.seek(next)
		for ; budget > 0 && strings.HasPrefix(key, prefix); key, _ = c.seek(key + "\x00") {
			c.schedule(key)
			budget--
		}
		if strings.HasPrefix(key, prefix) {
			c.set(scan, key)
		} else if c.remove(scan) {
			c.scans--
		}
	}
}
