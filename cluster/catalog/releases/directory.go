package releases

import (
	"slices"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// MoveDirectory moves all files below a directory as MoveFile would, or none.
func (c *State) MoveDirectory(e core.Entry, m *messages.MoveDirectory) *messages.CommandResult {
	if release.CheckMove(m) != nil {
		return refusal.BadField("directory")
	}
	source, refused := c.AtomicContent(m.Tenant, m.From, model.MaxAtomicFiles)
	if refused != nil {
		return refused
	}
	files := slices.Concat(source.Files, source.Markers)
	if refused := c.checkMoveDirectory(m, files); refused != nil {
		return refused
	}
	moves, targets := make([]*messages.MoveFile, len(files)), make([]*messages.FileRow, len(files))
	more, limit := quota.Usage{}, c.Work().Bytes+model.MaxAtomicFiles*atomicRowBytes
	for i, f := range files {
		moves[i] = &messages.MoveFile{Tenant: m.Tenant, From: m.From + f.Path, To: m.To + f.Path}
		if len(moves[i].To) > model.MaxStoredPathBytes {
			return refusal.New("long_path", "path", moves[i].From)
		}
		if refused := c.CheckStagingOpen(m.Tenant, moves[i].To); refused != nil {
			return refused
		}
		if model.StagingOf(moves[i].To) != model.StagingOf(m.To) { // it could even be within the source
			return refusal.New("bad_path")
		}
		targets[i] = c.FileAt(namespace.FileKey(m.Tenant, moves[i].To))
		more = more.Plus(c.ChargeForMove(moves[i], f.Row, targets[i]))
		if c.Work().Bytes > limit {
			return tooLarge(m.To, model.MaxAtomicFiles)
		}
	}
	if refused := c.CheckQuota(m.Tenant, more); refused != nil {
		return refused
	}
	for i, f := range files {
		c.Relocate(e, moves[i], f.Row, targets[i])
	}
	c.EndStaging(e, m.Tenant, m.From)
	return &messages.CommandResult{Version: e.Index, Id: uint64(len(source.Files))}
}

func (c *State) checkMoveDirectory(m *messages.MoveDirectory, files []*messages.ListedFile) *messages.CommandResult {
	if c.Has(namespace.FileKey(m.Tenant, release.Below(m.From))) {
		return refusal.New(model.ReasonHasReleases, "directory", m.From)
	}
	if refused := c.CheckStaging(m.Tenant, m.From); refused != nil {
		return refused
	}
	if len(files) == 0 {
		return refusal.New(model.ReasonEmptyDirectory, "directory", m.From)
	}
	if !m.Overwrite {
		if target, full := c.AtomicContent(m.Tenant, m.To, model.MaxAtomicFiles); full != nil || len(target.Files) > 0 {
			return refusal.New("directory_exists", "directory", m.To)
		}
	}
	return nil
}
