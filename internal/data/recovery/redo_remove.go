package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/archive"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// content groups the files that may have the same bytes.
type content struct {
	tenant string
	size   uint64
	crc    uint32
}

func contentOf(tenant string, row *messages.FileRow) content {
	return content{tenant, row.SizeBytes, row.Crc32C}
}

// replayRemovals stores the away files, deletes the files that were deleted or renamed in the lost part of the log, and
// lists what operators must decide.
func (r *redoRun) replayRemovals(ctx context.Context) error {
	r.fetchErr = nil
	r.openCases = slices.Clone(r.bucketNotes)
	// A rename in the lost part looks like a deleted path and a new file. If the new file is an away file, the old path
	// may have its only content. So away files are indexed by content, for removeOne to check before it deletes.
	away := make(map[content][]*messages.LostFile)
	for _, f := range r.part.Away {
		if f.Row.LogIndex() >= r.gap.Common { // older files are here only because their content was moved
			key := contentOf(f.Tenant, f.Row)
			away[key] = append(away[key], f)
		}
	}
	// After the first delete it is not certain any more that a free path was always free (Gap.RemovedAt). So the first
	// pass deletes nothing: if Redo is interrupted later, all files are at their paths already.
	if len(away) > 0 {
		r.copyOnly = true
		_, err := r.removeAll(ctx, away)
		r.copyOnly = false
		if err != nil {
			return err
		}
	}
	for _, f := range r.part.Away {
		if r.storedAway[f] {
			continue
		}
		switch err := r.fetch(ctx, f); {
		case errors.Is(err, errNowhere):
			r.addOpenCase(f, "it was stored, but "+errNowhere.Error())
		case err != nil:
			r.fetchErr = err // continue with the other files; the next call of Redo tries this one again
		}
	}
	// Delete nothing while an away file may still be stored.
	if r.fetchErr != nil {
		return r.fetchErr
	}
	limits, err := r.removeAll(ctx, away)
	if err != nil {
		return err
	}
	for _, f := range r.part.Unsure {
		r.addOpenCase(f, "perhaps it was deleted or renamed, as one of the last changes; it is not deleted again")
	}
	r.nameSettings(limits)
	return r.nameReleases(ctx, slices.Sorted(maps.Keys(limits)))
}

// removeAll checks the files of all tenants, and returns the tenants' limits.
func (r *redoRun) removeAll(
	ctx context.Context, away map[content][]*messages.LostFile,
) (map[string]*messages.QuotaInfo, error) {
	limits := make(map[string]*messages.QuotaInfo)
	for after, more := "", true; more; more = after != "" {
		answer, err := r.cluster.Ask(ctx, &messages.ListQuotas{After: after})
		if err != nil {
			return nil, err
		}
		page := answer.(*messages.ListQuotasReply)
		for _, t := range page.Quotas {
			limits[t.Tenant] = t
			if err := r.removeOf(ctx, t.Tenant, away); err != nil {
				return nil, err
			}
		}
		after = page.Next
	}
	return limits, nil
}

// nameSettings lists the settings of operators that differ from those in the lost part. They may have been changed on
// purpose.
func (r *redoRun) nameSettings(limits map[string]*messages.QuotaInfo) {
	for _, t := range r.part.Tenants {
		if now := limits[t.Name]; t.Row.Limited && (!now.GetLimited() || now.GetLimitBytes() != t.Row.LimitBytes) {
			r.openCases = append(r.openCases,
				fmt.Sprintf("tenant %s had a limit of %d bytes", t.Name, t.Row.LimitBytes))
		} else if !t.Row.Limited && now.GetLimited() {
			r.openCases = append(r.openCases, fmt.Sprintf("tenant %s had no limit", t.Name))
		}
		was := t.Row.FileLimit
		now := limits[t.Name].GetFileLimit()
		if was != nil && (now == nil || now.Files != was.Files) {
			r.openCases = append(r.openCases, fmt.Sprintf("tenant %s had a limit of %d files", t.Name, was.Files))
		} else if was == nil && now != nil {
			r.openCases = append(r.openCases, fmt.Sprintf("tenant %s had no file limit", t.Name))
		}
		// This and the next two values are log indexes, so the change was made in the lost part.
		if t.Row.VersionClock.GetEditedAt() >= r.part.From {
			r.openCases = append(r.openCases, fmt.Sprintf("tenant %s changed versioning rules, lifecycle or encoding "+
				"rules or object locks, or deleted versions; look at `tiercel versioning`", t.Name))
		}
	}
	if r.part.Cluster.GetRulesEditedAt() >= r.part.From {
		r.openCases = append(r.openCases, "lifecycle or encoding rules were changed; look at "+
			"`tiercel storage lifecycle ls` and `tiercel storage encoding ls` in each tenant")
	}
	if r.part.Cluster.GetSettings().GetVersion() >= r.part.From {
		r.openCases = append(r.openCases, "the settings of the cluster were changed; look at `tiercel config show`")
	}
	if r.part.Cluster.GetLicense().GetInstalledAt() >= r.part.From {
		r.openCases = append(r.openCases, "a licence was installed; look at `tiercel license show`")
	}
}

// isCommitted reports whether a file of the lost part is known to have been committed.
func (r *redoRun) isCommitted(f *messages.LostFile) bool { return f.Row.LogIndex() <= r.part.Committed }

func (r *redoRun) addOpenCase(f *messages.LostFile, why string) {
	if r.copyOnly {
		return // the second pass lists it
	}
	r.openCases = append(r.openCases,
		fmt.Sprintf("%s of tenant %s, version %d: %s", f.Path, f.Tenant, f.Row.GetVersion(), why))
}

