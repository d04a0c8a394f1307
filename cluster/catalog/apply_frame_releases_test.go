package catalog_test

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// This file has the parts of frames that concern releases.

func (t tree) recordKey(dir, name string) string { return t.key("R/", release.NamePath(dir, name)) }
func (t tree) idKey(dir, id string) string       { return t.key("L/", dir+"\x00"+id) }

var likeAnID = regexp.MustCompile(`^[0-9a-f]{7}`)

func (t tree) bindingKey(dir, ref string) string {
	if likeAnID.MatchString(ref) && !model.IsReleaseID(ref) {
		ref = "#" + ref
	}
	return t.key("8/", ref+"\x00"+dir)
}

func (t tree) idRow(dir, id string) *messages.ReleaseKeyRow {
	return rowBefore[*messages.ReleaseKeyRow](t.frame, t.idKey(dir, id))
}

// release returns the release with a name, an id or a key, or nil.
func (t tree) release(dir, ref string) *messages.Release {
	current := rowBefore[*messages.ReleaseDirectoryRow](t.frame, t.key("N/", dir)).GetCurrent()
	if ref == model.LatestRelease {
		ref = current
	}
	for _, key := range rowBefore[*messages.BindingRow](t.frame, t.bindingKey(dir, ref)).GetKeys() {
		if ref = key; t.idRow(dir, key).Deleted == nil {
			break
		}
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

// tagged returns the name of the release that has a tag, or else ref.
func (t tree) tagged(dir, ref string) string {
	owner := ""
	for name, row := range rowsBefore[*messages.ReleaseRow](t.frame, t.recordKey(dir, "")) {
		if slices.Contains(row.Release.Tags, ref) {
			owner = max(owner, name)
		}
	}
	return cmp.Or(owner, ref)
}

// editRecord may store the record of a release again.
func (t tree) editRecord(r *messages.Release, fields string) {
	t.may(t.recordKey(r.Directory, r.Name), fields, "version link_stamp")
	t.mayIf(t.cmd.GetChangeRelease() != nil, t.recordKey(r.Directory, r.Name),
		"release.undeletable release.editor_undeletable")
	t.indexRecord(r)
	t.replicate(release.NamePath(r.Directory, r.Name))
}

// indexRecord may update what is derived from a record. No command removes a binding, or changes its digest.
func (t tree) indexRecord(r *messages.Release) {
	t.mayBelow(t.key("9/", r.Directory+"\x00"), "+ - value")
	t.may(t.key("N/", r.Directory), "releases last_order")
	t.may(t.bindingKey(r.Directory, r.Id), "+ keys")
	t.may(t.bindingKey(r.Directory, r.Name), "+")
	t.mayIf(t.rulesByTenant()[t.tenant].For(r.Directory).BuildImages, t.key("%/", r.Directory+"\x00"+r.Key), "+")
	t.dateRefs(r.Directory, append(release.Refs(r), r.Name, "/")...)
	t.may(t.bindingKey(r.Directory, "/"), "+")
	t.mayIf(!r.Mirrored(), t.bindingKey(r.Directory, "/"), "origin")
	if commit := t.bindingKey(r.Directory, r.Name); r.Mirrored() {
		t.mayIf(rowBefore[*messages.BindingRow](t.frame, commit).GetDigest() == "", commit, "digest")
		for _, key := range t.ix.keysBelow(t.bindingKey(r.Directory, "/"+r.Name)) {
			t.may(key, "+")
		}
	}
}

func (t tree) requestImage(m *messages.ChangeRelease) {
	t.may(t.key("%/", m.Directory+"\x00"+m.ReleaseKey), "+")
}

// recordImage may change an image until it is finished.
func (t tree) recordImage(m *messages.ChangeRelease) {
	key := t.key("#/", m.Directory+"\x00"+m.ReleaseKey)
	if !rowBefore[*messages.ImageRow](t.frame, key).Finished() {
		t.may(key, "*")
		t.mayIf(m.Image == nil, t.key("%/", m.Directory+"\x00"+m.ReleaseKey), "value")
		t.mayIf(m.Image.Digest() != "", t.bindingKey(m.Directory, "/image/"+m.Image.Digest()), "+ digest")
		t.dropImage(m.Directory, m.ReleaseKey)
		for _, name := range m.Image.Names() {
			t.may(t.key("$/", m.Directory+"\x00"+name+"\x00"+m.ReleaseKey), "+")
		}
	}
}

func (t tree) dropImage(dir, key string) {
	t.may(t.key("#/", dir+"\x00"+key), "-")
	t.may(t.key("%/", dir+"\x00"+key), "-")
	for _, name := range rowBefore[*messages.ImageRow](t.frame, t.key("#/", dir+"\x00"+key)).Names() {
		t.may(t.key("$/", dir+"\x00"+name+"\x00"+key), "-")
	}
}

func (t tree) hashFiles(m *messages.ChangeRelease) {
	for _, h := range m.Hashes {
		path := cmp.Or(m.From, m.Directory) + h.Path
		if row := t.current(path); row.GetVersion() == h.Version && row.SHA256() == nil {
			t.edit(path, "digests")
		}
	}
}

// dateRefs may give some refs a new date. "/" stands for the current release.
func (t tree) dateRefs(dir string, refs ...string) {
	for _, ref := range refs {
		t.may(t.bindingKey(dir, ref), "date")
		t.may(t.bindingKey(dir, "/branch/"+ref), "date")
	}
}

func (t tree) indexTags(dir string, tags ...string) {
	t.dateRefs(dir, tags...)
	for _, tag := range tags {
		t.may(t.key("K/", dir+"\x00"+tag), "+ - value")
		t.may(t.bindingKey(dir, tag), "+")
		t.may(t.bindingKey(dir, "/branch/"+tag), "+")
	}
}

func (t tree) changeTag(m *messages.ChangeRelease) { t.changeTags(m, release.RefOf(m)) }

// changeTags may edit the tags of the resulting release, and of those that have one of these.
func (t tree) changeTags(m *messages.ChangeRelease, tags ...string) {
	t.indexTags(m.Directory, tags...)
	for name, row := range rowsBefore[*messages.ReleaseRow](t.frame, t.recordKey(m.Directory, "")) {
		for _, tag := range tags {
			if name == t.res.Release.GetName() || slices.Contains(release.Refs(row.Release), tag) {
				t.editRecord(t.release(m.Directory, name), "release.tags release.branches")
			}
		}
	}
}

func (t tree) switchCurrent(dir string) {
	t.dateRefs(dir, "/")
	t.may(t.key("N/", dir), "+ current version since_unix_ms forward_since served_order")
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
	if known := t.release(m.Directory, m.Name); known != nil && known.Id != m.Replaces {
		t.editRecord(known, "release.staged")
		return
	} else if known != nil {
		t.editRecord(known, "release")
		t.may(t.idKey(known.Directory, known.Key), "deleted deleted_ms")
		t.dropUnleased(known, nil)
	}
	t.changeTags(m, append([]string{m.Branch}, m.Tags...)...)
	head := model.LatestRelease
	for name, row := range rowsBefore[*messages.ReleaseRow](t.frame, t.recordKey(m.Directory, "")) {
		if slices.Contains(row.Release.Branches, m.Branch) && row.Release.Id == r.Parent {
			head = name
		}
	}
	stored := release.FilesDir(m.Directory, r.Key)
	files := t.below(from)
	if m.ByMirror {
		head = m.Name
	}
	if base := t.release(m.Directory, head); (m.Commit || m.ByMirror) && base != nil {
		for name, row := range t.below(release.FilesDir(m.Directory, base.Key)) {
			if files[name] == nil && !release.Deletions(m.Delete).Cover(name) {
				t.shareFile(release.FilesDir(m.Directory, base.Key) + name)
				files[name] = row
			}
		}
	}
	for name, row := range files {
		if plain := t.current(m.Directory + name); plain != nil && plain.Crc32C == row.Crc32C {
			t.shareFile(m.Directory + name) // the release takes an unchanged file from the directory
			t.addVersion(stored+name, plain, nil, sharedCharge, restamped(plain), "digests.sha256")
			if plain.Meta[model.MetaTags] != row.Meta[model.MetaTags] { // or only the tags of that file
				t.addVersion(stored+name, row, nil, sharedCharge, restamped(row), "meta."+model.MetaTags)
			}
		}
		t.addVersion(stored+name, row, nil, sharedCharge, restamped(row))
	}
	t.editRecord(r, "+")
	t.may(t.idKey(r.Directory, r.Key), "+")
	if m.Inactive {
		t.may(t.key("N/", r.Directory), "+")
		t.replicate(release.NamePath(r.Directory, r.Key))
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
			if plain := t.current(dir + name); plain != nil && plain.Crc32C == row.Crc32C &&
				plain.Meta[model.MetaTags] != row.Meta[model.MetaTags] { // it may keep its tags
				t.addVersion(dir+name, row, nil, "modified_unix_ms link_stamp", sharedCharge, "meta."+model.MetaTags)
			}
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
	t.indexTags(r.Directory, release.Refs(r)...)
	t.indexRecord(r)
	t.may(t.idKey(r.Directory, r.Key), "deleted deleted_ms")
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
	for _, lease := range t.idRow(r.Directory, r.Key).Leases {
		if lease.EndsMs > t.runningMs() && (ended == nil || lease.Id != *ended) {
			return
		}
	}
	t.may(t.idKey(r.Directory, r.Key), "-")
	t.dropImage(r.Directory, r.Key)
	t.may(t.bindingKey(r.Directory, r.Id), "keys")
	t.removeBelow(release.FilesDir(r.Directory, r.Key))
}

// changeLease may change the named lease and the common one, and remove those that have ended.
func (t tree) changeLease(r *messages.Release) {
	key, id := t.idKey(r.Directory, r.Key), cmp.Or(t.cmd.GetChangeRelease().Lease, t.res.Id)
	t.may(key, "leases.order leases.0.+ leases.0.ends_ms leases."+fieldKey(id))
	for _, lease := range t.idRow(r.Directory, r.Key).Leases {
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
	rank := slices.IndexFunc(all, func(x *messages.Release) bool { return x.Key == r.Key })
	if keep > 0 && rank >= int(keep) && !r.Current && !r.Keep && len(release.Refs(r)) == 0 {
		t.deleteRelease(r)
	}
}
