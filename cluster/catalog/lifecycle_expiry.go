package catalog

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/lock"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// The expiry clock counts the time for which the cluster has had a master, on the masters' monotonic clocks. Every
// command carries it. A wrong date therefore expires nothing, and a failover loses only the time since the last entry.
const (
	minStepMs = 1_000
	// maxStepMs bounds the time between two log entries while something will expire, and idleStepMs at other times.
	maxStepMs  = 30_000
	idleStepMs = 600_000
	// reportEveryMs is the least time between two events about what the rules have removed.
	reportEveryMs = 60_000
)

// Expiry returns a copy of the expiry row.
func (c *Catalog) Expiry() *messages.ExpiryRow { return proto.CloneOf(c.expiry) }

// Evictable reports whether a lifecycle rule allows to evict some file.
func (c *Catalog) Evictable() bool { return c.has(dueEvict) }

// tick advances the expiry clock to the time of a command. A hash check needs the state of the entry before it.
func (c *Catalog) tick(cmd *messages.Command) {
	if cmd.RunningMs > c.expiry.RunningMs && cmd.GetCheckStateHash() == nil && c.cluster != nil {
		c.expiry.RunningMs, c.expiryChanged = min(cmd.RunningMs, 1<<60), true
	}
}

// ExpireAfter returns how far the expiry clock may advance before the master must log an Expire.
func (c *Catalog) ExpireAfter() time.Duration {
	if c.expiryBusy() {
		return time.Millisecond
	}
	x, wait := c.expiry, uint64(idleStepMs)
	if len(c.links) > 0 || len(c.rules) > 0 { // tombstones age, and moments need the master's date
		wait = maxStepMs
	}
	// A deadline is approached in steps, or frequent failovers would postpone it for ever.
	by := func(at uint64) {
		left := at - min(at, x.RunningMs)
		wait = min(wait, max(minStepMs, min(left/10, maxStepMs)))
	}
	for _, kind := range []string{dueRemove, dueMove} {
		key, _ := c.seek(kind + hex(x.RunningMs+1, 16))
		if at, _, ok := parseDeadline(key, kind); ok {
			by(at)
		}
	}
	for _, pin := range c.cluster.GetPins() {
		by(pin.ExpiresAtMs)
	}
	if !proto.Equal(x.Totals, x.Reported) {
		by(x.ReportedMs + reportEveryMs)
	}
	return time.Duration(wait) * time.Millisecond
}

// expiryBusy reports whether an Expire has work to do now.
func (c *Catalog) expiryBusy() bool {
	key, _ := c.seek(dueRemove)
	at, _, _ := parseDeadline(key, dueRemove)
	x := c.expiry
	return c.due(at) || c.scans > 0 || c.garbage > 0 || x.Cursor != "" || x.Unlinked
}

// expire does a bounded part of each kind of work that is due.
func (c *Catalog) expire(e entry) *messages.CommandResult {
	c.expiryChanged = true
	c.scanRows(expiryRowsPerEntry)
	c.expireRows(e)
	c.expirePins()
	c.expireLinkRows(e)
	c.reportRemovals(e)
	res := &messages.CommandResult{Version: e.index}
	if c.expiryBusy() {
		res.Id = 1
	}
	return res
}

// expireRows removes files, old versions and uploads whose time has come.
func (c *Catalog) expireRows(e entry) {
	gaps := map[string][]*gap{}
	for rows := 0; rows < expiryRowsPerEntry; rows++ {
		key, _ := c.seek(dueRemove)
		at, owner, _ := parseDeadline(key, dueRemove)
		if !c.due(at) {
			break
		}
		tenant, path := SplitFileKey(owner[len(prefixFile):])
		switch row := c.fileAt(owner); {
		case !c.due(c.plan(tenant, path, row).RemoveAt):
			c.remove(key)
			c.schedule(owner)
		case row.Old():
			if c.purge(e, tenant, path, row) != nil {
				row.Lock = lock.Recheck(row.Lock, c.now(e))
				c.setRow(owner, row)
				continue
			}
			gaps[tenant] = append(gaps[tenant], gapOf(path, row))
			c.totals().Versions = c.totals().Versions.Plus(1, row.SizeBytes)
		case model.InReleasesDir(path):
			rows += c.expireRelease(e, tenant, path)
		case model.InRecordsDir(path):
			c.noteRemoval(e, tenant)
			c.dropRow(tenant, path, row)
			if strings.HasPrefix(path, model.UploadsDir) {
				c.totals().Uploads++
			}
		default:
			c.deleteByRule(e, tenant, path)
			c.totals().Expired = c.totals().Expired.Plus(1, row.SizeBytes)
		}
	}
	for _, tenant := range slices.Sorted(maps.Keys(gaps)) {
		c.addGaps(tenant, gaps[tenant])
	}
}

