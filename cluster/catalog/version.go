package catalog

import (
	"cmp"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/link"
	"tiercel/cluster/lock"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// Version returns a copy of the row of one version of a file, which may be a delete marker, or nil. The id 0 means the
// current file, and model.NullVersion the version that was written without versioning.
func (c *reader) Version(tenant, path string, id uint64) *messages.FileRow {
	row := c.fileAt(fileKey(tenant, path))
	switch {
	case id == 0 || id == row.VersionID() || id == row.GetVersion():
		return row
	case id != model.NullVersion:
		if old := c.before(tenant, path, id+1); old.VersionID() == id || old.GetVersion() == id {
			return old
		}
		return nil
	case row != nil && !row.Versioned:
		return row
	}
	return c.oldNull(tenant, path)
}

// Newest returns the current file of a path, or else its newest delete marker, or nil.
func (c *reader) Newest(tenant, path string) *messages.FileRow {
	return c.before(tenant, path, model.NullVersion)
}

// before returns the newest version or delete marker of a path whose id is below a positive one, or nil.
func (c *reader) before(tenant, path string, id uint64) *messages.FileRow {
	if row := c.fileAt(fileKey(tenant, path)); row != nil && row.VersionID() < id {
		return row
	}
	var row *messages.FileRow
	c.rows.Range(oldKey(tenant, path, id-1), fileKey(tenant, oldBegin+path+pastPath), func(key, value string) bool {
		if found := new(messages.FileRow); c.decode(key, value, found) {
			row = found
		}
		return false
	})
	return row
}

// oldNull returns the null version of a path if it is an old version or a delete marker, or nil.
func (c *reader) oldNull(tenant, path string) *messages.FileRow {
	value, _ := c.rows.Get(nullKey(tenant, path))
	id, ok := parseHex(value, 16)
	if !ok {
		return nil
	}
	return c.fileAt(oldKey(tenant, path, id))
}

// MarkerName returns the value of model.DetailDeleteMarker for a delete marker.
func MarkerName(marker *messages.FileRow) string {
	if !marker.Versioned {
		return "null"
	}
	return decimal(marker.VersionID())
}

// displaced returns the version that a write or delete permanently removes, or nil. Without versioning that is the
// current file. While versioning is suspended it is the null version.
func (c *Catalog) displaced(tenant, path string, current *messages.FileRow) *messages.FileRow {
	switch rule := c.ruleFor(tenant, path); {
	case enabled(rule):
		return nil
	case rule == nil || current != nil && !current.Versioned:
		return current
	}
	return c.oldNull(tenant, path)
}

// freedBy returns the quota that a write or delete frees. A path without a current file frees no row: a new current
// file must fit, because it can add a delete marker later.
func (c *Catalog) freedBy(tenant, path string, current *messages.FileRow) quota.Usage {
	freed := c.charged(c.displaced(tenant, path, current))
	if current == nil {
		freed.Files = 0
	}
	return freed
}

// sameContent reports whether a write only moves the current file to another tier. Bytes from a link never replace
// those of a locked version, because a checksum can be forged.
func sameContent(file *messages.FileAttributes, current *messages.FileRow) bool {
	linked := link.SameVersion(current, file.LinkStamp, file.ModifiedUnixMs) && current.Lock == nil
	return (file.Conditions.GetSameContent() || linked) && current != nil &&
		current.SizeBytes == file.SizeBytes && current.Crc32C == file.Crc32C
}

// addVersion makes a row the newest of its path. The current file, which may be nil,
// becomes an old version unless it is displaced. row.Lock is the requested lock.
func (c *Catalog) addVersion(e entry, tenant, path string, current, row *messages.FileRow) *messages.CommandResult {
	if rule := c.ruleFor(tenant, path); rule != nil {
		row.StoredStamp, row.Versioned = c.nextStamp(e, tenant), enabled(rule)
	}
	if !row.DeleteMarker {
		row.Lock = lock.New(c.lockRuleFor(tenant, path), row.Lock, c.now(e))
	}
	c.charge(tenant, row, nil)
	gone := c.displaced(tenant, path, current)
	if gone != nil {
		c.dropRow(tenant, path, gone)
	}
	if current != nil && current != gone {
		c.unlink(tenant, path, current)
		current.ReplacedStamp = row.StoredStamp
		c.link(tenant, path, current)
	}
	c.link(tenant, path, row)
	return fileResult(row, current)
}

// link stores a row as the current file or as an old version, as the row says.
func (c *Catalog) link(tenant, path string, row *messages.FileRow) {
	if row.Old() {
		// older ones expire first
		row.AgesFromMs = max(c.expiry.RunningMs, c.before(tenant, path, row.VersionID()).GetAgesFromMs())
		if !row.Versioned {
			c.set(nullKey(tenant, path), hex(row.VersionID(), 16))
		}
	}
	c.setRow(rowKey(tenant, path, row), row)
}

// unlink is the inverse of link. Its manifest and its quota stay as they are.
func (c *Catalog) unlink(tenant, path string, row *messages.FileRow) {
	c.remove(rowKey(tenant, path, row))
	if row.Old() && !row.Versioned {
		c.remove(nullKey(tenant, path))
	}
}

// dropRow permanently removes a version, and frees its content and quota. For a row that may have a lock, use purge.
func (c *Catalog) dropRow(tenant, path string, row *messages.FileRow) {
	c.unlink(tenant, path, row)
	c.releaseFile(row)
	c.charge(tenant, nil, row)
}

// markDeleted deletes the current file of a versioned path, which may be nil, by adding a delete marker.
func (c *Catalog) markDeleted(e entry, tenant, path string, current *messages.FileRow) *messages.CommandResult {
	c.noteRemoval(e, tenant)
	return c.addVersion(e, tenant, path, current, &messages.FileRow{
		Version: e.index, DeleteMarker: true, ModifiedUnixMs: e.cmd.ProposedUnixMs,
		Tier: cmp.Or(current.GetTier(), uint32(model.TierCritical)),
	})
}

// renew gives a row a new version and removes its place in a history and its lock.
func (c *Catalog) renew(row *messages.FileRow, version uint64) {
	row.Version, row.FirstVersion, row.Versioned, row.Lock = version, 0, false, nil
	row.StoredStamp, row.ReplacedStamp, row.AgesFromMs, row.RestoredFrom = 0, 0, c.expiry.RunningMs, 0
}

// share lets a row that was copied from another one refer to the same records. Both have the same manifest, if any.
func (c *Catalog) share(row *messages.FileRow) {
	if row.Manifest != 0 {
		c.addOwner(row.Manifest)
	}
}

// copyOf returns a new version with the content and attributes of a row.
func (c *Catalog) copyOf(e entry, row *messages.FileRow) *messages.FileRow {
	row = proto.CloneOf(row)
	c.renew(row, e.index)
	c.chargeMeta(row)
	c.share(row)
	return row
}

// moveVersioned moves a file from or to a versioned path. A versioned source keeps the file as an old version.
func (c *Catalog) moveVersioned(
	e entry, move *messages.MoveFile, source, target *messages.FileRow,
) *messages.CommandResult {
	tenant := move.Tenant
	res := c.addVersion(e, tenant, move.To, target, c.copyOf(e, source))
	c.removeFile(e, tenant, move.From, source)
	return res
}

// changeVersion deletes, restores, labels or locks one version of a file.
func (c *Catalog) changeVersion(e entry, change *messages.ChangeVersion) *messages.CommandResult {
	tenant, path := change.GetTenant(), change.GetPath()
	if change.GetAction() == messages.ChangeVersion_ROLL_BACK {
		return c.rollBack(e, tenant, change.Steps)
	}
	if refused := c.checkName(tenant, path); refused != nil {
		return refused
	}
	switch row := c.Version(tenant, path, change.VersionId); {
	case row == nil:
		return refuse("no_version")
	case change.Action == messages.ChangeVersion_DELETE:
		return c.deleteVersion(e, tenant, path, row)
	case row.DeleteMarker:
		return refuse("delete_marker", model.DetailDeleteMarker, MarkerName(row))
	case change.Action == messages.ChangeVersion_RESTORE:
		return c.rollBack(e, tenant, []*messages.ChangeVersion_Step{{Path: path, VersionId: row.VersionID()}})
	case change.Action == messages.ChangeVersion_SET_META:
		return c.setMeta(change, row)
	case change.Action == messages.ChangeVersion_SET_LOCK:
		return c.setLock(e, change, row)
	}
	return badField("action")
}

// deleteVersion permanently removes a version or a delete marker. If that leaves an old version as the newest of its
// path, it becomes the current file. It keeps its id and gets a new version number, so the numbers of a path never
// fall.
func (c *Catalog) deleteVersion(e entry, tenant, path string, row *messages.FileRow) *messages.CommandResult {
	if refused := c.purge(e, tenant, path, row); refused != nil {
		return refused
	}
	c.noteRemoval(e, tenant)
	if c.ruleFor(tenant, path) != nil && !row.DeleteMarker {
		missing := gapOf(path, row)
		missing.BeforeStamp = cmp.Or(row.ReplacedStamp, c.nextStamp(e, tenant))
		c.addGaps(tenant, []*gap{missing})
	}
	c.noteEdit(e, tenant)
	if next := c.Newest(tenant, path); next.Old() && !next.DeleteMarker {
		c.unlink(tenant, path, next)
		next.FirstVersion, next.Version = next.VersionID(), e.index
		next.ReplacedStamp, next.AgesFromMs = 0, c.expiry.RunningMs
		c.link(tenant, path, next)
	}
	return &messages.CommandResult{
		Version: e.index, Tier: row.Tier, Versioned: row.Versioned, DeleteMarker: row.DeleteMarker,
	}
}

// rollBack restores old versions as new ones, and deletes files. It does all steps or none, and returns the result of
// the last. Restoring the current version changes nothing, nor does deleting a missing file.
func (c *Catalog) rollBack(e entry, tenant string, steps []*messages.ChangeVersion_Step) *messages.CommandResult {
	if refused := c.checkRollBack(tenant, steps); refused != nil {
		return refused
	}
	res := &messages.CommandResult{Version: e.index}
	for _, step := range steps {
		switch row, current := c.Version(tenant, step.Path, step.VersionId), c.Version(tenant, step.Path, 0); {
		case row == nil:
		case step.VersionId == 0:
			res = c.markDeleted(e, tenant, step.Path, current)
		case !row.Old():
			res = fileResult(row, row)
		default:
			restored := c.copyOf(e, row)
			restored.RestoredFrom = row.VersionID()
			restored.ModifiedUnixMs = e.cmd.ProposedUnixMs // tools that compare times must see a change
			res = c.addVersion(e, tenant, step.Path, current, restored)
		}
	}
	return res
}

// checkRollBack refuses steps that would lose a current file, name no version, or together exceed the quota.
func (c *Catalog) checkRollBack(tenant string, steps []*messages.ChangeVersion_Step) *messages.CommandResult {
	if len(steps) > model.MaxRollbackSteps {
		return tooLarge("steps", model.MaxRollbackSteps)
	}
	more, seen := quota.Usage{}, make(map[string]bool, len(steps))
	for _, step := range steps {
		path := step.GetPath()
		if c.checkName(tenant, path) != nil || seen[path] {
			return badField("steps")
		}
		seen[path] = true
		switch row, current := c.Version(tenant, path, step.VersionId), c.Version(tenant, path, 0); {
		case step.VersionId != 0 && (row == nil || row.DeleteMarker):
			return refuse("no_version")
		case step.VersionId != 0 && !row.Old():
		case current != nil && c.displaced(tenant, path, current) == current:
			return refuse("restore_suspended")
		case step.VersionId != 0:
			more = more.Plus(c.chargeForCopy(row)).Minus(c.freedBy(tenant, path, current))
		}
	}
	return c.checkQuota(tenant, more)
}

// setMeta changes a hidden entry of a version's metadata, such as its S3 tags. Version and time stay.
func (c *Catalog) setMeta(change *messages.ChangeVersion, row *messages.FileRow) *messages.CommandResult {
	before := quota.ChargeMeta(row.Meta)
	if row.Meta == nil {
		row.Meta = map[string]string{}
	}
	if row.Meta[change.MetaName] = change.MetaValue; change.MetaValue == "" {
		delete(row.Meta, change.MetaName)
	}
	if !strings.HasPrefix(change.MetaName, model.MetaHidden) || !validMeta(row.Meta) {
		return badField("meta")
	}
	if refused := c.rechargeMeta(change.Tenant, row, before); refused != nil {
		return refused
	}
	c.setRow(rowKey(change.Tenant, change.Path, row), row)
	return fileResult(row, row)
}