// writeOpenCases writes the list for operators.
func (r *redoRun) writeOpenCases() error {
	r.done.Named = len(r.openCases)
	if len(r.openCases) == 0 {
		return nil
	}
	r.done.NamedIn = path.Join(r.dir, "left.txt")
	return writeFile(r.fs, r.done.NamedIn, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, strings.Join(r.openCases, "\n"))
		return err
	})
}

// removeOf checks all files of a tenant.
func (r *redoRun) removeOf(ctx context.Context, tenant string, away map[content][]*messages.LostFile) error {
	for after, more := "", true; more; more = after != "" {
		page, err := r.cluster.List(ctx, &messages.List{
			Header: &messages.Header{CheckedOnly: true}, Tenant: tenant, After: after, Limit: model.MaxListLimit,
		})
		if err != nil {
			return err
		}
		for _, f := range page.Files {
			// A path that existed at the end of the committed lost entries stays. Any other was either removed by them,
			// or created by a client since; Gap.Missing tells which.
			if _, had := slices.BinarySearch(r.part.Paths, pathHash(tenant, f.Path)); had {
				continue
			}
			gone := &messages.LostFile{Tenant: tenant, Path: f.Path, Row: f.Row}
			switch r.gap.Missing(f.Row) {
			case archive.Report:
				r.addOpenCase(gone, "it is not certain that this version was deleted or renamed")
			case archive.Remove:
				if err := r.removeOne(ctx, gone, away[contentOf(tenant, f.Row)]); err != nil {
					return err
				}
			}
		}
		after = page.Next
	}
	if r.copyOnly {
		return nil
	}
	uploadsErr := r.removeUploads(ctx, tenant)
	bucketsErr := r.removeBuckets(ctx, tenant)
	return cmp.Or(uploadsErr, bucketsErr)
}

// removeOne deletes one version of a file, unless its content is still needed: by a file that waits for room, or by a
// file without content on this node, which may be the same file under another name.
func (r *redoRun) removeOne(ctx context.Context, f *messages.LostFile, similar []*messages.LostFile) error {
	if slices.ContainsFunc(r.waiting, func(w *messages.FileRow) bool { return !messages.Differ(f.Row, w) }) {
		return nil
	}
	for _, renamed := range candidates(f.Row, similar) {
		moved, err := r.moveAgain(ctx, f, renamed)
		if err != nil || !moved {
			return err
		}
	}
	if r.copyOnly {
		return nil
	}
	_, err := r.cluster.Delete(ctx, f.Tenant, f.Path, &messages.Conditions{Versions: []uint64{f.Row.Version}})
	switch model.CodeOf(err) {
	case "":
		r.done.Removed++
		return nil
	case model.CodePreconditionFailed, model.CodeNotFound:
		return nil // a client has changed it just now
	}
	return unlessLinked(err)
}

// candidates returns the similar files that a row may have been renamed to: those with its records, or else all,
// because compaction may have moved the records.
func candidates(row *messages.FileRow, similar []*messages.LostFile) (found []*messages.LostFile) {
	for _, f := range similar {
		if sameRecords(row, f.Row) {
			found = append(found, f)
		}
	}
	if found == nil {
		return similar
	}
	return found
}

// unlessLinked returns nil if a change was refused because its path is the target of a link, which brings it back.
func unlessLinked(err error) error {
	if model.ReasonOf(err) == "link_target" {
		return nil
	}
	return err
}

// moveAgain stores the content of a file under its new name, and reports whether the old name can be deleted.
func (r *redoRun) moveAgain(ctx context.Context, f, renamed *messages.LostFile) (bool, error) {
	if r.storedAway[renamed] {
		return true, nil
	}
	there, err := r.currentFile(ctx, renamed.Tenant, renamed.Path)
	if err != nil {
		return false, err
	}
	// Leave means that the new name needs no write: the cluster has the content there, or has had that version.
	if r.gap.Store(renamed.Row, there, r.isCommitted(renamed)) == archive.Leave {
		return true, nil
	}
	now, err := r.currentFile(ctx, f.Tenant, f.Path)
	// A client has changed the old name since it was listed. It is then neither copied nor deleted.
	if err != nil || now.GetVersion() != f.Row.Version {
		return false, err
	}
	// Equal size and CRC do not prove equal content, so the old file is copied only if it has the very same records.
	// Otherwise the content is fetched from the volumes of the lost part.
	if !sameRecords(now, renamed.Row) || verbatim(renamed.Row, renamed.Row.Extents) { // a copy would need the key
		if err := r.fetch(ctx, renamed); !errors.Is(err, errNowhere) {
			if err != nil {
				r.fetchErr = err
			}
			return r.storedAway[renamed], nil
		}
		r.addOpenCase(f,
			fmt.Sprintf("it was deleted, but %s may have had the same content, which is on no node", renamed.Path))
		return false, nil
	}
	waiting := len(r.waiting)
	err = r.store(ctx, renamed, r.isCommitted(renamed), func(req *model.PutRequest) error {
		_, err := r.cluster.CopyVersion(ctx, f.Path, now, req)
		return err
	})
	r.storedAway[renamed] = err == nil && len(r.waiting) == waiting
	return r.storedAway[renamed], err
}

// sameRecords reports whether two rows refer to the same records.
func sameRecords(a, b *messages.FileRow) bool {
	return a.Manifest == b.Manifest &&
		(a.Manifest != 0 ||
			slices.EqualFunc(a.Extents, b.Extents, func(x, y *messages.Extent) bool { return proto.Equal(x, y) }))
}