// deleteByRule deletes a current file as a client's command would, with a delete marker and a change for its link.
func (c *Catalog) deleteByRule(e entry, tenant, path string) {
	c.dispatchLinked(entry{index: e.index, byRule: true, cmd: &messages.Command{
		ProposedUnixMs: e.cmd.ProposedUnixMs,
		Kind:           &messages.Command_DeleteFile{DeleteFile: &messages.DeleteFile{Tenant: tenant, Path: path}},
	}})
}

// expireLinkRows continues the round over the tombstones of links and the rows of removed links.
func (c *Catalog) expireLinkRows(e entry) {
	x := c.expiry
	if x.Cursor == "" {
		x.Cursor, x.Unlinked = prefixLinked, false
	}
	for range expiryRowsPerEntry {
		key, _ := c.seek(x.Cursor)
		if !strings.HasPrefix(key, prefixLinked) {
			x.Cursor = ""
			return
		}
		c.expireLinked(e, key)
	}
}

// totals returns the counts of what the rules have removed, for a change.
func (c *Catalog) totals() *messages.LifecycleTotals {
	c.expiry.Totals, c.expiryChanged = cmp.Or(c.expiry.Totals, &messages.LifecycleTotals{}), true
	return c.expiry.Totals
}

// reportRemovals records events for what the rules have removed since the last such events.
func (c *Catalog) reportRemovals(e entry) {
	x := c.expiry
	if proto.Equal(x.Totals, x.Reported) || x.Reported != nil && x.RunningMs < x.ReportedMs+reportEveryMs {
		return
	}
	since := func(now, then *messages.FileCount) *messages.FileCount {
		return now.Plus(-then.GetFiles(), -then.GetBytes())
	}
	expired, versions := since(x.Totals.Expired, x.Reported.GetExpired()), since(x.Totals.Versions,
		x.Reported.GetVersions())
	if expired.Files+versions.Files > 0 {
		c.record(e, messages.EventRow_FILES_EXPIRED, &event{Files: expired, Number: versions.Files})
	}
	if evicted := since(x.Totals.Evicted, x.Reported.GetEvicted()); evicted.Files > 0 {
		c.record(e, messages.EventRow_FILES_EVICTED, &event{Files: evicted})
	}
	x.Reported, x.ReportedMs, c.expiryChanged = proto.CloneOf(x.Totals), x.RunningMs, true
}

// older reports whether a row has aged beyond a limit. The limit 0 means never.
func (c *Catalog) older(row *messages.FileRow, limitSeconds uint64) bool {
	return limitSeconds != 0 && c.expiry.RunningMs >= row.AgesFromMs+min(limitSeconds, model.MaxKeepSeconds)*1000
}

// recordOf returns the path of the record of the multipart upload that a file belongs to, or "".
func recordOf(path string) string {
	if rest, isPart := strings.CutPrefix(path, model.PartsDir); isPart {
		id, _, _ := strings.Cut(rest, "/")
		return model.UploadsDir + id
	}
	if strings.HasPrefix(path, model.UploadsDir) {
		return path
	}
	return ""
}

// noteUpload lets a new record or part of a multipart upload begin to age. A part also renews its record.
func (c *Catalog) noteUpload(file *messages.FileAttributes, row *messages.FileRow) {
	path := recordOf(file.Path)
	if path == "" {
		return
	}
	row.AgesFromMs = c.expiry.RunningMs
	if record := c.fileAt(fileKey(file.Tenant, path)); record != nil {
		record.AgesFromMs = row.AgesFromMs
		c.setRow(fileKey(file.Tenant, path), record)
	}
}
