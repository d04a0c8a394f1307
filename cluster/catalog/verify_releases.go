package catalog

import (
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// releaseRow checks a row in model.ReleasesDir. Each id row must have exactly the files of its digest.
func (a *audit) releaseRow(key, tenant, path string, row *messages.FileRow) {
	c := a.c
	place, _ := release.Parse(path)
	dir := place.Directory
	r := release.FromRecord(dir, row)
	switch place.Kind {
	case release.KindFile:
		if !c.state.Exists(namespace.FileKey(tenant, release.IDPath(dir, place.Key))) &&
			!c.state.ArrivesOverLink(tenant, dir, place.Key) {
			a.problem("file %q belongs to no release", key)
		}
	case release.KindName:
		if r.Name != place.Key || !c.state.Exists(namespace.FileKey(tenant, release.IDPath(dir, r.Id))) ||
			!c.state.Exists(namespace.FileKey(tenant, release.CurrentPath(dir))) {
			a.problem("release %q has another name, no id row, or no row for the current release", key)
		}
	case release.KindID:
		stored, _ := c.state.ContentOf(tenant, release.FilesDir(dir, place.Key), model.MaxReleaseFiles)
		found := release.Describe(dir, r.Name, stored.Files)
		if found.Id != place.Key || found.Id != r.Id || found.Files != r.Files || found.SizeBytes != r.SizeBytes {
			a.problem("release %q has %d files with %s instead of %d with %s", key, found.Files, found.Digest, r.Files,
				r.Digest)
		}
		if c.state.FindRelease(tenant, dir, place.Key).GetDeleted() && len(row.Leases) == 0 {
			a.problem("release %q has neither a name nor a lease", key)
		}
	case release.KindCurrent:
		if !c.state.Has(namespace.FileKey(tenant, release.NamePath(dir, ""))) ||
			r.Name != "" && c.state.FindRelease(tenant, dir, r.Name) == nil {
			a.problem("row %q names the release %q, which is missing", key, r.Name)
		}
	default:
		a.problem("row %q is not that of a release", key)
	}
}

// chargeRow adds a shared charge to its tenant's usage.
func (a *audit) chargeRow(key, rest, value string) {
	row := &messages.SharedChargeRow{}
	if !a.decode(key, value, row) || len(rest) <= 16 || row.Rows == 0 {
		a.problem("row %q is not that of a shared charge", key)
		return
	}
	namespace.Sum(a.usage, rest[16:]).UsedBytes += row.Bytes
	a.tally.add(pairCharge, key, -int64(row.Rows))
}
