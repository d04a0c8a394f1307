package catalog

import (
	"slices"
	"strings"

	"tiercel/cluster/release"
	"tiercel/messages"
)

// evict deletes the oldest files that a rule allows to evict and that have bytes on a worker in need of space.
func (c *Catalog) evict(e entry, evict *messages.Evict) *messages.CommandResult {
	needs := map[string]uint64{}
	for _, need := range evict.GetNeeds() {
		needs[need.GetNode()] = need.GetBytes()
	}
	res, next := &messages.CommandResult{Version: e.index}, max(evict.GetAfter(), dueEvict)
	for rows := 0; ; rows++ {
		key, _ := c.seek(next)
		_, owner, ok := parseDeadline(key, dueEvict)
		if !ok {
			break
		}
		if rows >= expiryRowsPerEntry || len(needs) == 0 {
			res.Details = map[string]string{"next": key}
			break
		}
		next = key + "\x00"
		tenant, path := SplitFileKey(owner[len(prefixFile):])
		row := c.fileAt(owner)
		rows += int(row.GetManifestExtents() / ManifestChunkExtents)
		if c.keptByRelease(tenant, path, row) {
			continue
		}
		if c.plan(tenant, path, row).EvictRank != 0 && !c.keptByCopies(row) && c.relieves(e, row, needs) {
			c.deleteByRule(e, tenant, path)
			c.totals().Evicted = c.totals().Evicted.Plus(1, row.SizeBytes)
			res.Id++
		}
	}
	c.reportRemovals(e)
	return res
}

// relieves reports whether a file has bytes on workers that need space. If so, it subtracts the bytes that its deletion
// frees from their needs, and marks their volumes as evicted from.
func (c *Catalog) relieves(e entry, row *messages.FileRow, needs map[string]uint64) (some bool) {
	var freed []*messages.Extent
	for _, x := range c.Extents(row) {
		bytes := x.RecordBytes
		if c.shared(row, x) {
			bytes = 0
		} else {
			freed = append(freed, x)
		}
		for _, m := range c.volumes[x.Volume].row.Members {
			need, short := needs[m.Node]
			if some = some || short; need > bytes {
				needs[m.Node] -= bytes
			} else {
				delete(needs, m.Node)
			}
		}
	}
	for _, x := range freed {
		if v := c.volumes[x.Volume]; some {
			v.row.EvictedAt = e.index
			c.changed(v)
		}
	}
	return some
}

// shared reports whether an extent of a file also belongs to another row.
func (c *Catalog) shared(row *messages.FileRow, x *messages.Extent) bool {
	if row.Manifest != 0 && c.sharers(row.Manifest) > 0 {
		return true
	}
	prefix := recordAt(x).key("")
	first, _ := c.seek(prefix)
	second, _ := c.seek(first + "\x00")
	return strings.HasPrefix(second, prefix)
}

// keptByRelease reports whether a large file shares its content with another row, in a directory that has releases.
// keptByCopies finds the releases of a small file.
func (c *Catalog) keptByRelease(tenant, path string, row *messages.FileRow) bool {
	if row.GetSharedCharge() == 0 || row.Manifest == 0 || c.sharers(row.Manifest) == 0 {
		return false
	}
	for end := strings.LastIndexByte(path, '/'); end > 0; end = strings.LastIndexByte(path[:end], '/') {
		if c.has(fileKey(tenant, release.Store(path[:end+1]))) {
			return true
		}
	}
	return false
}

// maxCopiesChecked limits how many references to one record keptByCopies reads.
const maxCopiesChecked = 16

// keptByCopies reports whether evicting a file would free nothing, because each of its records also belongs to a file
// that may not be evicted. A manifest does not name the files that share it, so the result is false for a large file.
func (c *Catalog) keptByCopies(row *messages.FileRow) bool {
	kept := func(x *messages.Extent) bool {
		prefix := recordAt(x).key("")
		for key, n := prefix, 0; n < maxCopiesChecked; n++ {
			key, _ = c.seek(key + "\x00")
			owner, isFile := strings.CutPrefix(key, prefix+prefixFile)
			if !isFile {
				break
			}
			if tenant, path := SplitFileKey(owner); c.plan(tenant, path, c.fileAt(prefixFile+owner)).EvictRank == 0 {
				return true
			}
		}
		return false
	}
	return len(row.Extents) > 0 &&
		!slices.ContainsFunc(row.Extents, func(x *messages.Extent) bool { return !kept(x) })
}
