package catalog

import (
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// composePart is a file whose content becomes a part of the composed file.
type composePart struct {
	key string
	row *messages.FileRow
}

// composeFile creates a file from the content of others and removes these. Their extents now belong to the new file.
func (c *Catalog) composeFile(e entry, compose *messages.ComposeFile) *messages.CommandResult {
	file := compose.GetFile()
	if refused := c.checkAttributes(e, file); refused != nil {
		return refused
	}
	if known := c.repeated(e, file); known != nil {
		return known
	}
	parts, refused := c.composeParts(file, compose)
	if refused != nil {
		return refused
	}
	key := fileKey(file.Tenant, file.Path)
	old, itself, freed := c.fileAt(key), false, quota.Charged(c.endedUpload(file))
	for _, p := range parts {
		if p.key == key {
			itself = true
		} else {
			freed = freed.Plus(quota.Charged(p.row))
		}
	}
	if refused := c.checkReplace(file, old, freed); refused != nil {
		return refused
	}
	row := c.newRow(e, file)
	c.takeParts(e.index, row, parts)
	for _, p := range parts {
		if p.key != key {
			c.remove(p.key)
			c.charge(file.Tenant, nil, p.row)
		}
	}
	c.noteRemoval(e, file.Tenant)
	c.endUpload(file)
	switch {
	case !itself:
	case c.ruleFor(file.Tenant, file.Path) == nil:
		return c.setFile(e, file, key, old, row)
	default: // the version with the old attributes needs the content, too
		c.share(row)
	}
	return c.replaceFile(e, file, key, old, row)
}

// endUpload removes the record of the multipart upload that a file completes. A second complete, an abort and a late
// part all find it gone.
func (c *Catalog) endUpload(file *messages.FileAttributes) {
	if row := c.endedUpload(file); row != nil {
		c.dropRow(file.Tenant, file.Conditions.Source, row)
	}
}

// endedUpload returns the record that endUpload removes, or nil.
func (c *Catalog) endedUpload(file *messages.FileAttributes) *messages.FileRow {
	record := file.Conditions.GetSource()
	if !strings.HasPrefix(record, model.UploadsDir) || record == file.Path {
		return nil
	}
	return c.fileAt(fileKey(file.Tenant, record))
}

// composeParts returns the files that a command names, or refuses it if they cannot form the described file.
func (c *Catalog) composeParts(
	file *messages.FileAttributes, compose *messages.ComposeFile,
) ([]composePart, *messages.CommandResult) {
	if len(compose.Parts) == 0 || len(compose.Parts) > model.MaxComposeParts {
		return nil, tooLarge("parts", model.MaxComposeParts)
	}
	parts, seen := make([]composePart, 0, len(compose.Parts)), make(map[string]bool, len(compose.Parts))
	size, extents := uint64(0), uint64(0)
	for _, named := range compose.Parts {
		path := compose.Directory + "/" + named.GetName()
		if refused := c.checkName(file.Tenant, path); refused != nil {
			return nil, refused
		}
		p := composePart{key: fileKey(file.Tenant, path)}
		p.row = c.fileAt(p.key)
		switch {
		case p.row.GetVersion() != named.GetVersion() || p.row == nil || seen[path]:
			return nil, refuse("source_changed", "current_version", decimal(p.row.GetVersion()))
		case c.ruleFor(file.Tenant, path) != nil && (path != file.Path || len(compose.Parts) > 1):
			return nil, badField("directory") // its parts would vanish from their history
		case p.row.SizeBytes > 0 && p.row.Tier != file.Tier:
			return nil, badField("tier")
		case c.lostSince(p.row.Version, p.row.Extents, p.row.Manifest) != 0:
			return nil, refuse("upload_lost", "volume", "of "+path)
		}
		seen[path] = true
		size += p.row.SizeBytes
		extents += uint64(len(p.row.Extents)) + p.row.ManifestExtents
		parts = append(parts, p)
	}
	switch {
	case size != file.SizeBytes:
		return nil, refuse("size_mismatch", "size_bytes", decimal(file.SizeBytes), "held_bytes", decimal(size))
	case extents > MaxUploadExtents:
		return nil, tooLarge("extents", MaxUploadExtents)
	}
	return parts, nil
}

// takeParts gives the extents of the parts to a file row: few inline, many in a manifest.
func (c *Catalog) takeParts(id uint64, row *messages.FileRow, parts []composePart) {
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
	if few && len(row.Extents) <= MaxInlineExtents {
		return
	}
	row.Extents, row.Manifest = nil, id
	for _, p := range parts {
		c.writeManifest(id, row.ManifestExtents, p.row.Extents)
		row.ManifestExtents += uint64(len(p.row.Extents))
		shared := c.dropSharer(p.row.Manifest)
		for n := uint32(0); p.row.Manifest != 0; n++ {
			extents := c.chunk(p.row.Manifest, n)
			if extents == nil {
				break
			}
			c.writeManifest(id, row.ManifestExtents, extents)
			row.ManifestExtents += uint64(len(extents))
			if !shared {
				c.remove(manifestKey(p.row.Manifest, n))
			}
		}
	}
}
