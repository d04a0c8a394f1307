package catalog

import (
	"cmp"
	"strings"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// releaseDeadline returns when Expire acts on a row of a release or of a staging directory, or 0.
func (c *Catalog) releaseDeadline(tenant, path string, row *messages.FileRow) uint64 {
	place, ok := release.Parse(path)
	switch {
	case !ok:
		return c.stagingDeadline(tenant, path, row)
	case place.Kind == release.KindCurrent && c.surplusRelease(tenant, place.Directory) != nil:
		return 1
	case place.Kind == release.KindID && c.findRelease(tenant, place.Directory, place.Key).GetDeleted():
		return leasedUntil(row)
	}
	return 0
}

// stagingDeadline returns when the record of a staging directory expires, or a file that has no such record.
func (c *Catalog) stagingDeadline(tenant, path string, row *messages.FileRow) uint64 {
	if rest, isRecord := strings.CutPrefix(path, model.StagingRecordsDir); isRecord {
		path = "/" + rest + "/"
	} else if staging := release.StagingDir(path); staging == "" || c.checkStaging(tenant, staging) == nil {
		return 0
	}
	idle := cmp.Or(c.lifecycle[tenant].For(path).AbortSeconds, c.cluster.GetSettings().GetUploadExpirySeconds())
	if idle == 0 {
		return 0
	}
	return row.AgesFromMs + 1000*min(idle, model.MaxKeepSeconds)
}

// surplusRelease returns the next release of a directory that keep_releases deletes, or nil.
func (c *Catalog) surplusRelease(tenant, dir string) *messages.Release {
	limit := c.lifecycle[tenant].For(dir).KeepReleases
	if l := c.linkOver(tenant, dir); limit == 0 || l != nil && !link.Writable(l.row) { // the source decides
		return nil
	}
	return release.Surplus(c.spareOldestUnsent(tenant, dir, c.Releases(tenant, dir)), limit)
}

// expireRelease acts on a row in the store of a directory whose deadline has come. It returns about how many rows it
// has read or removed.
func (c *Catalog) expireRelease(e entry, tenant, path string) int {
	place, _ := release.Parse(path)
	if place.Kind == release.KindID {
		r := c.findRelease(tenant, place.Directory, place.Key)
		c.noteRemoval(e, tenant)
		c.dropUnleased(tenant, r)
		return int(r.Files)
	}
	r := c.surplusRelease(tenant, place.Directory)
	c.dispatchLinked(entry{index: e.index, byRule: true, cmd: &messages.Command{
		ProposedUnixMs: e.cmd.ProposedUnixMs,
		Kind: &messages.Command_ChangeRelease{ChangeRelease: &messages.ChangeRelease{
			Tenant: tenant, Directory: r.Directory, Action: messages.ChangeRelease_DELETE, Name: r.Name,
		}},
	}})
	return int(r.Files) + model.MaxReleases/10 // each turn reads all records of the directory
}
