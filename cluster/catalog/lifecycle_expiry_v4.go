package catalog

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/lifecycle"
	"tiercel/cluster/model"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

// This file has the rules of Expire for cluster versions 3 and 4, which walk over all uploads and old versions. They
// must not change: nodes of those versions apply the same log.

// expireAfterV4 returns how long the master should wait between two Expire commands, or 0 if none is needed.
func (c *Catalog) expireAfterV4() time.Duration {
	if c.expiry.Cursor != "" {
		return minStepMs * time.Millisecond
	}
	return time.Duration(c.expiry.StepMs) * time.Millisecond
}

// stepFor returns the step of the expiry clock that suits a limit. The limit 0 means never.
func stepFor(limitSeconds uint64) uint64 {
	if limitSeconds == 0 {
		return maxStepMs
	}
	return max(minStepMs, min(limitSeconds, maxStepMs/100)*100)
}

// expireWithin starts the expiry clock, with steps that are small enough for a limit.
func (c *Catalog) expireWithin(limitSeconds uint64) {
	if c.since(upgrade.Pins) {
		return
	}
	c.expiry.StepMs = min(cmp.Or(c.expiry.StepMs, maxStepMs), stepFor(limitSeconds))
	c.setRow(keyExpiry, c.expiry)
}

// agesFrom returns the highest time to which the next Expire can advance the clock. That Expire also counts time that
// has passed already, so a row that begins to age now counts from there, and never expires early. From
// version 5 on there are no steps.
func (c *Catalog) agesFrom() uint64 { return c.expiry.RunningMs + 2*c.expiry.StepMs }

// expireV4 advances the expiry clock and continues the round over all tombstones, uploads and old versions.
func (c *Catalog) expireV4(e entry, expire *messages.Expire) *messages.CommandResult {
	x := c.expiry
	x.RunningMs += min(expire.GetElapsedMs(), 2*x.StepMs)
	x.Cursor = cmp.Or(x.Cursor, prefixLinked) // these rows lie just before those of files
	res := &messages.CommandResult{Version: e.index}
	gaps := map[string][]*gap{}
	for range expiryRowsPerEntry {
		key, _ := c.seek(x.Cursor)
		if strings.HasPrefix(key, prefixLinked) {
			res.Id += c.expireLinked(e, key)
			continue
		}
		if !strings.HasPrefix(key, prefixFile) {
			c.endExpiryRound()
			break
		}
		row := c.fileAt(key)
		tenant, path := SplitFileKey(key[len(prefixFile):])
		expired, skipTo := c.rowExpired(tenant, path, row)
		if x.Cursor = max(key+"\x00", skipTo); !expired {
			continue
		}
		if row.Old() {
			gaps[tenant] = append(gaps[tenant], gapOf(path, row))
		} else {
			c.noteRemoval(e, tenant)
		}
		c.dropRow(tenant, path, row)
		res.Id++
	}
	for _, tenant := range slices.Sorted(maps.Keys(gaps)) {
		c.addGaps(tenant, gaps[tenant])
	}
	c.setRow(keyExpiry, x)
	return res
}

// rowExpired reports whether a row has expired. skipTo is a key before which no further row can expire, or "".
func (c *Catalog) rowExpired(tenant, path string, row *messages.FileRow) (expired bool, skipTo string) {
	record, limit := recordOf(path), c.cluster.GetSettings().GetUploadExpirySeconds()
	switch {
	case row.Old():
		return c.versionExpired(tenant, path, row)
	case record == "" && path < model.PartsDir:
		return false, fileKey(tenant, model.PartsDir)
	case record == "" && path < model.UploadsDir:
		return false, fileKey(tenant, model.UploadsDir)
	case record == "" || row == nil:
		return false, fileKey(tenant, oldBegin)
	}
	c.expiry.Uploads = true
	if record == path {
		return c.older(row, limit), ""
	}
	if _, open := c.ix.Get(fileKey(tenant, record)); open {
		return false, fileKey(tenant, pastDirectory(model.PartsDir+record[len(model.UploadsDir):]+"/"))
	}
	return c.older(row, min(cmp.Or(limit, lifecycle.OrphanSeconds), lifecycle.OrphanSeconds)), ""
}

// versionExpired is rowExpired for an old version. A delete marker stays until it hides nothing any more.
func (c *Catalog) versionExpired(tenant, path string, row *messages.FileRow) (expired bool, skipTo string) {
	rule := c.ruleFor(tenant, path)
	if rule.KeepSeconds != 0 {
		return c.older(row, rule.KeepSeconds) &&
			(!row.DeleteMarker || c.before(tenant, path, row.VersionID()) == nil), ""
	}
	next := pastDirectory(rule.Prefix)
	if key, _ := c.seek(ruleKey(tenant, path)); strings.HasPrefix(key, ruleKey(tenant, rule.Prefix)) {
		next = key[len(ruleKey(tenant, "")):] // a subdirectory has a separate rule
	}
	return false, fileKey(tenant, oldBegin+next)
}

// pastDirectory returns the first string after all paths in a directory that ends with "/".
func pastDirectory(dir string) string { return dir[:len(dir)-1] + "0" }

// endExpiryRound chooses the step of the next round, and stops the clock if nothing can expire.
func (c *Catalog) endExpiryRound() {
	x := c.expiry
	x.Cursor, x.StepMs = "", 0
	if x.Unlinked || len(c.links) > 0 {
		x.StepMs, x.Unlinked = maxStepMs, false
	}
	if x.Uploads {
		x.StepMs, x.Uploads = stepFor(c.cluster.GetSettings().GetUploadExpirySeconds()), false
	}
	for _, rules := range c.rules { // a minimum: the order does not matter
		for _, rule := range rules { // the same
			x.StepMs = min(cmp.Or(x.StepMs, maxStepMs), stepFor(rule.KeepSeconds))
		}
	}
}
