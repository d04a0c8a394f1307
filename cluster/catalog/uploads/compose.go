package uploads

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// stepExtents bounds the extents that one step of an assembly copies. Each costs about four rows of the work budget.
const stepExtents = 2048

// ComposeFile creates a file or a larger part from parts. It does the last step of their assembly; if more steps are
// needed, it is rejected.
func (c *State) ComposeFile(e core.Entry, m *messages.ComposeFile) *messages.CommandResult {
	file := m.GetFile()
	if refused := c.CheckAttributes(e, file); refused != nil {
		return refused
	}
	if known := c.Repeated(e, file); known != nil {
		return known
	}
	// Without an upload, the command only changes the attributes of a file.
	if m.Upload == nil && file.Part == nil {
		return c.changeAttributes(e, file, m.OwnVersion)
	}
	u, refused := c.findMultipart(file.Tenant, m.Upload)
	if refused != nil {
		return refused
	}
	if refused := u.checkEncryption(file); refused != nil {
		return refused
	}
	if file.Part != nil {
		return c.joinParts(e, u, m)
	}
	old := c.FileAt(namespace.FileKey(file.Tenant, file.Path))
	s, refused := c.lastStep(e, u, m)
	// The upload ends with this command, so what it is charged is available to the file.
	cannotReplace := c.CheckReplace(file, old, u.charged)
	if refused = cmp.Or(refused, cannotReplace); refused != nil {
		return refused
	}
	in := c.ArrivalOf(e, guard.Compose, file, old)
	in.Extents = s.added
	// The encryption guard checks this step's extents, and through Shares the first ones of the earlier steps.
	if earlier := s.Extents - uint64(len(s.added)); earlier > 0 && c.Since(model.Version02) {
		in.Shares = &messages.FileRow{Manifest: s.Manifest, ManifestExtents: earlier} // the last step may add nothing
	}
	// Parts from a link are exempt from the encryption guard, or the link would send the same ones again without end.
	if file.LinkStamp != nil {
		in.Route |= guard.LinkParts
	}
	admitted, refused := c.AdmitFile(e, in)
	if refused != nil {
		return refused
	}
	res := c.ReplaceFile(e, admitted, file, old, c.takeAssembly(u, s, c.NewRow(e, file)))
	c.endMultipart(u)
	return res
}

// joinParts replaces parts by one.
func (c *State) joinParts(e core.Entry, u *multipart, m *messages.ComposeFile) *messages.CommandResult {
	if len(m.Parts) > model.MaxRemovedParts || !validName(m.File.Part.Part) {
		return refusal.BadField("parts")
	}
	s, refused := c.lastStep(e, u, m)
	more := c.ChargeFor(m.File)
	for _, p := range m.Parts {
		more = more.Minus(quota.Charged(table.Parts.Get(c, u.partName(p.GetName()))))
	}
	overQuota := c.CheckQuota(u.tenant, more)
	if refused = cmp.Or(refused, overQuota); refused != nil {
		return refused
	}
	row := c.takeAssembly(u, s, c.NewRow(e, m.File))
	c.removeParts(u, m.Parts)
	return c.storePart(u, m.File.Part.Part, row)
}

// changeAttributes stores a new version of a file that shares the records of the current one.
func (c *State) changeAttributes(e core.Entry, file *messages.FileAttributes, version uint64) *messages.CommandResult {
	old := c.FileAt(namespace.FileKey(file.Tenant, file.Path))
	switch {
	case old == nil || old.Version != version:
		return refusal.New("source_changed", "current_version", refusal.Decimal(old.GetVersion()))
	case old.Tier != file.Tier || old.SizeBytes != file.SizeBytes:
		return refusal.BadField("file")
	}
	if refused := c.CheckReplace(file, old, quota.Usage{}); refused != nil {
		return refused
	}
	in := c.ArrivalOf(e, guard.Relabel, file, old)
	in.Shares = old
	admitted, refused := c.AdmitFile(e, in)
	if refused != nil {
		return refused
	}
	row := c.NewRow(e, file)
	row.Extents = old.Extents
	row.Manifest = old.Manifest
	row.ManifestExtents = old.ManifestExtents
	row.Encryption = old.Encryption
	c.Share(row)
	return c.ReplaceFile(e, admitted, file, old, row)
}

