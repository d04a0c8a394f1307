package catalog

import (
	"cmp"
	"slices"
	"strconv"

	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// upload is a cached upload row for a large file that is being written. Its durable extents are staged in the manifest
// with the same id.
type upload struct {
	marks
	id   uint64
	row  *messages.UploadRow
	tier uint32 // of the volumes of its extents; 0 if it has none yet
}

func (u *upload) key() string               { return idKey(prefixUpload, u.id) }
func (u *upload) encoded(c *Catalog) string { return c.encode(u.row) }

// stageExtents adds durable extents to an upload, and creates the upload if needed. Staging the same extents again
// changes nothing and is no error.
func (c *Catalog) stageExtents(e entry, stage *messages.StageExtents) *messages.CommandResult {
	if model.CheckTenant(stage.GetTenant()) != nil {
		return refuse("bad_tenant")
	}
	u, refused := c.uploadToStage(e, stage)
	if refused != nil {
		return refused
	}
	n := uint64(len(stage.Extents))
	if stage.First != u.row.Extents {
		if stage.First < u.row.Extents && n <= u.row.Extents-stage.First &&
			c.holdsAt(u.id, stage.First, stage.Extents) {
			return &messages.CommandResult{Id: u.id, Tier: u.tier}
		}
		return refuse("upload_position", "extents", decimal(u.row.Extents))
	}
	held, refused := c.checkExtents(stage.Extents, u.tier)
	if refused != nil {
		return refused
	}
	if u.row.Extents+n > MaxUploadExtents {
		return tooLarge("extents", MaxUploadExtents)
	}
	if u.row.SizeBytes+held > model.MaxContentBytes {
		return tooLarge("size_bytes", model.MaxContentBytes)
	}
	if stage.Upload == 0 {
		c.uploads[u.id] = u
		c.sessions[u.row.Session].uploads++
	}
	c.writeManifest(u.id, u.row.Extents, stage.Extents)
	u.row.Extents += n
	u.row.SizeBytes += held
	if u.tier == 0 && n > 0 {
		u.tier = c.volumes[stage.Extents[0].Volume].row.Tier
	}
	c.touch(u)
	return &messages.CommandResult{Id: u.id, Tier: u.tier}
}

// uploadToStage returns the upload of a command, or a new one that is not stored yet.
func (c *Catalog) uploadToStage(e entry, stage *messages.StageExtents) (*upload, *messages.CommandResult) {
	s := c.sessions[e.cmd.Session]
	if s == nil { // admit has refused unknown sessions, so the command has none
		return nil, refuse("session_needed")
	}
	if stage.Upload != 0 {
		return c.uploadOf(e, stage.Upload, stage.Tenant)
	}
	if s.uploads >= MaxUploadsPerSession {
		return nil, refuse("uploads_full", "uploads", strconv.Itoa(s.uploads))
	}
	return &upload{
		id: e.index, row: &messages.UploadRow{Session: s.id, Tenant: stage.Tenant, Begun: e.cmd.Sequence},
	}, nil
}

// uploadOf returns an upload if it belongs to the command's session and tenant.
func (c *Catalog) uploadOf(e entry, id uint64, tenant string) (*upload, *messages.CommandResult) {
	u := c.uploads[id]
	if u == nil || u.row.Session != e.cmd.Session || u.row.Tenant != tenant {
		return nil, refuse("no_upload", "upload", decimal(id))
	}
	return u, nil
}

// commitUpload makes a file of everything that an upload has staged. If it is refused, the upload stays as it is.
func (c *Catalog) commitUpload(e entry, commit *messages.CommitUpload) *messages.CommandResult {
	file := commit.GetFile()
	if refused := c.checkAttributes(e, file); refused != nil {
		return refused
	}
	u, missing := c.uploadOf(e, commit.Upload, file.Tenant)
	if known := c.repeated(e, file); known != nil {
		if known.Code == "" && u != nil {
			c.dropUpload(u) // the file is stored already
		}
		return known
	}
	if missing != nil {
		return missing
	}
	if u.row.Extents != commit.Extents || u.row.SizeBytes != file.SizeBytes {
		return refuse("upload_incomplete", "extents", decimal(u.row.Extents), "held_bytes", decimal(u.row.SizeBytes))
	}
	if u.tier != 0 && u.tier != file.Tier {
		return badField("tier")
	}
	key := fileKey(file.Tenant, file.Path)
	old := c.fileAt(key)
	if refused := c.checkReplace(file, old, quota.Usage{}); refused != nil {
		return refused
	}
	if volume := c.lostSince(u.id, nil, u.id); volume != 0 {
		return refuse("upload_lost", "volume", decimal(volume))
	}
	row := c.newRow(e, file)
	c.takeStaged(u, row)
	c.closeUpload(u)
	return c.replaceFile(e, file, key, old, row)
}

// takeStaged gives the extents of an upload to a file row: few inline, many in the upload's manifest.
func (c *Catalog) takeStaged(u *upload, row *messages.FileRow) {
	if u.row.Extents > MaxInlineExtents {
		row.Manifest, row.ManifestExtents = u.id, u.row.Extents
		return
	}
	row.Extents = c.chunk(u.id, 0)
	c.remove(manifestKey(u.id, 0))
}

// abortUpload drops an upload of the command's session.
func (c *Catalog) abortUpload(e entry, abort *messages.AbortUpload) *messages.CommandResult {
	u := c.uploads[abort.GetUpload()]
	if abort.GetUpload() == 0 {
		u = c.uploadBegunBy(e.cmd.Session, abort.GetBegun())
	}
	if u == nil || u.row.Session != e.cmd.Session {
		return refuse("no_upload", "upload", decimal(abort.GetUpload()))
	}
	c.dropUpload(u)
	return &messages.CommandResult{Id: u.id}
}

// uploadBegunBy returns the upload that a command has created, or nil.
func (c *Catalog) uploadBegunBy(session, sequence uint64) *upload {
	for _, u := range c.uploads { // at most one is it
		if sequence != 0 && u.row.Session == session && u.row.Begun == sequence {
			return u
		}
	}
	return nil
}

// dropUpload removes an upload and releases what it has staged.
func (c *Catalog) dropUpload(u *upload) {
	if u.row.Extents > 0 {
		c.discard(u.id)
	}
	c.closeUpload(u)
}

// closeUpload removes the row of an upload. The manifest belongs to a file or is garbage now.
func (c *Catalog) closeUpload(u *upload) {
	u.gone = true
	delete(c.uploads, u.id)
	c.remove(u.key())
	if s := c.sessions[u.row.Session]; s != nil {
		s.uploads--
	}
}

// uploadsOf returns the uploads of a session, oldest first.
func (c *Catalog) uploadsOf(session uint64) []*upload {
	var found []*upload
	for _, u := range c.uploads {
		if u.row.Session == session {
			found = append(found, u)
		}
	}
	slices.SortFunc(found, func(a, b *upload) int { return cmp.Compare(a.id, b.id) })
	return found
}
