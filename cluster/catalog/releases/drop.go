package releases

import (
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// DropReleaseFiles removes the file rows of a release, as far as the budget allows. Expire removes the others.
// Files that an activation needs stay, unless it is a received one that can still be cancelled.
func (c *State) DropReleaseFiles(tenant string, r *messages.Release) {
	a := c.Activation(tenant, r.Directory)
	// An activation with the action DELETE carries out a deletion from a link, and is not in the way. Committed means
	// that an activation has begun its visible changes, and must finish.
	if a != nil && a.Release.Key == r.Key && a.Request.Action != messages.ChangeRelease_DELETE {
		if a.Kind != messages.ActivationRow_RECEIVED || Committed(a) {
			return
		}
		c.removeActivation(a)
	}
	// dropFiles always removes a page, so without budget the release is only queued for Expire.
	if stored := release.FilesDir(r.Directory, r.Key); !c.Exhausted() {
		c.dropFiles(tenant, stored, "", c.Exhausted)
	} else if c.Has(namespace.FileKey(tenant, stored)) {
		table.DroppedReleases.Put(c, rowName(tenant, stored), &messages.DroppedReleaseRow{})
	}
}

// Dropping reports whether files of a release are still being removed.
func (c *State) Dropping(tenant, dir, key string) bool {
	return table.DroppedReleases.Get(c, rowName(tenant, release.FilesDir(dir, key))) != nil
}

// continueDrop removes files of the first dropped release whose row has a name with this prefix.
func (c *State) continueDrop(e core.Entry, prefix string) {
	var name, cursor string
	table.DroppedReleases.Scan(c, prefix, "", func(n string, row *messages.DroppedReleaseRow) bool {
		name = n
		cursor = row.Cursor
		return false
	})
	if tenant, stored, found := strings.Cut(name, "\x00"); found {
		c.NoteRemoval(e, tenant)
		c.dropFiles(tenant, stored, cursor, c.StepDone)
	}
}

// dropFiles removes the file rows below stored, from a cursor on. It removes at least one page. If it pauses, it leaves
// a DroppedReleases row at which continueDrop resumes.
func (c *State) dropFiles(tenant, stored, cursor string, pause func() bool) {
	for {
		files, next := c.Page(tenant, stored, cursor)
		for _, f := range files {
			c.DropRow(tenant, stored+f.Path, f.Row)
		}
		if cursor = next; cursor == "" {
			table.DroppedReleases.Delete(c, rowName(tenant, stored))
			return
		}
		if pause() {
			table.DroppedReleases.Put(c, rowName(tenant, stored), &messages.DroppedReleaseRow{Cursor: cursor})
			return
		}
	}
}
