package transfer

import (
	"context"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// discardTimeout bounds the removal of a staging area after a failure. If it fails, the area expires.
const discardTimeout = 5 * time.Second

// stage makes the staging area equal to items. It stops at the first failure, since nothing can be published then.
func (r *publisher) stage(ctx context.Context, items []local) {
	slices.SortFunc(items, func(a, b local) int { return strings.Compare(a.target, b.target) })
	wanted := map[string]bool{}
	for i := range items {
		items[i].target = r.staging + items[i].target[1:]
		// With Force, prune deletes all files of an earlier run, so none is resumed.
		wanted[items[i].target] = !r.o.Force
	}
	if err := unlessDenied(r.prune(ctx, wanted)); err != nil { // a bucket policy can deny the listing
		r.tally.fail(r.staging, err)
	}
	r.o.Force = true // r.missing has compared the files that r.group gets

	_ = forEach(ctx, r.o.Jobs, r.groups(each(items)), func(group []local) { // groups yields no error
		if !r.tally.failed() {
			r.group(ctx, r.missing(ctx, group))
		}
		for range group {
			r.o.Progress.Done()
		}
	})
}

// prune deletes the files of an earlier run that are no longer wanted.
func (r *publisher) prune(ctx context.Context, wanted map[string]bool) error {
	for e, err := range r.c.List(ctx, r.staging, "") {
		if err != nil {
			return err
		}
		if wanted[e.File.Path] {
			r.resumed = true
		} else if err := r.c.DeleteIf(ctx, e.File.Path, e.File.ETag); err != nil && !isSuperseded(err) {
			return err
		}
	}
	return nil
}

// missing adds files to the manifest, and returns those that must be sent.
func (r *publisher) missing(ctx context.Context, items []local) (rest []local) {
	var staged, released map[string]api.FileDetails
	if r.resumed {
		staged = r.describe(ctx, r.c, r.staging, items)
	}
	if r.base != nil {
		released = r.describe(ctx, r.base, r.dir, items)
	}
	_ = forEach(ctx, r.o.Jobs, each(items), func(item local) {
		own, present, err := r.reuse(ctx, item, staged[item.target], released[r.dir+item.target[len(r.staging):]])
		if err != nil {
			r.tally.fail(item.name, plain(err))
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.manifest = append(r.manifest, api.FileDetails{Path: item.target, SizeBytes: own.size, SHA256: own.sha256})
		if present {
			r.o.Progress.Moved(item.size)
		} else {
			rest = append(rest, item)
		}
	})
	return rest
}

// describe returns the files that dir has in the places of items, by path. After an error they are sent instead.
func (r *publisher) describe(
	ctx context.Context, c *tiercel.Client, dir string, items []local,
) map[string]api.FileDetails {
	paths := make([]string, len(items))
	stored := map[string]api.FileDetails{}
	for i, item := range items {
		paths[i] = dir + item.target[len(r.staging):]
	}
	files, _ := c.StatMany(ctx, paths)
	for _, f := range files {
		stored[f.Path] = f
	}
	return stored
}

// reuse reads a local file, and reports whether the staging area has it: from an earlier run, or now as a copy from the
// base release. staged and released may be zero.
func (r *publisher) reuse(
	ctx context.Context, item local, staged, released api.FileDetails,
) (own content, present bool, err error) {
	f, err := os.Open(item.name)
	if err != nil {
		return own, false, err
	}
	defer f.Close()
	switch own, err = readContent(ctx, f); {
	case err != nil:
		return own, false, err
	case r.repeat && released.Path != "" && released.SHA256 != own.sha256: // the publish would fail
		r.tally.fail(item.name, r.nameTaken())
		// This cancels the other uploads.
		r.tally.stop(nil)
		return own, false, nil
	case r.sameAttributes(item, own, staged) && // a file that was sent in parts has only their hashes so far
		(staged.SHA256 == own.sha256 || (staged.SHA256 == "" && tiercel.HasContent(ctx, staged, f))):
		r.tally.resumed()
	// If the copy fails, the file is uploaded instead.
	case r.sameAttributes(item, own, released) && released.SHA256 == own.sha256 &&
		r.base.Copy(ctx, released.Path, item.target, item.size, true) == nil:
		r.tally.reused(item.size)
	default:
		return own, false, nil
	}
	return own, true, nil
}

// sameAttributes reports whether old is intact, and has the size, mode, metadata and tier of a local file.
// It ignores the modification time, and also the mode if old was stored without one.
func (r *publisher) sameAttributes(item local, own content, old api.FileDetails) bool {
	if old.Path == "" || old.SizeBytes != own.size || old.InDoubt ||
		(r.o.Tier != model.TierUnset && old.Tier != int(r.o.Tier)) {
		return false
	}
	has := maps.Clone(old.Meta)
	wanted := maps.Clone(r.options(item.target, own.info).Meta)
	for _, meta := range []map[string]string{has, wanted} {
		delete(meta, tiercel.MetaModified)
		if old.Meta[metaMode] == "" {
			delete(meta, metaMode)
		}
	}
	return maps.Equal(has, wanted)
}

// discard removes the staging area with its unfinished uploads, even if ctx is cancelled.
func (r *publisher) discard(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()
	if err := r.c.Discard(ctx, r.staging); err != nil && model.CodeOf(err) != model.CodeNotFound {
		r.tally.note("the staging area %s could not be removed; it will expire", r.staging)
	}
}
