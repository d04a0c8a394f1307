package batch

import (
	"context"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/internal/data/download"
	"tiercel/internal/data/releases"
	"tiercel/internal/env"
	"tiercel/messages"
)

// lookup finds the rows of the entries of a batch read. It is safe for concurrent use, and outlives the call.
type lookup struct {
	s       *request.Env
	tenant  string
	release *messages.Release // nil: the plain files are read
}

// resolveRelease returns the release that ref means for the first of paths. All others must be in its directory. The
// caller must be allowed to read each of them, and there must be one.
func resolveRelease(c *request.Call, paths []string, ref string) (*messages.Release, error) {
	r, err := files.Releases(c).Resolve(c.Context(), paths[0], ref)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(paths, func(p string) bool { return !strings.HasPrefix(p, r.Directory) }); i >= 0 {
		return nil, parse.BadJSON("%q is not in %s, the directory of the release", parse.Clip(paths[i]), r.Directory)
	}
	files.NameRelease(c, r)
	return r, nil
}

// checkMissing returns nil if the files of r that were just not found do not exist in it. That is not so if the release
// has been deleted meanwhile, or is partly mirrored.
func checkMissing(ctx context.Context, service releases.Service, r *messages.Release) error {
	now, err := service.Get(ctx, r.Directory, r.Id)
	switch {
	case err != nil:
		return err
	// Another release has the same id, and keeps its files at other stored paths.
	case now.Key != r.Key:
		return model.Errorf(model.CodeUnavailable, "read", "the release %s was replaced while it was read; try again",
			releases.Label(r))
	}
	return releases.CheckComplete(r)
}

// stored returns the path of a file's row.
func (l lookup) stored(path string) string {
	if l.release == nil {
		return path
	}
	return releases.StoredPath(l.release, path)
}

// source returns the source of an entry that has a row.
func (l lookup) source(e *entry) (download.Source, error) {
	return e.permit.Source(l.s.Gateway, l.stored(e.path), e.row)
}

// run sets the row or the error of each entry that has no error yet.
func (l lookup) run(ctx context.Context, entries []*entry) {
	ctx, cancel := l.s.Config.Env.Timeout(ctx, l.s.Config.RequestTimeout)
	defer cancel()
	env.Each(l.s.Config.Env, len(entries), len(entries), func(i int) {
		if entries[i].err == nil {
			l.stat(ctx, entries[i])
		}
	})
	missing := func(e *entry) bool { return model.CodeOf(e.err) == model.CodeNotFound }
	if l.release == nil || !slices.ContainsFunc(entries, missing) {
		return
	}
	// The check follows the lookups, so the release has existed during all of them if it still does.
	err := checkMissing(ctx, releases.Service{Store: l.s.Gateway, Tenant: l.tenant}, l.release)
	for _, e := range entries {
		switch {
		case !missing(e):
		case err != nil:
			e.err = err
		default:
			e.err = errNotInRelease
		}
	}
}

// errNotInRelease replaces the error of a lookup, which may quote the stored path.
var errNotInRelease = model.Errorf(model.CodeNotFound, "read", "the release has no file at this path")

func (l lookup) stat(ctx context.Context, e *entry) {
	stored := l.stored(e.path)
	// No file has such a path, but the store would call it invalid instead of missing.
	if len(stored) > model.MaxStoredPathBytes {
		e.err = errNotInRelease
		return
	}
	stat, err := files.Stat(ctx, l.s.Gateway, l.tenant, stored, false)
	e.row = stat.GetRow()
	e.err = err
	e.unchecked = stat.GetUnchecked() ||
		(err != nil && render.ClientError(err).Details[model.DetailConsistency] == model.ConsistencyUnchecked)
}
