package commit

import (
	"context"
	"slices"

	"tiercel/cluster/model"
	"tiercel/internal/data/pending"
	"tiercel/messages"
)

// reference is a file that a commit names by its hash.
type reference struct {
	path     string
	id       pending.OID
	size     *uint64 // nil for a copy
	uploaded bool    // it is a pending object
	staged   bool
}

// stageReferences copies the content of references into the staging area. A copy shares the records and the charge of
// its source. Pending objects stay until the commit has succeeded, so that a repeat or a concurrent commit finds each
// of them either there or in a release.
func (a *Draft) stageReferences(ctx context.Context, references []reference) error {
	if err := Each(ctx, a.Pending.Env, a.timeout, references, a.stageDirectly); err != nil {
		return err
	}
	// The remaining references are neither unchanged nor pending. Look for their content under any path in the
	// repository's releases, the current one first.
	wanted := map[pending.OID]File{}
	for _, ref := range references {
		if !ref.staged {
			wanted[ref.id] = File{}
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	if err := retry(ctx, a.Pending.Env, a.timeout, func(ctx context.Context) error {
		all, err := a.Releases.List(ctx, a.commit.Directory)
		if err != nil {
			return err
		}
		others := slices.DeleteFunc(all, func(r *messages.Release) bool { return r.Id == a.Current.Id })
		return a.Search(ctx, wanted, maxSearched, slices.Insert(others, 0, a.Current)...)
	}); err != nil {
		return err
	}
	return Each(ctx, a.Pending.Env, a.timeout, references, func(ctx context.Context, ref *reference) error {
		if err := a.stageFrom(ctx, ref, wanted[ref.id]); err != nil || ref.staged {
			return err
		}
		return invalid("the content of %q has not been uploaded to this repository, or its upload has expired; "+
			"push again (upload_large_folder: first delete .cache/huggingface in the folder)", ref.path)
	})
}

// stageDirectly stages a file that is unchanged or pending.
func (a *Draft) stageDirectly(ctx context.Context, ref *reference) error {
	uploaded, err := a.Pending.Find(ctx, ref.id)
	if err != nil {
		return err
	}
	ref.uploaded = uploaded != nil
	old, err := a.Stat(ctx, ref.path)
	if err != nil {
		return err
	}
	// Prefer the file that the current release has at this path. If copying it fails and the client has uploaded the
	// content again, use that: it counts as a change, so that pushing again repairs a damaged file.
	if !ref.id.Describes(old.Row) {
		a.changed.Store(true)
	} else if err := a.stageFrom(ctx, ref, old); err != nil && !ref.uploaded {
		return err
	} else if err != nil { // the upload replaces unreadable content
		a.changed.Store(true)
	}
	// This does nothing if the file was staged above, or if it is not pending. stageReferences then searches for what
	// is left.
	return a.stageFrom(ctx, ref, Pushed(a.Pending, ref.id, uploaded))
}

// stageFrom copies a file, unless the reference is staged already or the file does not exist any more.
func (a *Draft) stageFrom(ctx context.Context, ref *reference, source File) error {
	if ref.staged || source.Row == nil {
		return nil
	}
	if !a.mayCopy(source, ref.path) {
		return model.Errorf(model.CodePermissionDenied, "push",
			"%q would be a copy of a file that has tags, and a bucket policy denies setting tags", ref.path)
	}
	if ref.size != nil && *ref.size != source.Row.SizeBytes {
		return invalid("the content of %q has %d bytes, not %d", ref.path, source.Row.SizeBytes, *ref.size)
	}
	// The copy may overwrite (true): a retry, or an earlier file of this commit, may have staged the path already.
	reply, err := source.Permit.CopyTo(ctx, a.Pending.Store, source.Path, a.commit.From+ref.path, true)
	if err = messages.PutError(reply, err); model.CodeOf(err) == model.CodeNotFound {
		return nil
	}
	// The source is copied by its path, so verify that the copy has the wanted hash.
	ref.staged = err == nil && ref.id.Describes(reply.Row)
	return err
}

// free deletes the pending objects of a successful commit. After an error, the rest of them expires.
func (a *Draft) free(ctx context.Context, references []reference) {
	if len(references) == 0 {
		return
	}
	ctx, cancel := a.Pending.Env.Timeout(ctx, a.timeout)
	defer cancel()
	_ = Each(ctx, a.Pending.Env, a.timeout, references, func(ctx context.Context, ref *reference) error {
		if !ref.uploaded {
			return nil
		}
		return a.DeleteFile(ctx, a.Pending.Path(ref.id))
	})
	_ = a.Pending.CloseIfEmpty(ctx)
}

// DeleteFile deletes a plain or a staged file if it exists.
func (r Repo) DeleteFile(ctx context.Context, path string) error {
	_, err := r.Pending.Store.Delete(ctx, r.Pending.Tenant, path, nil)
	if model.CodeOf(err) == model.CodeNotFound {
		return nil
	}
	return err
}
