package catalog

import (
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// moveDirectory moves all files below a directory as moveFile would, or none. Staging directories within it stay.
func (c *Catalog) moveDirectory(e entry, m *messages.MoveDirectory) *messages.CommandResult {
	if release.CheckMove(m) != nil {
		return badField("directory")
	}
	source, refused := c.contentOf(m.Tenant, m.From, model.MaxReleaseFiles)
	if refused != nil {
		return refused
	}
	files := slices.Concat(source.files, source.markers)
	if refused := c.checkMoveDirectory(m, files); refused != nil {
		return refused
	}
	moves, targets := make([]*messages.MoveFile, len(files)), make([]*messages.FileRow, len(files))
	more := quota.Usage{}
	for i, f := range files {
		moves[i] = &messages.MoveFile{Tenant: m.Tenant, From: m.From + f.Path, To: m.To + f.Path}
		if len(moves[i].To) > model.MaxStoredPathBytes {
			return refuse("long_path", "path", moves[i].From)
		}
		targets[i] = c.fileAt(fileKey(m.Tenant, moves[i].To))
		more = more.Plus(c.chargeForMove(moves[i], f.Row, targets[i]))
	}
	if refused := c.checkQuota(m.Tenant, more); refused != nil {
		return refused
	}
	for i, f := range files {
		c.relocate(e, moves[i], f.Row, targets[i])
	}
	c.removeStaged(e, m.Tenant, content{dir: m.From})
	return &messages.CommandResult{Version: e.index, Id: uint64(len(source.files))}
}

func (c *Catalog) checkMoveDirectory(m *messages.MoveDirectory, files []*messages.ListedFile) *messages.CommandResult {
	if c.has(fileKey(m.Tenant, release.Below(m.From))) {
		return refuse(model.ReasonHasReleases, "directory", m.From)
	}
	if len(files) == 0 {
		return refuse(model.ReasonEmptyDirectory, "directory", m.From)
	}
	if !m.Overwrite {
		if target, full := c.contentOf(m.Tenant, m.To, model.MaxReleaseFiles); full != nil || len(target.files) > 0 {
			return refuse("directory_exists", "directory", m.To)
		}
	}
	return c.checkStaging(m.Tenant, m.From)
}
