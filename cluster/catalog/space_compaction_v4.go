package catalog

import (
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// This file has the rule of MoveExtents, which compaction uses until the catalog is Indexed. It must not change: nodes
// of cluster version 4 and below apply the same log.

// MaxMovesPerCommand limits the extents of one MoveExtents, and so the manifest rows that one entry writes. All voters
// must use the same value.
const MaxMovesPerCommand = 256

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
	to := make([]*messages.Extent, 0, len(move.Moves))
	for i, m := range move.Moves {
		if i > 0 && m.Position <= move.Moves[i-1].Position {
			return badField("position")
		}
		if refused := c.checkMove(h, m); refused != nil {
			return refused
		}
		to = append(to, m.To)
	}
	if _, refused := c.checkExtents(to, h.tier); refused != nil {
		return refused
	}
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
