package catalog

import (
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/table"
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
			!c.state.ArrivesOverLink(tenant, dir, place.Key) && !c.state.Dropping(tenant, dir, place.Key) &&
			c.state.Activation(tenant, dir).GetRelease().GetId() != place.Key {
			a.problem("file %q belongs to no release", key)
		}
	case release.KindName:
		if r.Name != place.Key || !c.state.Exists(namespace.FileKey(tenant, release.IDPath(dir, r.Id))) ||
			!c.state.Exists(namespace.FileKey(tenant, release.CurrentPath(dir))) {
			a.problem("release %q has another name, no id row, or no row for the current release", key)
		}
	case release.KindID:
		found := &messages.Release{}
		stored := tenant + "\x00" + release.FilesDir(dir, place.Key)
		table.Files.Scan(&c.state, stored, "", func(name string, row *messages.FileRow) bool {
			release.AddFile(found, &messages.ListedFile{Path: name[len(stored):], Row: row})
			return true
		})
		if r.Id != place.Key || !release.Intact(r, found) || c.state.Dropping(tenant, dir, r.Id) {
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
