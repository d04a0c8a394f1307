package expiry

import (
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// releaseDeadline returns when Expire acts on a row of a release, or 0.
func (c *State) releaseDeadline(tenant, path string, row *messages.FileRow) uint64 {
	place, _ := release.Parse(path)
	switch {
	case place.Kind == release.KindCurrent && c.surplusRelease(tenant, place.Directory) != nil:
		return 1
	case place.Kind == release.KindID && c.FindRelease(tenant, place.Directory, place.Key).GetDeleted():
		return releases.LeasedUntil(row)
	}
	return 0
}

// surplusRelease returns the next release of a directory that keep_releases deletes, or nil.
func (c *State) surplusRelease(tenant, dir string) *messages.Release {
	limit := c.Lifecycle[tenant].For(dir).KeepReleases
	if l := c.LinkOver(tenant, dir); limit == 0 || l != nil && !link.Writable(l.Row) { // the source decides
		return nil
	}
	if c.Activation(tenant, dir) != nil {
		return nil
	}
	return release.Surplus(c.SpareOldestUnsent(tenant, dir, c.Releases(tenant, dir)), limit)
}

// expireRelease acts on a row in the store of a directory whose deadline has come. It returns about how many rows it
// has read or removed.
func (c *State) expireRelease(e core.Entry, tenant, path string) int {
	place, _ := release.Parse(path)
	if place.Kind == release.KindID {
		r := c.FindRelease(tenant, place.Directory, place.Key)
		c.NoteRemoval(e, tenant)
		c.DropUnleased(tenant, r)
		return int(r.Files)
	}
	r := c.surplusRelease(tenant, place.Directory)
	c.DispatchLinked(core.Entry{Index: e.Index, ByRule: true, Cmd: &messages.Command{
		ProposedUnixMs: e.Cmd.ProposedUnixMs,
		Kind: &messages.Command_ChangeRelease{ChangeRelease: &messages.ChangeRelease{
			Tenant: tenant, Directory: r.Directory, Action: messages.ChangeRelease_DELETE, Name: r.Name,
		}},
	}})
	return int(r.Files) + model.MaxReleases/10 // each turn reads all records of the directory
}
