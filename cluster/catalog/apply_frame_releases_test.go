package catalog_test

import (
	"cmp"
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// This file has the parts of frames that concern releases.

// release returns the release with a name or an id, or nil.
func (t tree) release(dir, ref string) *messages.Release {
	current := t.current(release.CurrentPath(dir)).GetMeta()[release.MetaName]
	if ref == model.LatestRelease {
		ref = current
	}
	r := release.FromRecord(dir, cmp.Or(t.current(release.NamePath(dir, ref)), t.current(release.IDPath(dir, ref))))
	if r != nil {
		r.Deleted = release.FromRecord(dir, t.current(release.NamePath(dir, r.Name))).GetId() != r.Id
		r.Current = r.Name == current && !r.Deleted
	}
	return r
}

// editRecord may store the record and the id row of a release again. Its leases stay.
func (t tree) editRecord(r *messages.Release, fields string) {
	t.may(t.key("f/", release.NamePath(r.Directory, r.Name)), fields, "version ages_from_ms link_stamp")
	t.may(t.key("f/", release.IDPath(r.Directory, r.Id)), fields, "version ages_from_ms")
	t.replicate(release.NamePath(r.Directory, r.Name))
}

func (t tree) switchCurrent(dir string) {
	t.may(t.key("f/", release.CurrentPath(dir)), "+ version ages_from_ms modified_unix_ms meta")
}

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
	if known := t.release(m.Directory, m.Name); known != nil {
		t.editRecord(known, "meta./staged")
		return
	}
	stored := release.FilesDir(m.Directory, r.Id)
	for name, row := range t.below(from) {
		if plain := t.current(m.Directory + name); plain != nil && plain.Crc32C == row.Crc32C {
			t.shareFile(m.Directory + name) // the release takes an unchanged file from the directory
			t.addVersion(stored+name, plain, nil, sharedCharge, restamped(plain))
		}
		t.addVersion(stored+name, row, nil, sharedCharge, restamped(row))
	}
	t.editRecord(r, "+ meta modified_unix_ms")
	t.activate(r, from)
}

// activate may make the directory of a release equal to another one. Its directory markers stay.
func (t tree) activate(r *messages.Release, from string) {
	dir, files := r.Directory, t.below(from)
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
	t.edit(release.NamePath(r.Directory, r.Name), "-")
	t.edit(release.IDPath(r.Directory, r.Id), "ages_from_ms")
	t.replicate(release.NamePath(r.Directory, r.Name))
	t.dropUnleased(r, nil)
	if r.Current {
		t.switchCurrent(r.Directory)
	}
	if len(t.ix.keysBelow(t.key("f/", release.NamePath(r.Directory, "")))) == 0 {
		t.edit(release.CurrentPath(r.Directory), "-")
	}
}

// dropUnleased may remove the files of a release, unless a lease other than ended holds them. ended may be nil.
func (t tree) dropUnleased(r *messages.Release, ended *uint64) {
	path := release.IDPath(r.Directory, r.Id)
	for _, lease := range t.current(path).GetLeases() {
		if lease.EndsMs > t.runningMs() && (ended == nil || lease.Id != *ended) {
			return
		}
	}
	t.edit(path, "-")
	t.removeBelow(release.FilesDir(r.Directory, r.Id))
}

// changeLease may change the named lease and the common one, and remove those that have ended.
func (t tree) changeLease(r *messages.Release) {
	path, id := release.IDPath(r.Directory, r.Id), cmp.Or(t.cmd.GetChangeRelease().Lease, t.res.Id)
	t.edit(path, "leases.order leases.0.+ leases.0.ends_ms leases."+fieldKey(id))
	for _, lease := range t.current(path).Leases {
		t.mayIf(lease.EndsMs <= t.runningMs(), t.key("f/", path), elementFields("leases", lease.Id, "-"))
	}
	if r.Deleted {
		t.dropUnleased(r, &id)
	}
}

// expireRelease may delete a release beyond keep_releases, or the rest of a deleted one.
func (t tree) expireRelease(place release.Place, keep uint32) {
	r := t.release(place.Directory, place.Key)
	if r == nil || place.Kind == release.KindFile {
		return
	}
	if r.Deleted {
		t.dropUnleased(r, nil)
		return
	}
	var all []*messages.Release
	for name := range t.below(release.NamePath(r.Directory, "")) {
		all = append(all, t.release(r.Directory, name))
	}
	release.Sort(all)
	if slices.ContainsFunc(release.AllSurplus(all, keep), func(x *messages.Release) bool { return x.Id == r.Id }) {
		t.deleteRelease(r)
	}
}
