package catalog_test

import (
	"math/rand/v2"
	"strings"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/lifecycle"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func uploadName(ref *messages.MultipartRef) string { return ref.GetBucket() + "\x00" + ref.GetName() }

func (t tree) multipart(ref *messages.MultipartRef) *messages.MultipartRow {
	return rowBefore[*messages.MultipartRow](t.frame, t.key("U/", uploadName(ref)))
}

func (t tree) partKey(ref *messages.MultipartRef, part string) string {
	return t.key("P/", uploadName(ref)+"\x00"+hex16(t.multipart(ref).GetFile().GetVersion())+"\x00"+part)
}

// endUploads may remove an upload, or with the name of a bucket all of its uploads.
func (t tree) endUploads(name string) {
	below := strings.TrimSuffix(name, "\x00") + "\x00"
	t.may(t.key("U/", name), "-")
	t.mayBelow(t.key("U/", below), "-")
	t.mayBelow(t.key("P/", below), "-")
	t.mayBelow(t.key("E/", below), "+")
	for upload, row := range rowsBefore[*messages.MultipartRow](t.frame, "U/") {
		if strings.HasPrefix(upload+"\x00", t.key("", below)) {
			t.may("T/"+model.StagingOf(row.Path)+"\x00"+upload, "-")
		}
	}
}

func (t tree) removeParts(ref *messages.MultipartRef, parts []*messages.ComposePart) {
	t.may(t.key("U/", uploadName(ref)), "parts size_bytes charged_bytes assembly")
	for _, p := range parts {
		t.may(t.partKey(ref, p.Name), "-")
	}
}

func (t tree) writePart(ref *messages.MultipartRef) {
	t.may(t.key("U/", uploadName(ref)), "parts size_bytes charged_bytes assembly file.ages_from_ms")
	t.may(t.partKey(ref, ref.Part), "*")
	t.mayBelow("m/"+hex16(t.index), "+")
	t.renewStaging(t.multipart(ref).GetPath())
}

func (t tree) assemble(ref *messages.MultipartRef) {
	t.may(t.key("U/", uploadName(ref)), "assembly")
	t.mayBelow("m/"+hex16(t.index), "+")
	t.mayBelow("m/"+hex16(t.multipart(ref).GetAssembly().GetManifest()), "+ extents.+")
}

func (t tree) changeMultipart(m *messages.ChangeMultipart) {
	switch m.Action {
	case messages.ChangeMultipart_BEGIN:
		t.may(t.key("U/", uploadName(m.Upload)), "+")
		t.may(t.key("T/"+model.StagingOf(m.File.Path)+"\x00", uploadName(m.Upload)), "+")
		t.renewStaging(m.File.Path)
	case messages.ChangeMultipart_ABORT:
		t.endUploads(uploadName(m.Upload))
	case messages.ChangeMultipart_REMOVE_PARTS:
		t.removeParts(m.Upload, m.Parts)
	case messages.ChangeMultipart_SHARE_PART:
		t.writePart(&messages.MultipartRef{Bucket: m.Upload.Bucket, Name: m.Upload.Name, Part: m.Shared.GetName()})
	case messages.ChangeMultipart_LEASE:
		t.may(t.key("Y/", hex16(t.multipart(m.Upload).File.Version)+"\x00"+m.Lease.Name), "*")
		t.may(t.key("U/", uploadName(m.Upload)), "file.ages_from_ms")
		t.renewStaging(t.multipart(m.Upload).Path)
	case messages.ChangeMultipart_ASSEMBLE:
		t.assemble(m.Upload)
	}
}

// compose may end the upload. The file has the extents of the parts, in order.
func (f *frame) compose(m *messages.ComposeFile) {
	t, content := f.tree(m.File.Tenant), &messages.FileRow{}
	if m.Upload == nil {
		f.write(m.File, t.current(m.File.Path))
		return
	}
	for _, part := range m.Parts {
		if row := rowBefore[*messages.FileRow](f, t.partKey(m.Upload, part.Name)); row != nil {
			content.Extents = append(content.Extents, withContent(row, f.valueBefore).Extents...)
		}
	}
	if !f.write(m.File, content) {
		return
	}
	t.assemble(m.Upload)
	if m.File.Part != nil {
		t.removeParts(m.Upload, m.Parts)
	} else {
		t.endUploads(uploadName(m.Upload))
	}
}

// expireUploads may end the uploads that are due.
func (f *frame) expireUploads() {
	for key, row := range rowsBefore[*messages.MultipartRow](f, "U/") {
		tenant, name, _ := strings.Cut(key, "\x00")
		var rules lifecycle.Rules
		for _, key := range f.ix.keysBelow("o/" + tenant + "\x00") {
			rules = append(rules, rowBefore[*messages.LifecycleRule](f, key))
		}
		if at := rules.AbortAt(row, f.cluster().Settings.GetUploadExpirySeconds()); at != 0 && at <= f.runningMs() {
			f.tree(tenant).endUploads(name)
		}
	}
}

func (t tree) setXetEntry(m *messages.SetXetEntry) {
	t.may(t.key("Z/", m.Name), "*")
	t.may("D/"+t.tenant, "*")
	if old := rowBefore[*messages.XetEntryRow](t.frame, t.key("Z/", m.Name)); old != nil && m.Row == nil {
		t.edit(old.ListArea+m.Name, "-")
	}
}

// expireTerms may remove the leases of uploads and the Xet entries that are due.
func (f *frame) expireTerms() {
	for name, row := range rowsBefore[*messages.UploadLeaseRow](f, "Y/") {
		f.mayIf(row.ExpiresMs <= f.runningMs(), "Y/"+name, "-")
	}
	for key, row := range rowsBefore[*messages.XetEntryRow](f, "Z/") {
		if tenant, name, _ := strings.Cut(key, "\x00"); row.ExpiresMs <= f.runningMs() {
			f.tree(tenant).setXetEntry(&messages.SetXetEntry{Name: name})
		}
	}
}

// changeTerms sends commands for the rows that have a term. It draws from rng, not from the site's sequence.
func (s *randomSite) changeTerms(rng *rand.Rand) {
	defer func(own *rand.Rand) { s.rng = own }(s.rng)
	s.rng = rng
	_, ref := namespace.ParseMultipart("\x00" + s.anyKey("U/"+s.tenant+"\x00"))
	for range 3 {
		s.send(&messages.ChangeMultipart{
			Tenant: s.tenant, Upload: ref, Action: messages.ChangeMultipart_LEASE,
			Lease: &messages.UploadLease{Name: oneOf(s, "l", "l2"), Holder: 1 + s.some(2), TermMs: 2000 * s.some(3)},
		})
		row := &messages.XetEntryRow{
			Sha256: make([]byte, 32), Path: "f", ListArea: listArea,
		}
		s.send(&messages.SetXetEntry{Tenant: s.tenant, Name: oneOf(s, "x", "x2"), Row: oneOf(s, row, row, nil)})
	}
	s.send(&messages.AckAudit{Through: s.some(20), Throttled: []string{"nobody"}})
	s.send(&messages.Barrier{Tenant: s.tenant})
	s.changeWebhooks()
	s.changeFeeds()
}

func (s *randomSite) multipart() {
	file := s.attributes(s.path())
	file.SizeBytes = 0
	ref := &messages.MultipartRef{Bucket: oneOf(s, "", "", "m", "m2"),
		Name: oneOf(s, "u", "u2", link.UploadID(file.Path))}
	m := &messages.ComposeFile{File: file, Upload: ref}
	change := func(action messages.ChangeMultipart_Action) {
		s.send(&messages.ChangeMultipart{
			Tenant: s.tenant, Upload: ref, Action: action, File: file, Key: "k", Parts: m.Parts,
		})
	}
	change(messages.ChangeMultipart_BEGIN)
	part := s.attributes("/label")
	part.Encryption = file.Encryption
	for _, name := range []string{"1", "12", "2"}[s.some(3):] {
		part.Tier, part.Part = file.Tier, &messages.MultipartRef{Bucket: ref.Bucket, Name: ref.Name, Part: name}
		m.Parts = append(m.Parts, &messages.ComposePart{Name: name, Version: s.write(part).Version})
		file.SizeBytes += part.SizeBytes
	}
	if name, row := s.stored("/m", "/"); len(row.Extents) > 0 {
		s.send(&messages.ChangeMultipart{
			Tenant: s.tenant, Upload: ref, Action: messages.ChangeMultipart_SHARE_PART, File: file,
			Shared: &messages.SharedPart{
				Name: "3", Source: &messages.SharedContent{Path: name}, Extents: 1,
				SizeBytes: row.Extents[0].ContentBytes(),
			},
		})
	}
	for range s.some(3) {
		change(oneOf(s, messages.ChangeMultipart_ASSEMBLE, 1+messages.ChangeMultipart_Action(s.some(4))))
	}
	if file.Part = oneOf(s, nil, nil, nil, part.Part); !s.oneIn(4) {
		s.send(m)
	}
}
