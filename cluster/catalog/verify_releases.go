package catalog

import (
	"slices"
	"strings"

	"tiercel/cluster/catalog/expiry"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// releaseFile checks that a file of a release has an owner.
func (a *audit) releaseFile(key, tenant, path string) {
	place, _ := release.Parse(path)
	c, dir, id := &a.c.state, place.Directory, place.Key
	if place.Kind != release.KindFile || !c.Exists(releases.IDKey(tenant, dir, id)) && !c.Dropping(tenant, dir, id) &&
		!c.ArrivesOverLink(tenant, dir, id) && c.Activation(tenant, dir).GetRelease().GetId() != id {
		a.problem("file %q belongs to no release", key)
	}
}

func (a *audit) releaseRow(key, name, value string) {
	c, row := &a.c.state, &messages.ReleaseRow{}
	a.chargedRow(key, value, row)
	tenant, address, _ := strings.Cut(name, "\x00")
	place, _ := release.Parse(address)
	if id := c.IDRow(tenant, place.Directory, row.Release.GetId()); row.Release.GetName() != place.Key ||
		id.GetName() != place.Key || id.GetDeleted() != nil || c.DirRow(tenant, place.Directory) == nil {
		a.problem("release %q has another name, no id row, or no directory row", key)
	}
	for _, tag := range row.Release.GetTags() {
		if !slices.Contains(c.Tagged(tenant, place.Directory, tag), place.Key) {
			a.problem("release %q is missing from the row of its tag %q", key, tag)
		}
	}
}

func (a *audit) releaseTagRow(key, value string) {
	row := &messages.ReleaseTagRow{}
	a.decode(key, value, row)
	tenant, dir, tag := releases.SplitKey(key)
	if len(row.Names) == 0 || slices.ContainsFunc(row.Names, func(name string) bool {
		return !slices.Contains(a.c.state.NamedRelease(tenant, dir, name).GetTags(), tag)
	}) {
		a.problem("row %q names no release, or one without that tag", key)
	}
}

func (a *audit) deletionsRow(key, value string) {
	a.decode(key, value, &messages.CommitDeletionsRow{})
	if tenant, dir, _ := releases.SplitKey(key); !a.c.state.Activation(tenant, dir).GetRequest().GetCommit() {
		a.problem("row %q belongs to no commit", key)
	}
}

// releaseIDRow checks that a release has a name or a lease, and exactly the files of its digest.
func (a *audit) releaseIDRow(key, value string) {
	c, row, found := &a.c.state, &messages.ReleaseIDRow{}, &messages.Release{}
	a.chargedRow(key, value, row)
	a.planned(key, expiry.Deadlines(c.ReleasePlan(key)))
	tenant, dir, id := releases.SplitKey(key)
	stored := namespace.FileKey(tenant, release.FilesDir(dir, id))[len(table.Files.Prefix):]
	table.Files.Scan(c, stored, "", func(name string, row *messages.FileRow) bool {
		release.AddFile(found, &messages.ListedFile{Path: name[len(stored):], Row: row})
		return true
	})
	if r := c.FindRelease(tenant, dir, id); r == nil || r.Id != id || r.Deleted && len(row.Leases) == 0 {
		a.problem("release %q has neither a name nor a lease", key)
	} else if !release.Intact(r, found) || c.Dropping(tenant, dir, id) {
		a.problem("release %q has %d files with %s instead of %d with %s", key, found.Files, found.Digest, r.Files,
			r.Digest)
	}
}

func (a *audit) releaseDirRow(key, value string) {
	c, row := &a.c.state, &messages.ReleaseDirectoryRow{}
	a.chargedRow(key, value, row)
	a.planned(key, expiry.Deadlines(c.ReleasePlan(key)))
	if tenant, dir, _ := releases.SplitKey(key); c.CountReleases(tenant, dir) == 0 ||
		row.Current != "" && c.NamedRelease(tenant, dir, row.Current) == nil {
		a.problem("row %q names the release %q, which is missing", key, row.Current)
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
