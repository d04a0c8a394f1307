package uploads

import (
	"cmp"
	"slices"
	"strconv"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// Upload is a cached upload row for a large file that is being written. Its durable extents are staged in the manifest
// with the same id.
type Upload struct {
	table.Marks
	Id   uint64
	Row  *messages.UploadRow
	Tier uint32 // of the volumes of its extents; 0 if it has none yet
}

func (u *Upload) Key() string                   { return table.IDKey(table.PrefixUpload, u.Id) }
func (u *Upload) Encoded(c *table.State) string { return c.Encode(u.Row) }

// StageExtents adds durable extents to an upload, and creates the upload if needed. Staging the same extents again
// changes nothing and is no error.
func (c *State) StageExtents(e core.Entry, stage *messages.StageExtents) *messages.CommandResult {
	if model.CheckTenant(stage.GetTenant()) != nil {
		return refusal.New("bad_tenant")
	}
	u, refused := c.uploadToStage(e, stage)
	if refused != nil {
		return refused
	}
	n := uint64(len(stage.Extents))
	// Extents are staged in order. An earlier position is accepted only as a repeat of the same extents.
	if stage.First != u.Row.Extents {
		if stage.First < u.Row.Extents && n <= u.Row.Extents-stage.First &&
			c.HoldsAt(u.Id, stage.First, stage.Extents) {
			return &messages.CommandResult{Id: u.Id, Tier: u.Tier}
		}
		return refusal.New("upload_position", "extents", refusal.Decimal(u.Row.Extents))
	}
	held, refused := c.CheckExtents(stage.Extents, u.Tier)
	if refused != nil {
		return refused
	}
	for _, extent := range stage.Extents {
		// The replay of a lost write brings back stored content, whose key may have been retired since.
		if refused := c.CheckKey(extent); refused != nil && !stage.Replay {
			return refused
		}
	}
	if u.Row.Extents+n > core.MaxUploadExtents {
		return refusal.TooLarge("extents", core.MaxUploadExtents)
	}
	if u.Row.SizeBytes+held > model.MaxContentBytes {
		return refusal.TooLarge("size_bytes", model.MaxContentBytes)
	}
	// A new upload is registered only now, so that a refused command leaves nothing behind.
	if stage.Upload == 0 {
		c.Uploads[u.Id] = u
		c.Sessions[u.Row.Session].Uploads++
	}
	c.WriteManifest(u.Id, u.Row.Extents, stage.Extents)
	u.Row.Extents += n
	u.Row.SizeBytes += held
	if u.Tier == 0 && n > 0 {
		u.Tier = c.VolumeByID[stage.Extents[0].Volume].Row.Tier
	}
	c.Touch(u)
	return &messages.CommandResult{Id: u.Id, Tier: u.Tier}
}

// uploadToStage returns the upload of a command, or a new one that is not stored yet.
func (c *State) uploadToStage(e core.Entry, stage *messages.StageExtents) (*Upload, *messages.CommandResult) {
	s := c.Sessions[e.Cmd.Session]
	if s == nil { // Admit has refused unknown sessions, so the command has none
		return nil, refusal.New("session_needed")
	}
	if stage.Upload != 0 {
		return c.uploadOf(e, stage.Upload, stage.Tenant)
	}
	if s.Uploads >= core.MaxUploadsPerSession {
		return nil, refusal.New("uploads_full", "uploads", strconv.Itoa(s.Uploads))
	}
	return &Upload{
		Id: e.Index, Row: &messages.UploadRow{Session: s.id, Tenant: stage.Tenant, Begun: e.Cmd.Sequence},
	}, nil
}

// uploadOf returns an upload if it belongs to the command's session and tenant.
func (c *State) uploadOf(e core.Entry, id uint64, tenant string) (*Upload, *messages.CommandResult) {
	u := c.Uploads[id]
	if u == nil || u.Row.Session != e.Cmd.Session || u.Row.Tenant != tenant {
		return nil, refusal.New("no_upload", "upload", refusal.Decimal(id))
	}
	return u, nil
}

// CommitUpload makes a file of everything that an upload has staged. If it is refused, the upload stays as it is.
func (c *State) CommitUpload(e core.Entry, commit *messages.CommitUpload) *messages.CommandResult {
	file := commit.GetFile()
	if refused := c.CheckAttributes(e, file); refused != nil {
		return refused
	}
	// A missing upload is reported only after the idempotency key was checked, because the first commit has ended it. A
	// client's retry may also have staged the content again, in an upload that is not needed now.
	u, missing := c.uploadOf(e, commit.Upload, file.Tenant)
	if known := c.Repeated(e, file); known != nil {
		if known.Code == "" && u != nil {
			c.dropUpload(u) // the file is stored already
		}
		return known
	}
	if missing != nil {
		return missing
	}
	if u.Row.Extents != commit.Extents || u.Row.SizeBytes != file.SizeBytes {
		return refusal.New("upload_incomplete", "extents", refusal.Decimal(u.Row.Extents), "held_bytes",
			refusal.Decimal(u.Row.SizeBytes))
	}
	if u.Tier != 0 && u.Tier != file.Tier {
		return refusal.BadField("tier")
	}
	store, refused := c.admitUpload(e, file, u)
	if refused != nil {
		return refused
	}
	// The id of an upload is both the log index of its beginning and the id of its manifest.
	if volume := c.LostSince(u.Id, nil, u.Id); volume != 0 {
		return refusal.New("upload_lost", "volume", refusal.Decimal(volume))
	}
	row := c.NewRow(e, file)
	c.takeManifest(u.Id, u.Row.Extents, row)
	c.closeUpload(u)
	return store(row)
}

// admitUpload checks the file or part that an upload becomes, and returns the function that stores its row. All extents
// of an upload have one key, so the first ones stand for the others.
func (c *State) admitUpload(
	e core.Entry, file *messages.FileAttributes, u *Upload,
) (store func(*messages.FileRow) *messages.CommandResult, refused *messages.CommandResult) {
	if file.Part != nil {
		to, refused := c.checkPart(file)
		if refused != nil {
			return nil, refused
		}
		first := c.Chunk(u.Id, 0)
		if refused := c.CheckKeys(file, first); refused != nil {
			return nil, refused
		}
		store = func(row *messages.FileRow) *messages.CommandResult { return c.storePart(to, file.Part.Part, row) }
		return store, c.CheckPartEncryption(file, first)
	}
	old := c.FileAt(namespace.FileKey(file.Tenant, file.Path))
	if refused := c.CheckReplace(file, old, quota.Usage{}); refused != nil {
		return nil, refused
	}
	in := c.ArrivalOf(e, guard.Write, file, old)
	in.Extents = c.Chunk(u.Id, 0)
	admitted, refused := c.AdmitFile(e, in)
	store = func(row *messages.FileRow) *messages.CommandResult { return c.ReplaceFile(e, admitted, file, old, row) }
	return store, cmp.Or(c.CheckKeys(file, in.Extents), refused)
}

// takeManifest gives a manifest to a row, or its extents if they fit inline.
func (c *State) takeManifest(id, extents uint64, row *messages.FileRow) {
	if extents > core.MaxInlineExtents {
		row.Manifest = id
		row.ManifestExtents = extents
		return
	}
	// Removing the manifest row releases its records. They count as live again when the caller stores the row.
	row.Extents = c.Chunk(id, 0)
	c.Remove(namespace.ManifestKey(id, 0))
}

// AbortUpload drops an upload of the command's session.
func (c *State) AbortUpload(e core.Entry, abort *messages.AbortUpload) *messages.CommandResult {
	u := c.Uploads[abort.GetUpload()]
	if abort.GetUpload() == 0 {
		// A sender that has not learned the id names the sequence of the command that created the upload.
		u = c.uploadBegunBy(e.Cmd.Session, abort.GetBegun())
	}
	if u == nil || u.Row.Session != e.Cmd.Session {
		return refusal.New("no_upload", "upload", refusal.Decimal(abort.GetUpload()))
	}
	c.dropUpload(u)
	return &messages.CommandResult{Id: u.Id}
}

// uploadBegunBy returns the upload that a command has created, or nil.
func (c *State) uploadBegunBy(session, sequence uint64) *Upload {
	for _, u := range c.Uploads { // at most one is it
		if sequence != 0 && u.Row.Session == session && u.Row.Begun == sequence {
			return u
		}
	}
	return nil
}

// dropUpload removes an upload and releases what it has staged.
func (c *State) dropUpload(u *Upload) {
	if u.Row.Extents > 0 {
		c.DiscardManifest(u.Id)
	}
	c.closeUpload(u)
}

// closeUpload removes the row of an upload. The manifest belongs to a file or is garbage now.
func (c *State) closeUpload(u *Upload) {
	u.Gone = true
	delete(c.Uploads, u.Id)
	c.Remove(u.Key())
	if s := c.Sessions[u.Row.Session]; s != nil {
		s.Uploads--
	}
}

// uploadsOf returns the uploads of a session, oldest first.
func (c *State) uploadsOf(session uint64) []*Upload {
	var found []*Upload
	for _, u := range c.Uploads {
		if u.Row.Session == session {
			found = append(found, u)
		}
	}
	slices.SortFunc(found, func(a, b *Upload) int { return cmp.Compare(a.Id, b.Id) })
	return found
}

// DropUploadsOf drops the uploads of a node's gateway, which hold space and reservations. Its sessions stay: if the
// node was only paused, they still answer its repeated commands.
func (c *State) DropUploadsOf(node string) {
	for _, id := range c.sessionsOf(node) {
		for _, u := range c.uploadsOf(id) {
			c.dropUpload(u)
		}
	}
}

// DeriveUpload adds to a cached upload what rows of other kinds say about it.
func (c *State) DeriveUpload(u *Upload) {
	if s := c.Sessions[u.Row.Session]; s != nil {
		s.Uploads++
	}
	first := c.Manifest(u.Id, 0, 1)
	if len(first) == 0 {
		return
	}
	if v := c.VolumeByID[first[0].Volume]; v != nil {
		u.Tier = v.Row.Tier
	}
}

// StagedByLimited returns what the uploads of tenants with a limit have staged, by id.
func (c *State) StagedByLimited() []*messages.StagedUpload {
	var staged []*messages.StagedUpload
	for id, u := range c.Uploads {
		if c.LimitedTenants[u.Row.Tenant] {
			staged = append(staged, &messages.StagedUpload{
				Id: id, Tenant: u.Row.Tenant, Bytes: quota.Charge(c.ClusterRow, u.Tier, u.Row.SizeBytes),
			})
		}
	}
	slices.SortFunc(staged, func(a, b *messages.StagedUpload) int { return int(a.Id) - int(b.Id) })
	return staged
}

// HasUpload reports whether there is an upload with this id.
func (c *State) HasUpload(id uint64) bool { return c.Uploads[id] != nil }
