package catalog

import (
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
		if !c.exists(fileKey(tenant, release.IDPath(dir, place.Key))) && !c.arrivesOverLink(tenant, dir, place.Key) {
			a.problem("file %q belongs to no release", key)
		}
	case release.KindName:
		if r.Name != place.Key || !c.exists(fileKey(tenant, release.IDPath(dir, r.Id))) ||
			!c.exists(fileKey(tenant, release.CurrentPath(dir))) {
			a.problem("release %q has another name, no id row, or no row for the current release", key)
		}
	case release.KindID:
		stored, _ := c.contentOf(tenant, release.FilesDir(dir, place.Key), model.MaxReleaseFiles)
		found := release.Describe(dir, r.Name, stored.files)
		if found.Id != place.Key || found.Id != r.Id || found.Files != r.Files || found.SizeBytes != r.SizeBytes {
			a.problem("release %q has %d files with %s instead of %d with %s", key, found.Files, found.Digest, r.Files,
				r.Digest)
		}
		if c.findRelease(tenant, dir, place.Key).GetDeleted() && len(row.Leases) == 0 {
			a.problem("release %q has neither a name nor a lease", key)
		}
	case release.KindCurrent:
		if !c.has(fileKey(tenant, release.NamePath(dir, ""))) ||
			r.Name != "" && c.findRelease(tenant, dir, r.Name) == nil {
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
	sum(a.usage, rest[16:]).UsedBytes += row.Bytes
	a.tally.add(pairCharge, key, -int64(row.Rows))
}
