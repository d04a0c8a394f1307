package expiry

import (
	"slices"
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// Evict deletes the oldest files that a rule allows to evict and that have bytes on a disk in need of space. The
// result's id is their number. Its detail "next" is set if candidates are left, and is the next command's After.
func (c *State) Evict(e core.Entry, evict *messages.Evict) *messages.CommandResult {
	needs := map[string]uint64{}
	for _, need := range evict.GetNeeds() {
		needs[need.GetDisk()] = need.GetBytes()
	}
	res := &messages.CommandResult{Version: e.Index}
	next := max(evict.GetAfter(), dueEvict)
	var deleted summaries
	for rows := 0; ; rows++ {
		key, _ := c.Seek(next)
		_, owner, ok := parseDeadline(key, dueEvict)
		if !ok {
			break
		}
		if rows >= core.ExpiryRowsPerEntry || c.Exhausted() || len(needs) == 0 {
			res.Details = map[string]string{"next": key}
			break
		}
		next = key + "\x00"
		tenant, path := namespace.SplitFileKey(owner[len(table.PrefixFile):])
		row := c.FileAt(owner)
		// A release shares the content of this file, so evicting it would free nothing.
		if c.keptByRelease(tenant, path, row) {
			continue
		}
		// A deadline is only a hint, so the plan is computed again. relieves comes last, because it changes needs.
		if c.Plan(tenant, path, row).EvictRank != 0 && !c.keptByCopies(row) && c.relieves(e, row, needs) {
			c.EvictFile(e, tenant, path, row)
			c.totals().Evicted = c.totals().Evicted.Plus(1, row.SizeBytes)
			c.summarize(e, &deleted, messages.AuditEffect_EVICT, tenant, path, row)
			res.Id++
		}
	}
	c.recordSummaries(deleted)
	c.reportRemovals(e)
	return res
}

// relieves reports whether a file has bytes on disks that need space. If so, it subtracts the bytes that its deletion
// frees from their needs, and marks their volumes as evicted from.
func (c *State) relieves(e core.Entry, row *messages.FileRow, needs map[string]uint64) (some bool) {
	var freed []*messages.Extent
	for _, x := range c.Extents(row) {
		bytes := x.RecordBytes
		if c.shared(row, x) {
			bytes = 0
		} else {
			freed = append(freed, x)
		}
		for _, m := range c.VolumeByID[x.Volume].Row.Members {
			// Each member of the volume is credited with the record. A disk whose need is met leaves the map, and Evict
			// stops when that is empty. A shared record frees nothing, but still makes its file a candidate.
			need, short := needs[m.Disk]
			if some = some || short; need > bytes {
				needs[m.Disk] -= bytes
			} else {
				delete(needs, m.Disk)
			}
		}
	}
	for _, x := range freed {
		// Without some, the file is not evicted, and its volumes must stay as they are.
		if v := c.VolumeByID[x.Volume]; some {
			// Earlier backups no longer hold this volume (compaction.Holds), so that its space can be freed.
			v.Row.EvictedAt = e.Index
			c.VolumeChanged(v)
		}
	}
	return some
}

// shared reports whether an extent of a file also belongs to another row.
func (c *State) shared(row *messages.FileRow, x *messages.Extent) bool {
	if row.Manifest != 0 && c.Sharers(row.Manifest) > 0 {
		return true
	}
	// A record has one reference row for each row that uses it, and these are adjacent. A second one means sharing.
	prefix := storage.RecordAt(x).Key("")
	first, _ := c.Seek(prefix)
	second, _ := c.Seek(first + "\x00")
	return strings.HasPrefix(second, prefix)
}

// keptByRelease reports whether a large file shares its content with another row, in a directory that has releases.
// keptByCopies finds the releases of a small file.
func (c *State) keptByRelease(tenant, path string, row *messages.FileRow) bool {
	// A file and its copy in a release share one quota charge, and if they are large, one manifest.
	if row.GetSharedCharge() == 0 || row.Manifest == 0 || c.Sharers(row.Manifest) == 0 {
		return false
	}
	for end := strings.LastIndexByte(path, '/'); end > 0; end = strings.LastIndexByte(path[:end], '/') {
		if c.Has(namespace.FileKey(tenant, release.Store(path[:end+1]))) {
			return true
		}
	}
	return false
}

// maxCopiesChecked limits how many references to one record keptByCopies reads.
const maxCopiesChecked = 16

// keptByCopies reports whether evicting a file would free nothing, because each of its records also belongs to a file
// that may not be evicted. A manifest does not name the files that share it, so the result is false for a large file.
func (c *State) keptByCopies(row *messages.FileRow) bool {
	kept := func(x *messages.Extent) bool {
		prefix := storage.RecordAt(x).Key("")
		for key, n := prefix, 0; n < maxCopiesChecked; n++ {
			key, _ = c.Seek(key + "\x00")
			owner, isFile := strings.CutPrefix(key, prefix+table.PrefixFile)
			if !isFile {
				break
			}
			if tenant, path := namespace.SplitFileKey(owner); c.Plan(tenant, path,
				c.FileAt(table.PrefixFile+owner)).EvictRank == 0 {
				return true
			}
		}
		return false
	}
	return len(row.Extents) > 0 &&
		!slices.ContainsFunc(row.Extents, func(x *messages.Extent) bool { return !kept(x) })
}
