package catalog

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// MaxMovesPerCommand limits the extents of one MoveExtents, and so the manifest rows that one entry writes. All voters
// must use the same value.
const MaxMovesPerCommand = 256

// retireVolume takes a sealed volume out of use. No later commit can refer to it, so a walk over the files after this
// index finds all its content.
func (c *Catalog) retireVolume(e entry, retire *messages.RetireVolume) *messages.CommandResult {
	v, refused := c.volumeAt(retire.GetVolume(), retire.GetGeneration())
	switch {
	case refused != nil:
		return refused
	case !validText(retire.Cause, MaxDecisionBytes):
		return badField("cause")
	case v.row.State == messages.VolumeState_SEALED:
		v.row.State, v.row.RetiredAt = messages.VolumeState_RETIRING, e.index
		c.changed(v)
	case v.row.State != messages.VolumeState_RETIRING:
		return refuseState(v.row)
	}
	return volumeResult(v.row)
}

// dropVolume removes a retired volume that nothing refers to: no file, no upload, and no manifest that is still being
// released. live_bytes counts all of these. Dropping a volume again is no error. Even a refused command helps, because
// every log entry releases a part of such manifests.
func (c *Catalog) dropVolume(drop *messages.DropVolume) *messages.CommandResult {
	id := drop.GetVolume()
	if c.volumes[id] == nil && id > 0 && id < c.cluster.NextVolume {
		return &messages.CommandResult{Id: id}
	}
	v, refused := c.volumeAt(id, drop.GetGeneration())
	switch {
	case refused != nil:
		return refused
	case v.row.State != messages.VolumeState_RETIRING:
		return refuseState(v.row)
	case v.row.LiveBytes != 0:
		return refuse("volume_named", "volume", decimal(id), "live_bytes", signed(v.row.LiveBytes))
	}
	c.forgetVolume(v)
	return &messages.CommandResult{Id: id}
}

// forgetVolume removes a volume's row and the cached data about it.
func (c *Catalog) forgetVolume(v *volume) {
	v.gone = true
	c.remove(v.key())
	delete(c.volumes, v.row.Id)
	if at, found := slices.BinarySearch(c.order, v.row.Id); found {
		c.order = slices.Delete(c.order, at, at+1)
	}
	if len(v.row.Lost) == 0 {
		return
	}
	// No upload can refer to the lost ranges of this volume any more.
	c.lostAt = 0
	for _, other := range c.volumes { // a maximum: the order does not matter
		for _, lost := range other.row.Lost {
			c.lostAt = max(c.lostAt, lost.LoggedAt)
		}
	}
}

// moveExtents changes where the content of a file is. The file keeps its version, times and checksum. A reader that
// still has the old extents may find their volume dropped, and looks up the same version again. If the file has changed
// since it was read, the command is refused, and the next walk finds its new extents.
func (c *Catalog) moveExtents(move *messages.MoveExtents) *messages.CommandResult {
	if n := len(move.GetMoves()); n == 0 || n > MaxMovesPerCommand {
		return badField("moves")
	}
	h, refused := c.ownerOf(move)
	if refused != nil {
		return refused
	}
	from, to := make([]*messages.Extent, 0, len(move.Moves)), make([]*messages.Extent, 0, len(move.Moves))
	for i, m := range move.Moves {
		if i > 0 && m.Position <= move.Moves[i-1].Position {
			return badField("position")
		}
		if refused := c.checkMove(h, m); refused != nil {
			return refused
		}
		from, to = append(from, m.From), append(to, m.To)
	}
	if _, refused := c.checkExtents(to, h.tier); refused != nil {
		return refused
	}
	c.retain(to)
	c.release(from)
	c.rewrite(h, move.Moves)
	return &messages.CommandResult{Version: move.Version, Id: move.Upload, Tier: h.tier}
}

// checkMove refuses a move if the file has another extent at that position now.
func (c *Catalog) checkMove(h *extentOwner, m *messages.ExtentMove) *messages.CommandResult {
	held := c.extentAt(h, m.Position)
	if held == nil || !proto.Equal(held, m.From) {
		return refuse("extent_changed", "position", decimal(m.Position))
	}
	v := c.volumes[held.Volume]
	switch {
	case v == nil || v.row.State != messages.VolumeState_RETIRING:
		return refuse("not_retiring", "volume", decimal(held.Volume))
	case m.To.GetBodyBytes() != held.BodyBytes:
		return refuse("size_mismatch", "size_bytes", decimal(held.BodyBytes),
			"held_bytes", decimal(m.To.GetBodyBytes()))
	}
	return nil
}

// extentOwner is the file or upload whose extents a MoveExtents moves. A file has its extents inline or in a manifest,
// an upload always in a manifest.
type extentOwner struct {
	key      string
	file     *messages.FileRow // nil for an upload
	tier     uint32
	manifest uint64
	chunks   map[uint32][]*messages.Extent // the rows of the manifest that were read
}

// ownerOf returns the upload, or the file at exactly the version, that a MoveExtents names.
func (c *Catalog) ownerOf(move *messages.MoveExtents) (*extentOwner, *messages.CommandResult) {
	if move.Upload != 0 {
		u := c.uploads[move.Upload]
		if u == nil {
			return nil, refuse("upload_gone", "upload", decimal(move.Upload))
		}
		return &extentOwner{tier: u.tier, manifest: u.id, chunks: map[uint32][]*messages.Extent{}}, nil
	}
	if refused := c.checkName(move.Tenant, move.Path); refused != nil {
		return nil, refused
	}
	row := c.Version(move.Tenant, move.Path, move.Version)
	if row == nil || row.VersionID() != move.Version {
		return nil, refuse("file_changed",
			"current_version", decimal(c.Version(move.Tenant, move.Path, 0).GetVersion()))
	}
	key := rowKey(move.Tenant, move.Path, row)
	return &extentOwner{
		key: key, file: row, tier: row.Tier, manifest: row.Manifest, chunks: map[uint32][]*messages.Extent{},
	}, nil
}

// extentAt returns the extent at a position, or nil.
func (c *Catalog) extentAt(h *extentOwner, position uint64) *messages.Extent {
	extents, at := h.file.GetExtents(), position
	if h.manifest != 0 {
		if position >= MaxUploadExtents {
			return nil
		}
		n := uint32(position / ManifestChunkExtents)
		if _, known := h.chunks[n]; !known {
			h.chunks[n] = c.chunk(h.manifest, n)
		}
		extents, at = h.chunks[n], position%ManifestChunkExtents
	}
	if at >= uint64(len(extents)) {
		return nil
	}
	return extents[at]
}

// rewrite replaces the old extents by the new ones. The moves are in order of position.
func (c *Catalog) rewrite(h *extentOwner, moves []*messages.ExtentMove) {
	if h.manifest == 0 {
		for _, m := range moves {
			h.file.Extents[m.Position] = m.To
		}
		c.setRow(h.key, h.file)
		return
	}
	for i, m := range moves {
		n := uint32(m.Position / ManifestChunkExtents)
		h.chunks[n][m.Position%ManifestChunkExtents] = m.To
		if i+1 == len(moves) || uint32(moves[i+1].Position/ManifestChunkExtents) != n {
			c.setRow(manifestKey(h.manifest, n), &messages.ManifestRow{Extents: h.chunks[n]})
		}
	}
}
