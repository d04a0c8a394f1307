package namespace

import (
	"bytes"
	"cmp"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/link"
	"tiercel/cluster/lock"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// Version returns a copy of the row of one version of a file, which may be a delete marker, or nil. The id 0 means the
// current file, and model.NullVersion the version that was written without versioning.
func (c *State) Version(tenant, path string, id uint64) *messages.FileRow {
	row := c.FileAt(FileKey(tenant, path))
	switch {
	case id == 0 || id == row.VersionID() || id == row.GetVersion():
		return row
	case id != model.NullVersion:
		// A row's version differs from its id after a change of tier, for example. Either number finds it.
		if old := c.VersionBefore(tenant, path, id+1); old.VersionID() == id || old.GetVersion() == id {
			return old
		}
		return nil
	// The null version is requested, and the current file is that version.
	case row != nil && !row.Versioned:
		return row
	}
	return c.OldNull(tenant, path)
}

// Newest returns the current file of a path, or else its newest delete marker, or nil.
func (c *State) Newest(tenant, path string) *messages.FileRow {
	// NullVersion serves as an upper bound here: it is above all real ids.
	return c.VersionBefore(tenant, path, model.NullVersion)
}

// VersionBefore returns the newest version or delete marker of a path whose id is below a positive one, or nil.
func (c *State) VersionBefore(tenant, path string, id uint64) *messages.FileRow {
	if row := c.FileAt(FileKey(tenant, path)); row != nil && row.VersionID() < id {
		return row
	}
	var row *messages.FileRow
	c.AscendRange(OldKey(tenant, path, id-1), FileKey(tenant, OldBegin+path+PastPath), func(key, value string) bool {
		if found := new(messages.FileRow); c.Decode(key, value, found) {
			row = found
		}
		return false
	})
	return row
}

// OldNull returns the null version of a path if it is an old version or a delete marker, or nil.
func (c *State) OldNull(tenant, path string) *messages.FileRow {
	value, _ := c.Value(nullKey(tenant, path))
	id, ok := table.ParseHex(value, 16)
	if !ok {
		return nil
	}
	return c.FileAt(OldKey(tenant, path, id))
}

// MarkerName returns the value of model.DetailDeleteMarker for a delete marker.
func MarkerName(marker *messages.FileRow) string {
	if !marker.Versioned {
		return "null"
	}
	return refusal.Decimal(marker.VersionID())
}

// Displaced returns the version that a write or delete permanently removes, or nil. Without versioning that is the
// current file. While versioning is suspended it is the null version.
func (c *State) Displaced(tenant, path string, current *messages.FileRow) *messages.FileRow {
	switch rule := c.RuleFor(tenant, path); {
	case Enabled(rule):
		return nil
	case rule == nil || (current != nil && !current.Versioned):
		return current
	}
	return c.OldNull(tenant, path)
}

// FreedBy returns the quota that a write or delete frees. A path without a current file frees no row: a new current
// file must fit, because it can add a delete marker later.
func (c *State) FreedBy(tenant, path string, current *messages.FileRow) quota.Usage {
	freed := c.Charged(c.Displaced(tenant, path, current))
	if current == nil {
		freed.Files = 0
	}
	return freed
}

// SameContent reports whether a write only moves the current file to another tier: a node has copied that very
// version, or a link names it. Size and CRC only detect a damaged copy. A link may lie, so its bytes never replace
// those of a locked version.
func SameContent(file *messages.FileAttributes, current *messages.FileRow) bool {
	// current may be nil. SameVersion is false then, so its fields are not read.
	linked := link.SameVersion(current, file.LinkStamp, file.ModifiedUnixMs) && current.Lock == nil &&
		// Only the peer says that the content is the same, and copies rely on the hash of a version.
		(len(current.Digests.GetSha256()) == 0 || bytes.Equal(current.Digests.Sha256, file.Digests.GetSha256()))
	return (file.Conditions.GetSameContent() || linked) && current != nil &&
		current.SizeBytes == file.SizeBytes && current.Crc32C == file.Crc32C
}

// AddVersion makes an admitted row the newest of its path. The current file, which may be nil, becomes an old version
// unless it is displaced.
func (c *State) AddVersion(e core.Entry, a Admission, current, row *messages.FileRow) *messages.CommandResult {
	tenant := a.tenant
	path := a.path
	if rule := c.RuleFor(tenant, path); rule != nil {
		row.StoredStamp = c.NextStamp(e, tenant)
		row.Versioned = Enabled(rule)
	}
	// The new row is charged before the displaced one is dropped, so a charge that both share does not end in between.
	c.Charge(tenant, row, nil)
	gone := c.Displaced(tenant, path, current)
	if gone != nil {
		c.DropRow(tenant, path, gone)
	}
	if current != nil && current != gone {
		// The row moves to the key of an old version. Its ReplacedStamp is what makes it old (FileRow.Old).
		c.RemoveVersion(tenant, path, current)
		current.ReplacedStamp = row.StoredStamp
		c.putVersion(tenant, path, current)
	}
	c.StoreVersion(a, row, current)
	return FileResult(row, current)
}

// RemoveVersion is the inverse of StoreVersion. Its manifest and its quota stay as they are.
func (c *State) RemoveVersion(tenant, path string, row *messages.FileRow) {
	c.Remove(RowKey(tenant, path, row))
	if row.Old() && !row.Versioned {
		c.Remove(nullKey(tenant, path))
	}
}

// DropRow permanently removes a version, and frees its content and quota. For a row that may have a lock, use Purge.
func (c *State) DropRow(tenant, path string, row *messages.FileRow) {
	c.RemoveVersion(tenant, path, row)
	c.ReleaseFile(row)
	c.Charge(tenant, nil, row)
}

// MarkDeleted deletes the current file of a versioned path, which may be nil, by adding a delete marker.
func (c *State) MarkDeleted(e core.Entry, tenant, path string, current *messages.FileRow) *messages.CommandResult {
	c.NoteRemoval(e, tenant)
	marker := &messages.FileRow{
		DeleteMarker: true, ModifiedUnixMs: e.Cmd.ProposedUnixMs,
		Tier: cmp.Or(current.GetTier(), uint32(model.TierCritical)),
	}
	c.SetVersion(marker, e.Index)
	return c.AddVersion(e, Admission{tenant: tenant, path: path}, current, marker) // no guard applies to a deletion
}

// Renew gives a row the version of a log index, and removes its place in a history, its lock and its ACL.
func (c *State) Renew(row *messages.FileRow, index uint64) {
	c.SetVersion(row, index)
	row.FirstVersion = 0
	row.Versioned = false
	row.Lock = nil
	row.Public = false
	row.ReplayOf = 0
	row.Origin = nil
	row.StoredStamp = 0
	row.ReplacedStamp = 0
	row.AgesFromMs = c.Clock.RunningMs
	row.RestoredFrom = 0
}

// Share lets a row that was copied from another one refer to the same records. Both have the same manifest, if any.
func (c *State) Share(row *messages.FileRow) {
	if row.Manifest != 0 {
		c.addOwner(row.Manifest)
	}
}

// CopyOf returns a new version with the content and attributes of a row.
func (c *State) CopyOf(e core.Entry, row *messages.FileRow) *messages.FileRow {
	row = proto.CloneOf(row)
	c.Renew(row, e.Index)
	c.chargeMeta(row)
	c.Share(row)
	return row
}

// moveVersioned moves a file from or to a versioned path. A versioned source keeps the file as an old version.
func (c *State) moveVersioned(
	e core.Entry, a Admission, move *messages.MoveFile, source, target *messages.FileRow,
) *messages.CommandResult {
	tenant := move.Tenant
	moved := c.CopyOf(e, source)
	moved.Origin = source.OriginAt(move.From)
	res := c.AddVersion(e, a, target, moved)
	c.RemoveFile(e, tenant, move.From, source)
	return res
}

// A row has a lock only in a directory with object lock, and versioning stays enabled there (checkLockRule). So every
// write, move and delete keeps the row as an old version, and only Purge removes it. A change of tier keeps its lock.

// LockRuleFor returns the object lock of a path or a prefix, or nil. A rule without one inherits it from above: without
// its final slash, a rule's prefix is a path in the parent directory.
func (c *State) LockRuleFor(tenant, path string) *messages.LockRule {
	rule := c.RuleFor(tenant, path)
	for rule != nil && rule.Lock == nil {
		rule = c.RuleFor(tenant, strings.TrimSuffix(rule.Prefix, "/"))
	}
	return rule.GetLock()
}

// CheckLock refuses a client's lock that is not valid, or that its directory does not allow.
func (c *State) CheckLock(tenant, path string, requested *messages.ObjectLock) *messages.CommandResult {
	switch {
	case !lock.Valid(requested):
		return refusal.BadField("lock")
	case c.LockRuleFor(tenant, path) == nil:
		return refusal.New(model.ReasonNoObjectLock)
	}
	return nil
}

// WeakensLocked reports whether a lock protects a version, and another tier is less durable or has fewer copies.
func (c *State) WeakensLocked(row *messages.FileRow, to uint32, now lock.Now) bool {
	copies := func(t uint32) int {
		return tier.Wanted(c.ClusterRow.Tiers, model.Tier(t), int(c.ClusterRow.ReplicationFactor))
	}
	// A higher number is a less durable tier.
	return lock.Protects(row.Lock, now, false) != "" && (to > row.Tier || copies(to) < copies(row.Tier))
}

// checkTierChange refuses a write that would take copies from a locked version.
func (c *State) checkTierChange(e core.Entry, file *messages.FileAttributes) *messages.CommandResult {
	// Only a change of tier replaces a version in place. Any other write keeps a locked one as an old version.
	if !file.Conditions.GetSameContent() {
		return nil
	}
	old := c.FileAt(FileKey(file.Tenant, file.Path))
	if !SameContent(file, old) || !c.WeakensLocked(old, file.Tier, c.Now(e)) {
		return nil
	}
	return refusal.New("locked_tier", "version", refusal.Decimal(old.VersionID()),
		"tier", refusal.Decimal(uint64(file.Tier)))
}

// keptLock returns the lock of a version that a write changes in place.
func (c *State) keptLock(e core.Entry, file *messages.FileAttributes, old *messages.FileRow) *messages.ObjectLock {
	if c.LockRuleFor(file.Tenant, file.Path) == nil {
		return nil
	}
	return lock.Merge(old.Lock, file.Lock, c.Now(e))
}

// RuleFor returns the versioning rule that applies to a path or a prefix, or nil.
func (c *State) RuleFor(tenant, path string) *messages.VersioningRow {
	rules := c.Versioning[tenant]
	if len(rules) == 0 || SpaceOf(path) != "" {
		return nil
	}
	for end := strings.LastIndexByte(path, '/'); end >= 0; end = strings.LastIndexByte(path[:end], '/') {
		if rule := rules[path[:end+1]]; rule != nil {
			return rule
		}
	}
	return nil
}

func Enabled(rule *messages.VersioningRow) bool {
	return rule.GetState() == messages.VersioningState_VERSIONING_ENABLED
}

// NoteEdit records a change that cannot be replayed if the cluster loses it, so that operators can be notified.
func (c *State) NoteEdit(e core.Entry, tenant string) {
	if t := c.TenantByName[tenant]; t != nil && t.Row.VersionClock != nil {
		t.Row.VersionClock.EditedAt = e.Index
		c.Touch(t)
	}
}

// NoteRuleEdit is NoteEdit for a lifecycle or encoding rule. Its tenant may have no VersionClock, or not even a row, so
// from cluster version 31 the cluster's row takes the note in that case.
func (c *State) NoteRuleEdit(e core.Entry, tenant string) {
	c.NoteEdit(e, tenant)
	if t := c.TenantByName[tenant]; (t == nil || t.Row.VersionClock == nil) && c.Since(model.Version02) {
		row := c.NextCluster()
		row.RulesEditedAt = e.Index
		c.SetCluster(row)
	}
}

// AdminRule returns the deepest rule of an admin at or above a directory, or nil. If it is enabled, it is a guard: no
// rule that others set at or below it may suspend versioning or weaken the default retention.
func (c *State) AdminRule(tenant, prefix string) *messages.VersioningRow {
	rule := c.RuleFor(tenant, prefix)
	for rule != nil && !rule.ByAdmin {
		rule = c.RuleFor(tenant, strings.TrimSuffix(rule.Prefix, "/"))
	}
	return rule
}
