package versions

import (
	"strings"
	"time"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/lock"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Purge removes a version from its history permanently, unless its lock protects it.
func (c *State) Purge(e core.Entry, tenant, path string, row *messages.FileRow) (refused *messages.CommandResult) {
	if why := lock.Protects(row.Lock, c.Now(e), e.Cmd.GetChangeVersion().GetBypassGovernance()); why != "" {
		return c.refuseLocked(e, why, row)
	}
	c.DropRow(tenant, path, row)
	return nil
}

// refuseLocked says why a version is protected, and for how long.
func (c *State) refuseLocked(e core.Entry, why string, row *messages.FileRow) *messages.CommandResult {
	if why == model.ReasonLegalHold {
		return refusal.New(refusal.Reason(why), "version", refusal.Decimal(row.VersionID()))
	}
	_, until := row.Lock.Retention()
	now := c.Now(e)
	// A retention ends only when both the expiry clock and the master's date have passed its end.
	leftMs := max(int64(row.Lock.EndsMs)-int64(now.RunningMs), row.Lock.UntilUnixMs-now.UnixMs)
	return refusal.New(refusal.Reason(why), "version", refusal.Decimal(row.VersionID()), "retain_until",
		until.Format(time.RFC3339Nano),
		"seconds_left", refusal.Signed((leftMs+999)/1000))
}

// setLock changes the retention or the legal hold of a version. Version and time stay.
func (c *State) setLock(e core.Entry, change *messages.ChangeVersion, row *messages.FileRow) *messages.CommandResult {
	if refused := c.CheckLock(change.Tenant, change.Path, change.Lock); refused != nil {
		return refused
	}
	// Only an admin may release a legal hold that an admin has set. In the command, HoldByAdmin says that the sender is
	// an admin. lock.Hold changes nothing, and returns the lock as it would be afterwards.
	if row.Lock.GetHoldByAdmin() && !change.Lock.GetHoldByAdmin() && !lock.Hold(row.Lock, change.Lock).GetLegalHold() {
		return refusal.New("admin_guard", "guard", "legal hold", "path", change.Path)
	}
	if change.SetRetention {
		if why := lock.Forbids(row.Lock, change.Lock, c.Now(e), change.BypassGovernance); why != "" {
			return c.refuseLocked(e, why, row)
		}
		row.Lock = lock.Retain(row.Lock, change.Lock, c.Now(e))
	}
	row.Lock = lock.Hold(row.Lock, change.Lock)
	c.NoteEdit(e, change.Tenant)
	c.Amend(namespace.RowKey(change.Tenant, change.Path, row), row)
	return namespace.FileResult(row, row)
}

// checkLockRule refuses a change of a versioning rule after which a directory with object lock would not keep every
// version. Object lock ends only with the rule of an empty directory.
func (c *State) checkLockRule(set *messages.SetVersioning) *messages.CommandResult {
	tenant := set.Tenant
	prefix := set.Prefix
	switch {
	case set.Lock != nil:
		return c.checkNewLockRule(set)
	case c.LockRuleFor(tenant, prefix) == nil, set.State == messages.VersioningState_VERSIONING_ENABLED:
		return nil
	// Suspending is never allowed. Removing the rule is, if the parent has object lock, too, or if the directory has
	// neither files nor old versions. Without its final slash, the prefix is a path in the parent directory.
	case set.State == messages.VersioningState_VERSIONING_SUSPENDED,
		c.LockRuleFor(tenant, strings.TrimSuffix(prefix, "/")) == nil &&
			(c.Has(namespace.FileKey(tenant, prefix)) || c.Has(namespace.FileKey(tenant, namespace.OldBegin+prefix))):
		return refusal.New(model.ReasonLockedRule, "prefix", prefix)
	}
	return nil
}

func (c *State) checkNewLockRule(set *messages.SetVersioning) *messages.CommandResult {
	switch {
	case !lock.ValidRule(set.Lock):
		return refusal.BadField("lock")
	case set.State != messages.VersioningState_VERSIONING_ENABLED:
		return refusal.New(model.ReasonNeedsVersions, "prefix", set.Prefix)
	}
	// Subdirectories inherit the lock, so none of them may have a rule that suspends versioning.
	for _, rule := range c.Rules(set.Tenant, set.Prefix) {
		if len(rule.Prefix) > len(set.Prefix) && !namespace.Enabled(rule) {
			return refusal.New(model.ReasonNeedsVersions, "prefix", rule.Prefix)
		}
	}
	return nil
}