// step is the state of an assembly after some more extents.
type step struct {
	*messages.Assembly
	added []*messages.Extent
}

// nextStep checks and reads the next extents of the chosen parts. It changes nothing. It continues the upload's
// assembly if that is of the same parts, and no content was lost since it began.
func (c *State) nextStep(
	e core.Entry, u *multipart, file *messages.FileAttributes, parts []*messages.ComposePart,
) (s step, refused *messages.CommandResult) {
	if len(parts) == 0 || len(parts) > model.MaxComposeParts {
		return s, refusal.TooLarge("parts", model.MaxComposeParts)
	}
	tier := file.GetTier()
	// The digest identifies the tier and the chosen versions of the parts. Their names must be strictly ascending.
	digest := sha256.New()
	for i, p := range parts {
		if i > 0 && p.GetName() <= parts[i-1].GetName() {
			return s, refusal.BadField("parts")
		}
		digest.Write(fmt.Appendln(nil, tier, p.GetVersion(), len(p.GetName()), p.GetName()))
	}
	s.Assembly = &messages.Assembly{Digest: digest.Sum(nil), Manifest: e.Index}
	// The id of the manifest is the log index of the first step. After a later loss, the extents of the earlier steps
	// must be checked again.
	if a := u.Assembly; bytes.Equal(a.GetDigest(), s.Digest) && c.LostAt < a.Manifest {
		s.Assembly = proto.CloneOf(a)
	}
	for int(s.NextPart) < len(parts) && len(s.added) < stepExtents && !c.Exhausted() {
		p := parts[s.NextPart]
		row := table.Parts.Get(c, u.partName(p.GetName()))
		if row == nil || row.Version != p.Version {
			return s, refusal.New("source_changed", "current_version", refusal.Decimal(row.GetVersion()))
		}
		extents := row.Extents
		if row.Manifest != 0 {
			extents = c.Chunk(row.Manifest, s.NextChunk)
		}
		s.added = append(s.added, extents...)
		s.Extents += uint64(len(extents))
		s.NextChunk++
		for _, x := range extents {
			s.SizeBytes += x.ContentBytes()
		}
		switch {
		case len(extents) > 0 && row.Tier != tier:
			return s, refusal.BadField("tier")
		case !row.Encryption.Satisfies(file.GetEncryption()):
			return s, refusal.New("other_encryption")
		case c.LostSince(0, extents, 0) != 0:
			return s, refusal.New("upload_lost", "volume", "of part "+p.Name, "part", p.Name)
		case s.Extents > core.MaxUploadExtents:
			return s, refusal.TooLarge("extents", core.MaxUploadExtents)
		// The part is complete. ManifestExtents is 0 for inline extents, which take one round.
		case uint64(s.NextChunk)*core.ManifestChunkExtents >= row.ManifestExtents:
			s.NextPart++
			s.NextChunk = 0
		}
	}
	return s, nil
}

// lastStep is nextStep for a step that must result in the described file.
func (c *State) lastStep(e core.Entry, u *multipart, m *messages.ComposeFile) (step, *messages.CommandResult) {
	s, refused := c.nextStep(e, u, m.File, m.Parts)
	switch {
	case refused != nil:
	case int(s.NextPart) < len(m.Parts):
		refused = refusal.New(model.ReasonNotAssembled)
	default:
		refused = namespace.CheckSize(m.File, s.SizeBytes)
	}
	return s, refused
}

func (c *State) applyStep(u *multipart, s step) {
	// nextStep has begun a new assembly, so the manifest of the old one is garbage.
	if u.Assembly.GetManifest() != s.Manifest {
		c.dropAssembly(u)
	}
	c.WriteManifest(s.Manifest, s.Extents-uint64(len(s.added)), s.added)
	u.Assembly = s.Assembly
}

// takeAssembly applies the last step, and gives the extents to row.
func (c *State) takeAssembly(u *multipart, s step, row *messages.FileRow) *messages.FileRow {
	c.applyStep(u, s)
	u.Assembly = nil
	c.takeManifest(s.Manifest, s.Extents, row)
	return row
}

func (c *State) dropAssembly(u *multipart) {
	if u.Assembly.GetExtents() > 0 {
		c.DiscardManifest(u.Assembly.Manifest)
	}
	u.Assembly = nil
}
