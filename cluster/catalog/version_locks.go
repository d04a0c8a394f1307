package catalog

import (
	"maps"
	"strings"
	"time"

	"tiercel/cluster/link"
	"tiercel/cluster/lock"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// A row has a lock only in a directory with object lock, and versioning stays enabled there (checkLockRule). So every
// write, move and delete keeps the row as an old version, and only purge removes it. A change of tier keeps its lock.

// lockRuleFor returns the object lock of a path or a prefix, or nil. A rule without one inherits it from above.
func (c *Catalog) lockRuleFor(tenant, path string) *messages.LockRule {
	rule := c.ruleFor(tenant, path)
	for rule != nil && rule.Lock == nil {
		rule = c.ruleFor(tenant, strings.TrimSuffix(rule.Prefix, "/"))
	}
	return rule.GetLock()
}

func (c *Catalog) now(e entry) lock.Now {
	return lock.Now{UnixMs: e.cmd.ProposedUnixMs, RunningMs: c.expiry.RunningMs}
}

// purge removes a version from its history permanently, unless its lock protects it.
func (c *Catalog) purge(e entry, tenant, path string, row *messages.FileRow) (refused *messages.CommandResult) {
	if why := lock.Protects(row.Lock, c.now(e), e.cmd.GetChangeVersion().GetBypassGovernance()); why != "" {
		return c.refuseLocked(e, why, row)
	}
	c.dropRow(tenant, path, row)
	return nil
}

// refuseLocked says why a version is protected, and for how long.
func (c *Catalog) refuseLocked(e entry, why string, row *messages.FileRow) *messages.CommandResult {
	if why == model.ReasonLegalHold {
		return refuse(reason(why), "version", decimal(row.VersionID()))
	}
	_, until := row.Lock.Retention()
	now := c.now(e)
	leftMs := max(int64(row.Lock.EndsMs)-int64(now.RunningMs), row.Lock.UntilUnixMs-now.UnixMs)
	return refuse(reason(why), "version", decimal(row.VersionID()), "retain_until", until.Format(time.RFC3339Nano),
		"seconds_left", signed((leftMs+999)/1000))
}

// checkLock refuses a client's lock that is not valid, or that its directory does not allow.
func (c *Catalog) checkLock(tenant, path string, requested *messages.ObjectLock) *messages.CommandResult {
	switch {
	case !lock.Valid(requested):
		return badField("lock")
	case c.lockRuleFor(tenant, path) == nil:
		return refuse(model.ReasonNoObjectLock)
	}
	return nil
}

// setLock changes the retention or the legal hold of a version. Version and time stay.
func (c *Catalog) setLock(e entry, change *messages.ChangeVersion, row *messages.FileRow) *messages.CommandResult {
	if refused := c.checkLock(change.Tenant, change.Path, change.Lock); refused != nil {
		return refused
	}
	if change.SetRetention {
		if why := lock.Forbids(row.Lock, change.Lock, c.now(e), change.BypassGovernance); why != "" {
			return c.refuseLocked(e, why, row)
		}
		row.Lock = lock.Retain(row.Lock, change.Lock, c.now(e))
	}
	row.Lock = lock.Hold(row.Lock, change.Lock)
	c.noteEdit(e, change.Tenant)
	c.setRow(rowKey(change.Tenant, change.Path, row), row)
	return fileResult(row, row)
}

// keptLock returns the lock of a version that a write changes in place.
func (c *Catalog) keptLock(e entry, file *messages.FileAttributes, old *messages.FileRow) *messages.ObjectLock {
	if c.lockRuleFor(file.Tenant, file.Path) == nil {
		return nil
	}
	return lock.Merge(old.Lock, file.Lock, c.now(e))
}

// changesInPlace reports whether a file from a link replaces a local one, which may be nil, without a new version. Of a
// locked version a link may change only what a client may: tags and ACL. Other metadata can be needed to read the
// content, such as its encoding or a wrapped key.
func (c *Catalog) changesInPlace(local *messages.FileRow, in *messages.LinkEntry) bool {
	if !link.SameVersion(local, in.Stamp, in.Row.ModifiedUnixMs) {
		return false
	}
	return local.Lock == nil ||
		local.ContentType == in.Row.ContentType && maps.Equal(fixedMeta(local), fixedMeta(in.Row))
}

// fixedMeta returns the metadata that never changes within a version.
func fixedMeta(row *messages.FileRow) map[string]string {
	meta := maps.Clone(row.Meta)
	delete(meta, model.MetaTags)
	delete(meta, model.MetaACL)
	return meta
}

// checkLockRule refuses a change of a versioning rule after which a directory with object lock would not keep every
// version. Object lock ends only with the rule of an empty directory.
func (c *Catalog) checkLockRule(set *messages.SetVersioning) *messages.CommandResult {
	tenant, prefix := set.Tenant, set.Prefix
	switch {
	case set.Lock != nil:
		return c.checkNewLockRule(set)
	case c.lockRuleFor(tenant, prefix) == nil, set.State == messages.VersioningState_VERSIONING_ENABLED:
		return nil
	case set.State == messages.VersioningState_VERSIONING_SUSPENDED,
		c.lockRuleFor(tenant, strings.TrimSuffix(prefix, "/")) == nil &&
			(c.has(fileKey(tenant, prefix)) || c.has(fileKey(tenant, oldBegin+prefix))):
		return refuse(model.ReasonLockedRule, "prefix", prefix)
	}
	return nil
}

func (c *Catalog) checkNewLockRule(set *messages.SetVersioning) *messages.CommandResult {
	switch {
	case !lock.ValidRule(set.Lock):
		return badField("lock")
	case set.State != messages.VersioningState_VERSIONING_ENABLED:
		return refuse(model.ReasonNeedsVersions, "prefix", set.Prefix)
	}
	for _, rule := range c.Rules(set.Tenant, set.Prefix) {
		if len(rule.Prefix) > len(set.Prefix) && !enabled(rule) {
			return refuse(model.ReasonNeedsVersions, "prefix", rule.Prefix)
		}
	}
	return nil
}
