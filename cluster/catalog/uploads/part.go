package uploads

import (
	"cmp"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// PutFileOrPart applies a PutFile.
func (c *State) PutFileOrPart(e core.Entry, put *messages.PutFile) *messages.CommandResult {
	if put.GetFile().GetPart() == nil {
		return c.PutFile(e, put)
	}
	if refused := c.CheckAttributes(e, put.File); refused != nil {
		return refused
	}
	if put.Shares != nil {
		return refusal.BadField("shares")
	}
	u, refused := c.checkPart(put.File)
	if refused != nil {
		return refused
	}
	held, refused := c.CheckNewExtents(put)
	if refused != nil {
		return refused
	}
	badEncryption := c.CheckPartEncryption(put.File, put.Extents)
	wrongSize := namespace.CheckSize(put.File, held)
	refused = cmp.Or(badEncryption, wrongSize)
	if refused != nil {
		return refused
	}
	return c.storePart(u, put.File.Part.Part, c.RowWith(e, put.File, put.Extents))
}

// sharePart stores a part that refers to some records of a file. It is charged like any other part. ComposeFile checks
// it against the encryption rule, and for lost content.
func (c *State) sharePart(e core.Entry, u *multipart, m *messages.SharedPart) *messages.CommandResult {
	if m.GetExtents() == 0 || m.Extents > model.MaxSharedExtents || model.CheckStoredPath(m.Source.GetPath()) != nil {
		return refusal.BadField("shared")
	}
	source := c.Version(u.tenant, m.Source.Path, m.Source.VersionId)
	// A delete marker passes this test, but has no extents and so fails the next one.
	// A version id stays when its content is stored again, in other extents. FileRow.Version does not.
	if source == nil || source.Tier != u.File.Tier || source.NeedsCustomerKey() ||
		(m.SourceVersion != 0 && m.SourceVersion != source.Version) {
		return refusal.New("source_changed", "current_version", refusal.Decimal(source.GetVersion()))
	}
	extents := c.sharedExtents(source, m)
	if len(extents) < int(m.Extents) {
		return refusal.BadField("shared")
	}
	extents = extents[:m.Extents]
	_, ref := namespace.ParseMultipart(u.name)
	ref.Part = m.Name
	file := &messages.FileAttributes{
		Tenant: u.tenant, Part: ref, Tier: source.Tier, Crc32C: m.Crc32C, Encryption: source.Encryption,
	}
	for _, x := range extents {
		file.SizeBytes += x.ContentBytes()
	}
	if file.SizeBytes != m.SizeBytes {
		return refusal.New("size_mismatch", "size_bytes", refusal.Decimal(m.SizeBytes), "held_bytes",
			refusal.Decimal(file.SizeBytes))
	}
	u, refused := c.checkPart(file)
	if refused != nil {
		return refused
	}
	return c.storePart(u, ref.Part, c.RowWith(e, file, extents))
}

// sharedExtents returns extents of a file, from the first one of a shared part on. It returns none if no extent begins
// there.
func (c *State) sharedExtents(source *messages.FileRow, m *messages.SharedPart) []*messages.Extent {
	byOffset := m.SourceVersion != 0
	switch {
	case !byOffset && source.Manifest != 0:
		return c.Manifest(source.Manifest, m.FirstExtent, int(m.Extents))
	case !byOffset:
		return source.Extents[min(m.FirstExtent, uint64(len(source.Extents))):]
	}
	extents := source.Extents
	start := uint64(0)
	if source.Manifest != 0 {
		extents, start = c.ManifestRange(source, m.From, source.SizeBytes, int(m.Extents))
	}
	for len(extents) > 0 && start < m.From {
		start += extents[0].ContentBytes()
		extents = extents[1:]
	}
	if start != m.From {
		return nil
	}
	return extents
}

// checkPart checks the conditions and the quota of a new part, and returns its upload.
func (c *State) checkPart(file *messages.FileAttributes) (*multipart, *messages.CommandResult) {
	u, refused := c.findMultipart(file.Tenant, file.Part)
	if refused != nil {
		return nil, refused
	}
	if !validName(file.Part.Part) {
		return nil, refusal.BadField("part")
	}
	old := table.Parts.Get(c, u.partName(file.Part.Part))
	unmetCondition := namespace.CheckConditions(file.Conditions, old)
	badTier := c.CheckRequestedTier(file.Tenant, file.TierAsked)
	badEncryption := u.checkEncryption(file)
	stagingClosed := c.CheckStagingOpen(u.tenant, u.Path)
	overQuota := c.CheckPending(file.Tenant, c.Holder(table.PrefixMultipart+u.name),
		c.ChargeFor(file).Minus(quota.Charged(old)))
	return u, cmp.Or(unmetCondition, badTier, badEncryption, stagingClosed, overQuota)
}

// storePart stores a part in place of an earlier one of its name, and saves the upload.
func (c *State) storePart(u *multipart, name string, row *messages.FileRow) *messages.CommandResult {
	old := table.Parts.Get(c, u.partName(name))
	if old != nil {
		c.releasePart(u, old)
	}
	table.Parts.Put(c, u.partName(name), row)
	CountPart(u.MultipartRow, row, 1)
	u.File.AgesFromMs = c.Clock.RunningMs
	c.saveMultipart(u)
	return namespace.FileResult(row, old)
}

// PutEmptyPart stores a part that has only metadata, if its upload exists.
func (c *State) PutEmptyPart(e core.Entry, tenant string, ref *messages.MultipartRef, meta map[string]string) {
	if u, _ := c.findMultipart(tenant, ref); u != nil {
		c.storePart(u, ref.Part, c.NewRow(e, &messages.FileAttributes{Tier: u.File.Tier, Meta: meta}))
	}
}

// removeParts removes the parts that still have the given versions.
func (c *State) removeParts(u *multipart, parts []*messages.ComposePart) {
	for _, p := range parts {
		if row := table.Parts.Get(c, u.partName(p.GetName())); row != nil && row.Version == p.Version {
			table.Parts.Delete(c, u.partName(p.Name))
			c.releasePart(u, row)
		}
	}
}

// releasePart accounts for a part that is removed or replaced. The assembly may have its extents, and so starts again.
func (c *State) releasePart(u *multipart, row *messages.FileRow) {
	c.ReleaseFile(row)
	CountPart(u.MultipartRow, row, -1)
	c.dropAssembly(u)
}

// CountPart adds a part to the sums of its upload, or subtracts it.
func CountPart(u *messages.MultipartRow, part *messages.FileRow, sign int64) {
	u.Parts += sign
	u.SizeBytes += sign * int64(part.SizeBytes)
	u.ChargedBytes += sign * quota.Charged(part).Bytes
}

// PartsPage answers a PartsQuery.
func (c *State) PartsPage(tenant string, m *messages.PartsQuery) (*messages.PartsPage, error) {
	u, refused := c.findMultipart(tenant, m.Upload)
	if refused != nil {
		return nil, refused.Err("list parts")
	}
	page := &messages.PartsPage{}
	if m.Upload.GetId() == 0 { // the reader has not seen the upload's row, and this saves it a lookup
		page.Upload = u.MultipartRow
	}
	page.Next = table.Parts.Page(c, u.partName(""), "", m.After, m.Limit, func(name string, row *messages.FileRow) {
		page.Parts = append(page.Parts, &messages.ListedFile{Path: name, Row: row})
	})
	return page, nil
}

// maxAppended limits the records that one AppendParts adds.
const maxAppended = 1024

// AppendParts adds the records of parts, which must have one each, to a part that has `first` so far. The sources stay.
// It changes nothing if the part has more records already.
func (c *State) AppendParts(
	e core.Entry, tenant string, to *messages.MultipartRef, first uint64, sources []string,
) *messages.CommandResult {
	u, refused := c.findMultipart(tenant, to)
	if refused != nil {
		return refused
	}
	// A restore builds its large files in this way. The position in first makes a repeated command harmless.
	old := table.Parts.Get(c, u.partName(to.Part))
	switch have := old.GetManifestExtents() + uint64(len(old.GetExtents())); {
	case have > first:
		return &messages.CommandResult{}
	case have < first, len(sources) == 0, len(sources) > maxAppended, !validName(to.Part),
		first+uint64(len(sources)) > core.MaxUploadExtents,
		old != nil && (old.Manifest == 0 || c.Sharers(old.Manifest) > 0): // a file's manifest must not grow
		return refusal.BadField("parts")
	}
	file := &messages.FileAttributes{
		Tier: old.GetTier(), SizeBytes: old.GetSizeBytes(), Encryption: old.GetEncryption(),
	}
	var extents []*messages.Extent
	for _, name := range sources {
		source := table.Parts.Get(c, u.partName(name))
		// All records of a part have one tier and one encryption. The tier is 0 until the first source has set both.
		if len(source.GetExtents()) != 1 ||
			(file.Tier != 0 && (source.Tier != file.Tier || !table.SameRow(source.Encryption, file.Encryption))) {
			return refusal.New("restored_content")
		}
		file.Tier = source.Tier
		file.Encryption = source.Encryption
		file.SizeBytes += source.SizeBytes
		extents = append(extents, source.Extents[0])
	}
	if old == nil {
		return c.storePart(u, to.Part, c.RowWith(e, file, extents))
	}
	c.WriteManifest(old.Manifest, first, extents)
	row := c.NewRow(e, file)
	row.Manifest = old.Manifest
	row.ManifestExtents = first + uint64(len(extents))
	c.Share(row) // storePart releases the old row
	return c.storePart(u, to.Part, row)
}
