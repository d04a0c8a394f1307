package releases

import (
	"slices"
	"strconv"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// MoveDirectory moves all files below a directory as MoveFile would, or none. It forecasts its work before it changes
// anything.
func (c *State) MoveDirectory(e core.Entry, m *messages.MoveDirectory) *messages.CommandResult {
	if release.CheckMove(m) != nil {
		return refusal.BadField("directory")
	}
	source, refused := c.AtomicContent(m.Tenant, m.From, model.MaxAtomicFiles)
	if refused != nil {
		return TooLargeToRename(m)
	}
	files := slices.Concat(source.Files, source.Markers)
	if refused := c.checkMoveDirectory(m, files); refused != nil {
		return refused
	}
	// An applied change cannot be undone, so the first loop only checks, and the second one cannot fail.
	moves := make([]*messages.MoveFile, len(files))
	targets := make([]*messages.FileRow, len(files))
	admitted := make([]namespace.Admission, len(files))
	from := c.ForecastFor(m.Tenant, m.From, e.Linked)
	to := c.ForecastFor(m.Tenant, m.To, e.Linked)
	more := quota.Usage{}
	work := table.Work{}
	// If the target is empty, the lookup of each target path is saved.
	merges := c.Has(namespace.FileKey(m.Tenant, m.To))
	for i, f := range files {
		moves[i] = &messages.MoveFile{Tenant: m.Tenant, From: m.From + f.Path, To: m.To + f.Path}
		if len(moves[i].To) > model.MaxStoredPathBytes {
			return refusal.New("long_path", "path", moves[i].From)
		}
		// The relative path would lead the file into a staging area other than that of the target. That area could even
		// lie within the source.
		if model.StagingOf(moves[i].To) != model.StagingOf(m.To) {
			if closed := c.CheckStagingOpen(m.Tenant, moves[i].To); closed != nil {
				return closed
			}
			return refusal.New("bad_path")
		}
		admitted[i], refused = c.AdmitFile(e, namespace.CopyArrival(guard.Move, m.Tenant, moves[i].To, f.Row))
		if refused != nil {
			return refused
		}
		if merges {
			targets[i] = c.FileAt(namespace.FileKey(m.Tenant, moves[i].To))
		}
		more = more.Plus(c.ChargeForMove(moves[i], f.Row, targets[i]))
		work = work.Plus(from.Move(f.Path, f.Row, nil)).Plus(to.Move(f.Path, targets[i], f.Row))
		if !c.Affords(work) {
			return TooLargeToRename(m)
		}
	}
	if refused := c.CheckQuota(m.Tenant, more); refused != nil {
		return refused
	}
	for i, f := range files {
		c.Relocate(e, admitted[i], moves[i], f.Row, targets[i])
	}
	// This does nothing unless the source is a staging area. The result's id is the number of files without markers.
	c.EndStaging(e, m.Tenant, m.From)
	return &messages.CommandResult{Version: e.Index, Id: uint64(len(source.Files))}
}

func (c *State) checkMoveDirectory(m *messages.MoveDirectory, files []*messages.ListedFile) *messages.CommandResult {
	// The directory, or one below it, has files of a release. A release's id covers its directory, so it cannot move.
	if c.Has(namespace.FileKey(m.Tenant, release.Below(m.From))) {
		return refusal.New(model.ReasonHasReleases, "directory", m.From)
	}
	if refused := c.CheckStaging(m.Tenant, m.From); refused != nil {
		return refused
	}
	if len(files) == 0 {
		return refusal.New(model.ReasonEmptyDirectory, "directory", m.From)
	}
	// Without Overwrite, the target may have only S3 directory markers. Reading them counts as work, too.
	for from, more := "", !m.Overwrite; more; more = from != "" {
		var page []*messages.ListedFile
		page, from = c.Page(m.Tenant, m.To, from)
		if slices.ContainsFunc(page, func(f *messages.ListedFile) bool { return !release.IsMarker(m.To + f.Path) }) {
			return refusal.New("directory_exists", "directory", m.To)
		}
		if !c.Affords(table.Work{}) {
			return TooLargeToRename(m)
		}
	}
	return c.CheckStagingOpen(m.Tenant, m.To)
}

// TooLargeToRename rejects a rename that has too many files, or would take too much work.
func TooLargeToRename(m *messages.MoveDirectory) *messages.CommandResult {
	return refusal.New("rename_too_large", "directory", m.From, "limit", strconv.Itoa(model.MaxAtomicFiles))
}
