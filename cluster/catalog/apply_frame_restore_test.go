package catalog_test

import (
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// setVersion gives a row the version of this entry.
func (f *frame) setVersion(row *messages.FileRow) {
	row.Version, row.LoggedAt = f.index+f.cluster().VersionOffset, 0
	if row.Version != f.index {
		row.LoggedAt = f.index
	}
}

// restoreStep allows nothing for COMPARE and FIND.
func (f *frame) restoreStep(m *messages.Restore) {
	t, ref := f.tree(messages.RestoreTenant), partOf(m.Name, m.Part)
	switch m.Action {
	case messages.Restore_BEGIN:
		f.may(t.key("U/", uploadName(ref)), "+")
		f.may("c", "version_offset")
		f.mayIf(m.Whole, "c", "restored")
	case messages.Restore_APPEND:
		t.writePart(ref)
		f.mayBelow("m/"+hex16(rowBefore[*messages.FileRow](f, t.partKey(ref, m.Part)).GetManifest()), "+ extents.+")
	case messages.Restore_HASH:
		f.may(t.partKey(ref, m.Hash.Path), "digests.sha256")
	case messages.Restore_INSTALL:
		f.may("c", "paused.+")
		f.may("z/U/", "+ value") // a pause also covers uploads and staging areas
		f.may("z/S/", "+ value")
		for i, v := range f.res.Verdicts {
			in := m.Entries[i]
			if owner := f.tree(in.Tenant); in.GetRelease() != nil {
				owner.installRelease(m, in.Path, in.GetRelease())
			} else if name := verdictName(v); name == "DONE" || name == "ADAPTED" || in.GetSettings() != nil {
				owner.install(m, in, rowBefore[*messages.FileRow](f, t.partKey(ref, in.GetFile().GetPart())))
			}
		}
	case messages.Restore_END:
		t.endUploads(uploadName(ref))
	case messages.Restore_RESUME_RULES:
		f.may("c", "paused")
		f.mayBelow("z/", "+ value")
	}
}

func (t tree) install(m *messages.Restore, in *messages.BackupEntry, part *messages.FileRow) {
	switch k := in.Kind.(type) {
	case *messages.BackupEntry_File:
		t.installFile(m, in, part)
	case *messages.BackupEntry_Access:
		t.accessSums()
		t.may("H/totals", "restricted_at")
		t.may("A/"+access.RowKey(k.Access), "+")
		t.mayIf(k.Access.GetRevocations() != nil, "A/"+access.RowKey(k.Access), "version revocations.entries.+")
		if k.Access.GetPrincipal() != nil {
			t.mayBelow("A/"+access.KindPrefix(messages.AccessKind_ACCESS_ISSUER), "version issuer.mappings")
		}
	case *messages.BackupEntry_Settings:
		t.may("c", "settings tiers")
		t.mayBelow("z/", "+ value")
	case *messages.BackupEntry_Bucket:
		t.may(t.key("B/", strings.Trim(in.Path, "/")), "*")
	case *messages.BackupEntry_Encoding:
		t.may("C/"+in.Tenant, "*")
		t.may("c", "rules_edited_at")
	case *messages.BackupEntry_Lifecycle:
		t.may(t.key("o/", in.Path), "*")
		t.may("c", "rules_edited_at")
	case *messages.BackupEntry_Versioning:
		t.may(t.key("p/", in.Path), "*")
		if k.Versioning.GetLock().GetMode() != 0 {
			owner, ref := t.frame.tree(messages.RestoreTenant), partOf(m.Name, "")
			t.may(owner.key("U/", uploadName(ref)), "parts charged_bytes assembly file.ages_from_ms")
			t.mayBelow(owner.partKey(ref, "retention-"), "*")
		}
	}
}

// installFile allows a row with the saved attributes. Only the current file of a known path gets a new version.
func (t tree) installFile(m *messages.Restore, in *messages.BackupEntry, part *messages.FileRow) {
	path, want := in.Path, in.GetFile().Attributes.Saved()
	if r := in.GetFile().Release; r != nil {
		area := releases.RestoreArea(m.Name, r.Directory, r.Name)
		path = area + strings.TrimPrefix(path, r.Directory)
		t.may(t.key("S/", area), "+")
	}
	for _, row := range t.history(path) { // its content may be lost
		if row.VersionID() == want.VersionID() || row.RestoredFrom == want.VersionID() {
			t.editVersion(path, row, "extents manifest manifest_extents encryption")
		}
	}
	rule, _ := t.rules(path)
	want.LoggedAt, want.Versioned = t.index, want.Versioned && rule != nil
	want.Public = want.Public && !t.dropsACL(path)
	if want.SizeBytes > 0 {
		want.Extents, want.Manifest = part.Extents, part.Manifest
	}
	switch known := len(t.history(path)) > 0; {
	case !want.Old() && !known:
		t.replicate(path)
	case !want.Old() && (m.Overwrite || t.current(path) == nil):
		t.displace(path)
		want.RestoredFrom, want.FirstVersion, want.Versioned = want.VersionID(), 0, rule.GetState() == enabled
		t.setVersion(want)
	case !known && !want.DeleteMarker:
		marker := &messages.FileRow{DeleteMarker: true, Versioned: true, Tier: want.Tier}
		t.setVersion(marker)
		t.store(path, marker, "modified_unix_ms stored_stamp ages_from_ms")
	}
	t.store(path, want, "stored_stamp replaced_stamp ages_from_ms lock link_stamp", sharedCharge)
}

// installRelease may add a release and move refs. Plain files may only share their charges.
func (t tree) installRelease(m *messages.Restore, dir string, saved *messages.Release) {
	t.endStaging(releases.RestoreArea(m.Name, dir, saved.Name))
	r := decodeRow("R", t.ix.rows[t.recordKey(dir, saved.Name)]).(*messages.ReleaseRow).Release
	if r == nil || r.Digest != saved.Digest {
		return
	}
	r.Directory = dir
	t.editRecord(r, "+ release.tags release.branches")
	if m.Overwrite && saved.Keep {
		t.editRecord(r, "release.keep")
	}
	t.changeTags(&messages.ChangeRelease{Directory: dir}, release.Refs(saved)...)
	t.may(t.idKey(dir, r.Key), "+")
	t.mayBelow(t.key("f/", release.FilesDir(dir, r.Key)), "+")
	t.mayBelow(t.key("f/", dir), sharedCharge)
	t.switchCurrent(dir)
}

// restoreFiles restores the versions that one of the sites has in a directory. All get the same content.
func (s *randomSite) restoreFiles() {
	tenant, source := s.tenant, oneOf(s, s, s.peer)
	m := &messages.Restore{
		Name: restoreName, Whole: true, Overwrite: true, Part: "all", Parts: strings.Fields("p p p p p"),
		NewestVersion: source.index + source.c.Cluster().VersionOffset,
	}
	send := func(actions ...messages.Restore_Action) {
		for _, m.Action = range actions {
			s.send(m)
		}
	}
	send(messages.Restore_BEGIN)
	s.tenant = messages.RestoreTenant
	part := s.attributes("/label")
	part.Part, part.Encryption, part.Conditions = partOf(restoreName, "p"), nil, nil
	m.Hash = &messages.FileHash{Path: "p", Version: s.write(part).Version, Sha256: make([]byte, 32)}
	s.tenant, m.Overwrite = tenant, s.oneIn(2)
	send(messages.Restore_FIND, messages.Restore_APPEND, messages.Restore_HASH)
	list := &messages.List{Tenant: tenant, Of: messages.List_VERSIONS, Prefix: oneOf(s, siteDirs...), Limit: 12}
	for _, f := range source.c.Page(list).Files {
		row := f.Row.Saved()
		if row.SizeBytes > 0 {
			row.SizeBytes, row.Tier, row.Encryption, row.Digests = part.SizeBytes, part.Tier, nil, nil
		}
		in := savedRow(f.Path, row)
		in.Tenant, in.GetFile().Part = tenant, "p"
		m.Entries = append(m.Entries, in)
	}
	send(messages.Restore_COMPARE, messages.Restore_INSTALL,
		oneOf(s, messages.Restore_END, messages.Restore_RESUME_RULES))
	s.send(&messages.SetPin{Release: true, Saved: &messages.SavedBackup{Id: "b", Target: "/b", Complete: true}})
}
