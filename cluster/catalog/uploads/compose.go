package uploads

import (
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// composePart is a file whose content becomes a part of the composed file.
type composePart struct {
	key string
	row *messages.FileRow
}

// ComposeFile creates a file from the content of others and removes these. Their extents now belong to the new file.
func (c *State) ComposeFile(e core.Entry, compose *messages.ComposeFile) *messages.CommandResult {
	file := compose.GetFile()
	if refused := c.CheckAttributes(e, file); refused != nil {
		return refused
	}
	if known := c.Repeated(e, file); known != nil {
		return known
	}
	parts, refused := c.composeParts(file, compose)
	if refused != nil {
		return refused
	}
	key := namespace.FileKey(file.Tenant, file.Path)
	old, itself, freed := c.FileAt(key), false, quota.Charged(c.endedUpload(file))
	for _, p := range parts {
		if p.key == key {
			itself = true
		} else {
			freed = freed.Plus(quota.Charged(p.row))
		}
	}
	if refused := c.CheckReplace(file, old, freed); refused != nil {
		return refused
	}
	row := c.NewRow(e, file)
	c.takeParts(e.Index, row, parts)
	for _, p := range parts {
		if p.key != key {
			c.Remove(p.key)
			c.Charge(file.Tenant, nil, p.row)
		}
	}
	c.NoteRemoval(e, file.Tenant)
	c.endUpload(file)
	switch {
	case !itself:
	case c.RuleFor(file.Tenant, file.Path) == nil:
		return c.SetFile(e, file, key, old, row)
	default: // the version with the old attributes needs the content, too
		c.Share(row)
	}
	return c.ReplaceFile(e, file, key, old, row)
}

// endUpload removes the record of the multipart upload that a file completes. A second complete, an abort and a late
// part all find it gone.
func (c *State) endUpload(file *messages.FileAttributes) {
	if row := c.endedUpload(file); row != nil {
		c.DropRow(file.Tenant, file.Conditions.Source, row)
	}
}

// endedUpload returns the record that endUpload removes, or nil.
func (c *State) endedUpload(file *messages.FileAttributes) *messages.FileRow {
	record := file.Conditions.GetSource()
	if !strings.HasPrefix(record, model.UploadsDir) || record == file.Path {
		return nil
	}
	return c.FileAt(namespace.FileKey(file.Tenant, record))
}

// composeParts returns the files that a command names, or refuses it if they cannot form the described file.
func (c *State) composeParts(
	file *messages.FileAttributes, compose *messages.ComposeFile,
) ([]composePart, *messages.CommandResult) {
	if len(compose.Parts) == 0 || len(compose.Parts) > model.MaxComposeParts {
		return nil, refusal.TooLarge("parts", model.MaxComposeParts)
	}
	parts, seen := make([]composePart, 0, len(compose.Parts)), make(map[string]bool, len(compose.Parts))
	size, extents := uint64(0), uint64(0)
	for _, named := range compose.Parts {
		path := compose.Directory + "/" + named.GetName()
		if refused := c.CheckName(file.Tenant, path); refused != nil {
			return nil, refused
		}
		p := composePart{key: namespace.FileKey(file.Tenant, path)}
		p.row = c.FileAt(p.key)
		switch {
		case p.row.GetVersion() != named.GetVersion() || p.row == nil || seen[path]:
			return nil, refusal.New("source_changed", "current_version", refusal.Decimal(p.row.GetVersion()))
		case c.RuleFor(file.Tenant, path) != nil && (path != file.Path || len(compose.Parts) > 1):
			return nil, refusal.BadField("directory") // its parts would vanish from their history
		case p.row.SizeBytes > 0 && p.row.Tier != file.Tier:
			return nil, refusal.BadField("tier")
		case c.LostSince(p.row.Version, p.row.Extents, p.row.Manifest) != 0:
			return nil, refusal.New("upload_lost", "volume", "of "+path)
		}
		seen[path] = true
		size += p.row.SizeBytes
		extents += uint64(len(p.row.Extents)) + p.row.ManifestExtents
		parts = append(parts, p)
	}
	switch {
	case size != file.SizeBytes:
		return nil, refusal.New("size_mismatch", "size_bytes", refusal.Decimal(file.SizeBytes), "held_bytes",
			refusal.Decimal(size))
	case extents > core.MaxUploadExtents:
		return nil, refusal.TooLarge("extents", core.MaxUploadExtents)
	}
	return parts, nil
}

// takeParts gives the extents of the parts to a file row: few inline, many in a manifest.
func (c *State) takeParts(id uint64, row *messages.FileRow, parts []composePart) {
	if len(parts) == 1 { // the manifest can stay as it is
		row.Extents, row.Manifest, row.ManifestExtents =
			parts[0].row.Extents, parts[0].row.Manifest, parts[0].row.ManifestExtents
		return
	}
	few := true
	for _, p := range parts {
		few = few && p.row.Manifest == 0
		row.Extents = append(row.Extents, p.row.Extents...)
	}
	if few && len(row.Extents) <= core.MaxInlineExtents {
		return
	}
	row.Extents, row.Manifest = nil, id
	for _, p := range parts {
		c.WriteManifest(id, row.ManifestExtents, p.row.Extents)
		row.ManifestExtents += uint64(len(p.row.Extents))
		shared := c.DropSharer(p.row.Manifest)
		for n := uint32(0); p.row.Manifest != 0; n++ {
			extents := c.Chunk(p.row.Manifest, n)
			if extents == nil {
				break
			}
			c.WriteManifest(id, row.ManifestExtents, extents)
			row.ManifestExtents += uint64(len(extents))
			if !shared {
				c.Remove(namespace.ManifestKey(p.row.Manifest, n))
			}
		}
	}
}
