package versions

import (
	"cmp"
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// ChangeVersion deletes, restores, labels or locks one version of a file.
func (c *State) ChangeVersion(e core.Entry, change *messages.ChangeVersion) *messages.CommandResult {
	tenant := change.GetTenant()
	path := change.GetPath()
	// A rollback has its paths in its steps, so the command's own path and version are not checked.
	if change.GetAction() == messages.ChangeVersion_ROLL_BACK {
		return c.rollBack(e, tenant, change.Steps)
	}
	if refused := c.CheckName(tenant, path); refused != nil {
		return refused
	}
	switch row := c.Version(tenant, path, change.VersionId); {
	case row == nil:
		return refusal.New("no_version")
	case change.Action == messages.ChangeVersion_DELETE:
		return c.deleteVersion(e, tenant, path, row)
	// A delete marker can only be deleted. It has no content to restore, and no attributes.
	case row.DeleteMarker:
		return refusal.New("delete_marker", model.DetailDeleteMarker, namespace.MarkerName(row))
	case change.Action == messages.ChangeVersion_RESTORE:
		return c.rollBack(e, tenant, []*messages.ChangeVersion_Step{{Path: path, VersionId: row.VersionID()}})
	case change.Action == messages.ChangeVersion_SET_META:
		return c.setMeta(change, row)
	case change.Action == messages.ChangeVersion_SET_ACL:
		return c.setACL(e, change, row)
	case change.Action == messages.ChangeVersion_SET_LOCK:
		return c.setLock(e, change, row)
	}
	return refusal.BadField("action")
}

// setACL makes a version public or private. Version and time stay.
func (c *State) setACL(e core.Entry, change *messages.ChangeVersion, row *messages.FileRow) *messages.CommandResult {
	in := namespace.CopyArrival(guard.SetACL, change.Tenant, change.Path, row)
	in.Public = change.Public
	admitted, refused := c.AdmitFile(e, in)
	if refused != nil {
		return refused
	}
	c.StoreACL(admitted, row)
	return namespace.FileResult(row, row)
}

// deleteVersion permanently removes a version or a delete marker. If that leaves an old version as the newest of its
// path, it becomes the current file. It keeps its id and gets a new version number, so the numbers of a path never
// fall.
func (c *State) deleteVersion(e core.Entry, tenant, path string, row *messages.FileRow) *messages.CommandResult {
	if refused := c.Purge(e, tenant, path, row); refused != nil {
		return refused
	}
	c.NoteRemoval(e, tenant)
	if c.RuleFor(tenant, path) != nil && !row.DeleteMarker {
		// The moments at which this version was current can no longer be listed. For the current file, they last until
		// now.
		missing := GapOf(path, row)
		missing.BeforeStamp = cmp.Or(row.ReplacedStamp, c.NextStamp(e, tenant))
		c.AddGaps(tenant, []*Gap{missing})
	}
	c.NoteEdit(e, tenant)
	// The deleted row was the current file or the newest delete marker, and has uncovered an old version. That moves
	// from the keys of old versions to the key of the current file. FirstVersion preserves its id, and its age for
	// lifecycle rules starts again.
	if next := c.Newest(tenant, path); next.Old() && !next.DeleteMarker {
		c.RemoveVersion(tenant, path, next)
		next.FirstVersion = next.VersionID()
		c.SetVersion(next, e.Index)
		next.ReplacedStamp = 0
		next.AgesFromMs = c.Clock.RunningMs
		in := namespace.CopyArrival(guard.Undelete, tenant, path, next)
		in.Public = next.Public
		in.Lock = next.Lock
		// The deletion has already happened, so this must not fail. No guard may reject an Undelete or a Rollback.
		c.StoreVersion(c.MustAdmitFile(e, in), next, nil)
	}
	return &messages.CommandResult{
		Version: c.VersionAt(e.Index), Tier: row.Tier, Versioned: row.Versioned, DeleteMarker: row.DeleteMarker,
	}
}

// rollBack restores old versions as new ones, and deletes files. It does all steps or none, and returns the result of
// the last. Restoring the current version changes nothing, nor does deleting a missing file.
func (c *State) rollBack(e core.Entry, tenant string, steps []*messages.ChangeVersion_Step) *messages.CommandResult {
	if refused := c.checkRollBack(tenant, steps); refused != nil {
		return refused
	}
	res := &messages.CommandResult{Version: c.VersionAt(e.Index)}
	for _, step := range steps {
		// A step with version id 0 deletes the current file. After checkRollBack, a nil row means that such a file is
		// missing, and a row that is not Old is the current version.
		switch row, current := c.Version(tenant, step.Path, step.VersionId), c.Version(tenant, step.Path, 0); {
		case row == nil:
		case step.VersionId == 0:
			res = c.MarkDeleted(e, tenant, step.Path, current)
		case !row.Old():
			res = namespace.FileResult(row, row)
		default:
			restored := c.CopyOf(e, row)
			restored.RestoredFrom = row.VersionID()
			restored.ModifiedUnixMs = e.Cmd.ProposedUnixMs // tools that compare times must see a change
			admitted := c.MustAdmitFile(e, namespace.CopyArrival(guard.Rollback, tenant, step.Path, row))
			res = c.AddVersion(e, admitted, current, restored)
		}
	}
	return res
}

// checkRollBack refuses steps that would lose a current file, name no version, or together exceed the quota.
func (c *State) checkRollBack(tenant string, steps []*messages.ChangeVersion_Step) *messages.CommandResult {
	if len(steps) > model.MaxRollbackSteps {
		return refusal.TooLarge("steps", model.MaxRollbackSteps)
	}
	more := quota.Usage{}
	seen := make(map[string]bool, len(steps))
	for _, step := range steps {
		path := step.GetPath()
		if c.CheckName(tenant, path) != nil || seen[path] {
			return refusal.BadField("steps")
		}
		// A rollback is atomic, and so cannot continue in another entry. A single step cannot be divided, and always
		// runs.
		if c.Exhausted() && len(steps) > 1 {
			return refusal.New("many_steps")
		}
		seen[path] = true
		switch row, current := c.Version(tenant, path, step.VersionId), c.Version(tenant, path, 0); {
		case step.VersionId != 0 && (row == nil || row.DeleteMarker):
			return refusal.New("no_version")
		case step.VersionId != 0 && !row.Old():
		// Displaced returns the version that a write removes permanently. That can be the current file unless
		// versioning is enabled, and a rollback must not destroy it.
		case current != nil && c.Displaced(tenant, path, current) == current:
			return refusal.New("restore_suspended")
		case step.VersionId != 0:
			more = more.Plus(c.ChargeForCopy(row)).Minus(c.FreedBy(tenant, path, current))
		}
	}
	return c.CheckQuota(tenant, more)
}

// setMeta changes a hidden entry of a version's metadata, such as its S3 tags. Version and time stay.
func (c *State) setMeta(change *messages.ChangeVersion, row *messages.FileRow) *messages.CommandResult {
	before := quota.ChargeMeta(row.Meta)
	if row.Meta == nil {
		row.Meta = map[string]string{}
	}
	if row.Meta[change.MetaName] = change.MetaValue; change.MetaValue == "" {
		delete(row.Meta, change.MetaName)
	}
	// row is a decoded copy, so a refusal after the change above leaves the catalog as it was.
	if !strings.HasPrefix(change.MetaName, model.MetaHidden) || !namespace.ValidMeta(row.Meta) {
		return refusal.BadField("meta")
	}
	if refused := c.RechargeMeta(change.Tenant, row, before); refused != nil {
		return refused
	}
	c.Amend(namespace.RowKey(change.Tenant, change.Path, row), row)
	return namespace.FileResult(row, row)
}
