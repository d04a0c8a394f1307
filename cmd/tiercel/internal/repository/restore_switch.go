package repository

import (
	"context"
	"slices"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

// keepCurrent prevents the releases of a batch from becoming current in a directory that has other content. It clears
// their field Current, so they are still restored.
func (r *restoring) keepCurrent(ctx context.Context, batch []*item) error {
	for _, it := range batch {
		if !it.GetRelease().GetCurrent() {
			continue
		}
		at := place{it.Tenant, it.Path}
		foreign := &messages.BackupEntry{}
		// surveyReleases has found a plain file here that the backup lacks or has with other content. An activation
		// would delete or replace it.
		if r.scratch.get(foreignKeys+at.key(), foreign) {
			it.GetRelease().Current = false
			r.noteNotCurrent(it.BackupEntry, "the directory has other files, such as "+foreign.Path)
		}
		if !r.opt.Overwrite { // the catalog replaces no current release then
			continue
		}
		if other, err := r.otherRelease(ctx, at); err != nil {
			return err
		} else if other != nil {
			it.GetRelease().Current = false // switchRelease decides
		}
	}
	return nil
}

func (r *restoring) noteNotCurrent(e *messages.BackupEntry, why string) {
	r.Kept++
	r.Note("%s does not become the current one, because %s", describe(e), why)
}

// switchReleases runs switchRelease for each directory of the scope that has another current release.
func (r *restoring) switchReleases(ctx context.Context) error {
	if err := r.flush(ctx); err != nil {
		return err
	}
	return each(r.scratch, currentKeys, func(saved *messages.BackupEntry) error {
		// currentKeys also has the releases above the scope, which are not restored.
		if !r.opt.includes(saved) {
			return nil
		}
		other, err := r.otherRelease(ctx, place{saved.Tenant, r.destinationOf(saved.Path)})
		if err != nil || other == nil {
			return err
		}
		return r.switchRelease(ctx, saved, other)
	})
}

// switchRelease restores the releases of a directory ahead of their turn, and activates the saved current one in place
// of another. If that is not possible, the plain files stay as they are.
func (r *restoring) switchRelease(ctx context.Context, saved *messages.BackupEntry, other *api.Release) error {
	source := place{saved.Tenant, saved.Path}
	// This makes restoredEarly skip these entries when the walk reaches them.
	r.scratch.set(earlyKeys+source.key(), saved)
	add := func(e *messages.BackupEntry) error { return r.add(ctx, e) }
	if err := r.scan(ctx, string(rune(releaseSection))+source.key()+"\x00", add); err != nil {
		return err
	}
	if err := r.flush(ctx); err != nil {
		return err
	}
	saved.Path = r.destinationOf(saved.Path)
	client := r.client.InTenant(saved.Tenant)
	wanted := saved.GetRelease()
	list, err := client.Releases(ctx, saved.Path)
	if err != nil {
		return err
	}
	isWanted := func(have api.Release) bool { return have.Name == wanted.Name && have.Digest == wanted.Digest }
	if !slices.ContainsFunc(list.Releases, isWanted) {
		return nil // its entry has failed, and was named
	}
	unreleased, err := findUnreleased(ctx, client, other)
	if err != nil {
		return err
	}
	if unreleased != "" {
		r.noteNotCurrent(saved, "that would delete or replace "+unreleased+", which was written after the release "+
			other.Name+"; move such files away, or run 'tiercel release activate', and repeat this command")
		return nil
	}
	// IfCurrent makes this fail if another release has become current since the check above.
	_, err = client.Activate(ctx, api.ActivateRequest{Directory: saved.Path, Name: wanted.Name, IfCurrent: &other.Name})
	switch model.CodeOf(err) {
	case "":
		r.Activated++
	case model.CodeConflict, model.CodePreconditionFailed, model.CodeQuotaExceeded, model.CodeInvalidArgument:
		r.noteNotCurrent(saved, "its activation has failed: "+tiercel.Message(err))
	default:
		return err
	}
	// The cache may have the release that was current before.
	clear(r.places)
	return nil
}

// restoredEarly reports whether switchRelease has handled an entry.
func (r *restoring) restoredEarly(e *messages.BackupEntry) bool {
	dir := e.GetFile().GetRelease().GetDirectory()
	if e.GetRelease() != nil {
		dir = e.Path
	}
	return dir != "" && r.scratch.get(earlyKeys+place{e.Tenant, dir}.key(), nil)
}

// findUnreleased returns a plain file in the directory of a release whose content the release lacks, or "".
func findUnreleased(ctx context.Context, client *tiercel.Client, of *api.Release) (string, error) {
	for plain, err := range describeAll(ctx, client, of.Directory) {
		if err != nil {
			return "", err
		}
		var paths []string
		for _, f := range plain {
			paths = append(paths, f.Path)
		}
		if len(paths) == 0 {
			continue
		}
		released, err := describeByPath(ctx, client.InRelease(of.ID), paths)
		if err != nil {
			return "", err
		}
		for _, f := range plain {
			same, found := released[f.Path]
			// A plain file need not have a SHA-256. The size and the checksum then decide alone.
			if !found || same.SizeBytes != f.SizeBytes || same.ChecksumCRC32C != f.ChecksumCRC32C ||
				(f.SHA256 != "" && same.SHA256 != f.SHA256) {
				return f.Path, nil
			}
		}
	}
	return "", nil
}
