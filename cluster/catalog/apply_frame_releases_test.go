package catalog_test

import (
	"cmp"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// This file has the parts of frames that concern releases.

func (t tree) recordKey(dir, name string) string { return t.key("R/", release.NamePath(dir, name)) }
func (t tree) idKey(dir, id string) string       { return t.key("L/", dir+"\x00"+id) }

func (t tree) idRow(dir, id string) *messages.ReleaseIDRow {
	return rowBefore[*messages.ReleaseIDRow](t.frame, t.idKey(dir, id))
}

// release returns the release with a name or an id, or nil.
func (t tree) release(dir, ref string) *messages.Release {
	current := rowBefore[*messages.ReleaseDirectoryRow](t.frame, t.key("N/", dir)).GetCurrent()
	if ref == model.LatestRelease {
		ref = current
	}
	id := t.idRow(dir, ref)
	named := rowBefore[*messages.ReleaseRow](t.frame, t.recordKey(dir, cmp.Or(id.GetName(), ref)))
	r := cmp.Or(id.GetDeleted(), named.GetRelease())
	if r != nil {
		r.Directory, r.Deleted = dir, id.GetDeleted() != nil
		r.Current = r.Name == current && !r.Deleted
	}
	return r
}

// editRecord may store the record of a release again.
func (t tree) editRecord(r *messages.Release, fields string) {
	t.may(t.recordKey(r.Directory, r.Name), fields, "version link_stamp")
	t.replicate(release.NamePath(r.Directory, r.Name))
}

func (t tree) indexTags(dir string, tags ...string) {
	for _, tag := range tags {
		t.may(t.key("K/", dir+"\x00"+tag), "+ - value")
	}
}

func (t tree) changeTag(m *messages.ChangeRelease) { t.changeTags(m, m.Tag) }

// changeTags may edit the tags of the resulting release, and of those that have one of these.
func (t tree) changeTags(m *messages.ChangeRelease, tags ...string) {
	t.indexTags(m.Directory, tags...)
	for name, row := range rowsBefore[*messages.ReleaseRow](t.frame, t.recordKey(m.Directory, "")) {
		for _, tag := range tags {
			if name == t.res.Release.GetName() || slices.Contains(row.Release.Tags, tag) {
				t.editRecord(t.release(m.Directory, name), "release.tags")
			}
		}
	}
}

func (t tree) switchCurrent(dir string) { t.may(t.key("N/", dir), "+ current version since_unix_ms") }

// shareFile allows a file to move its charge to a shared one, unless it has one.
func (t tree) shareFile(path string) {
	if t.current(path).GetSharedCharge() == 0 {
		t.edit(path, sharedCharge)
	}
}

func (t tree) publish(m *messages.ChangeRelease) {
	r, from := t.res.Release, cmp.Or(m.From, m.Directory)
	if m.From != "" {
		for name := range t.below(from) {
			t.shareFile(from + name)
			t.delete(from + name)
		}
		t.endStaging(from)
	}
	if known := t.release(m.Directory, m.Name); known != nil && known.Id != m.Replaces {
		t.editRecord(known, "release.staged")
		return
	} else if known != nil {
		t.editRecord(known, "release")
		t.may(t.idKey(known.Directory, known.Id), "deleted deleted_ms")
		t.dropUnleased(known, nil)
	}
	t.changeTags(m, m.Tags...)
	stored := release.FilesDir(m.Directory, r.Id)
	files := t.below(from)
	if base := t.release(m.Directory, model.LatestRelease); m.Commit && base != nil {
		for name, row := range t.below(release.FilesDir(m.Directory, base.Id)) {
			if files[name] == nil && !release.Deletions(m.Delete).Cover(name) {
				t.shareFile(release.FilesDir(m.Directory, base.Id) + name)
				files[name] = row
			}
		}
	}
	for name, row := range files {
		if plain := t.current(m.Directory + name); plain != nil && plain.Crc32C == row.Crc32C {
			t.shareFile(m.Directory + name) // the release takes an unchanged file from the directory
			t.addVersion(stored+name, plain, nil, sharedCharge, restamped(plain))
		}
		t.addVersion(stored+name, row, nil, sharedCharge, restamped(row))
	}
	t.editRecord(r, "+")
	t.may(t.idKey(r.Directory, r.Id), "+")
	if m.Inactive {
		t.may(t.key("N/", r.Directory), "+")
		t.replicate(release.NamePath(r.Directory, r.Id))
	} else {
		t.activateFiles(r, from, files)
	}
}

// activate may make the directory of a release equal to another one. Its directory markers stay.
func (t tree) activate(r *messages.Release, from string) { t.activateFiles(r, from, t.below(from)) }

func (t tree) activateFiles(r *messages.Release, from string, files map[string]*messages.FileRow) {
	dir := r.Directory
	t.switchCurrent(dir)
	for name, row := range files {
		t.shareFile(from + name)
		t.edit(dir+name, "ages_from_ms")
		if from != dir && !release.IsMarker(dir+name) {
			t.addVersion(dir+name, row, nil, "modified_unix_ms link_stamp", sharedCharge)
		}
	}
	for name := range t.below(dir) {
		if files[name] == nil && !release.IsMarker(dir+name) {
			t.delete(dir + name)
		}
	}
	if l, ok := t.linkOver(dir); ok {
		l.stampRelease(r)
		l.stampDirectory(dir)
	}
}

func (t tree) deleteRelease(r *messages.Release) {
	t.may(t.recordKey(r.Directory, r.Name), "-")
	t.indexTags(r.Directory, r.Tags...)
	t.may(t.idKey(r.Directory, r.Id), "deleted deleted_ms")
	t.replicate(release.NamePath(r.Directory, r.Name))
	t.dropUnleased(r, nil)
	if r.Current {
		t.switchCurrent(r.Directory)
	}
	if len(t.ix.keysBelow(t.recordKey(r.Directory, ""))) == 0 {
		t.may(t.key("N/", r.Directory), "-")
	}
}

// dropUnleased may remove the files of a release, unless a lease other than ended holds them. ended may be nil.
func (t tree) dropUnleased(r *messages.Release, ended *uint64) {
	for _, lease := range t.idRow(r.Directory, r.Id).Leases {
		if lease.EndsMs > t.runningMs() && (ended == nil || lease.Id != *ended) {
			return
		}
	}
	t.may(t.idKey(r.Directory, r.Id), "-")
	t.removeBelow(release.FilesDir(r.Directory, r.Id))
}

// changeLease may change the named lease and the common one, and remove those that have ended.
func (t tree) changeLease(r *messages.Release) {
	key, id := t.idKey(r.Directory, r.Id), cmp.Or(t.cmd.GetChangeRelease().Lease, t.res.Id)
	t.may(key, "leases.order leases.0.+ leases.0.ends_ms leases."+fieldKey(id))
	for _, lease := range t.idRow(r.Directory, r.Id).Leases {
		t.mayIf(lease.EndsMs <= t.runningMs(), key, elementFields("leases", lease.Id, "-"))
	}
	if r.Deleted {
		t.dropUnleased(r, &id)
	}
}

func (f *frame) expireReleases() {
	for key, change := range f.changes {
		if name, ok := strings.CutPrefix(key, "L/"); ok && change.before != nil {
			parts := strings.Split(name, "\x00")
			t, dir := f.tree(parts[0]), parts[1]
			t.expireRelease(t.release(dir, parts[2]), f.rulesByTenant()[t.tenant].For(dir).KeepReleases)
		}
	}
}

// expireRelease may delete a release beyond keep_releases, or the rest of a deleted one.
func (t tree) expireRelease(r *messages.Release, keep uint32) {
	if r.Deleted {
		t.dropUnleased(r, nil)
		return
	}
	var all []*messages.Release
	for name := range rowsBefore[*messages.ReleaseRow](t.frame, t.recordKey(r.Directory, "")) {
		all = append(all, t.release(r.Directory, name))
	}
	release.Sort(all)
	if slices.ContainsFunc(release.AllSurplus(all, keep), func(x *messages.Release) bool { return x.Id == r.Id }) {
		t.deleteRelease(r)
	}
}
