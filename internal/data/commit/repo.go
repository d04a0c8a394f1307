package commit

import (
	"context"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/pending"
	"tiercel/internal/data/releases"
	"tiercel/internal/env"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
)

const (
	// Parallel is the number of files on which one request works at a time.
	Parallel             = 16
	firstPause, maxPause = 250 * time.Millisecond, 4 * time.Second
	// A request looks for its objects among minSearched files of the current release, and among one more for each
	// bytesPerSearched, so that the search costs less than the transfer that it may save.
	minSearched, bytesPerSearched = 10_000, 4 << 10
)

// Repo is a repository as one caller sees it during one request. It is safe for concurrent use.
type Repo struct {
	Releases releases.Service
	Pending  pending.Objects
	Branch   string            // to which the caller pushes; empty: main
	Current  *messages.Release // its head
	// Readable is the caller's right to copy every file of the repository. It records each file of a release that a
	// lookup finds, because even the match of a hash tells of the content. If it is nil, no lookup finds one.
	Readable *permit.Tree
	// MayTag is the caller's right to set tags. Without it, a file that has tags is not copied to another path.
	MayTag bool
}

// File is a stored file. The zero value means that there is none.
type File struct {
	Path   string // as stored
	Row    *messages.FileRow
	Permit permit.Permit
}

// mayCopy reports whether the caller may give a path, relative to the repository, the attributes of a file.
func (r Repo) mayCopy(source File, path string) bool {
	return r.MayTag || source.Row.Meta[model.MetaTags] == "" ||
		source.Path == releases.StoredPath(r.Current, r.Current.Directory+path)
}

// found records the use of a file of a release, and returns it.
func (r Repo) found(stored string, row *messages.FileRow) (File, error) {
	p, err := r.Readable.File(stored)
	if err != nil {
		return File{}, err
	}
	return File{stored, row, p}, nil
}

// Pushed returns the file of a pending object. row is nil if there is no such object.
func Pushed(objects pending.Objects, id pending.OID, row *messages.FileRow) File {
	return File{objects.Path(id), row, permit.Pushed(objects.Tenant, objects.Path(id))}
}

// Retry repeats an idempotent step while the cluster is unavailable or overloaded, for up to timeout. The server
// retries because the hub's clients do not repeat most requests of a push, so one election would fail the whole push.
func Retry(ctx context.Context, e env.Env, timeout time.Duration, step func(context.Context) error) error {
	ctx, cancel := e.Timeout(ctx, timeout)
	defer cancel()
	err := step(ctx)
	for isTransient(err) && e.Sleep(ctx, firstPause) {
		err = step(ctx)
	}
	return err
}

// retry is Retry for a step that may read and write a whole file. The step has no deadline, the timeout begins with the
// first failure, and the pauses grow.
func retry(ctx context.Context, e env.Env, timeout time.Duration, step func(context.Context) error) error {
	err := step(ctx)
	pause := firstPause
	for failed := e.Now(); isTransient(err) && e.Now().Sub(failed) < timeout && e.Sleep(ctx, pause); {
		err = step(ctx)
		pause = min(2*pause, maxPause)
	}
	return err
}

func isTransient(err error) bool {
	switch model.CodeOf(err) {
	case model.CodeOverloaded, model.CodeNoMaster, model.CodeStaleEpoch, model.CodeInsufficientReplicas,
		model.CodeUnavailable, model.CodeOutcomeUnknown:
		return true
	}
	return false
}

// Each calls step for all items, Parallel at a time, and retries it as retry does, without a deadline for the step. It
// returns the first error.
func Each[T any](
	ctx context.Context, e env.Env, timeout time.Duration, items []T, step func(context.Context, *T) error,
) error {
	return env.All(ctx, e, len(items), Parallel, func(ctx context.Context, i int) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return retry(ctx, e, timeout, func(ctx context.Context) error { return step(ctx, &items[i]) })
	})
}

// Stat returns a file of the current release by its relative path.
func (r Repo) Stat(ctx context.Context, path string) (File, error) {
	stored := releases.StoredPath(r.Current, r.Current.Directory+path)
	// A release stores its files under a longer, hidden path. If that exceeds the limit, no such file can exist.
	if r.Readable == nil || len(stored) > model.MaxStoredPathBytes {
		return File{}, nil
	}
	stat, err := r.Pending.Store.Stat(ctx, r.Pending.Tenant, stored, false)
	if model.CodeOf(err) == model.CodeNotFound {
		return File{}, nil
	}
	if err != nil || stat.GetRow() == nil {
		return File{}, err
	}
	return r.found(stored, stat.Row)
}

// SearchCurrent is Search in the current release, with an effort that suits the total size of the wanted files.
func (r Repo) SearchCurrent(ctx context.Context, wanted map[pending.OID]File, size int64) error {
	return r.Search(ctx, wanted, int(min(minSearched+size/bytesPerSearched, model.MaxReleaseFiles)), r.Current)
}

// Search fills in the files of wanted, which are zero, from some releases. Releases have no index by hash, so it lists
// up to most files.
func (r Repo) Search(ctx context.Context, wanted map[pending.OID]File, most int, among ...*messages.Release) error {
	missing := len(wanted)
	total := uint64(0)
	if missing == 0 || r.Readable == nil {
		return nil
	}
	for _, release := range among {
		total += release.Files
	}
	done, err := r.Releases.TakeListingTurn(ctx, total)
	if err != nil {
		return err
	}
	defer done()
	for _, release := range among {
		for after, more := "", true; more && missing > 0 && most > 0; more = after != "" {
			page, err := r.Releases.ListFiles(ctx, release, &messages.List{After: after, Limit: model.MaxListLimit})
			// A release that has been deleted meanwhile has no page, and the search continues with the next one.
			if err != nil && !releases.IsGone(err) {
				return err
			}
			for _, f := range page.GetFiles() {
				var id pending.OID
				copy(id[:], f.Row.Digests.GetSha256())
				if found, ok := wanted[id]; ok && found.Row == nil && id.Describes(f.Row) {
					if wanted[id], err = r.found(releases.StoredPath(release, f.Path), f.Row); err != nil {
						return err
					}
					missing--
				}
			}
			after = page.GetNext()
			most -= len(page.GetFiles())
		}
	}
	return nil
}

// CheckPath returns invalid_argument unless a commit can add a file at a relative path.
func (r Repo) CheckPath(path string) error {
	// The path is checked below a staging area, where it is longer than in the repository.
	if err := model.CheckPath(r.Pending.Area + path); err != nil {
		return invalid("%.64q cannot be pushed: %s", path, messages.FromError(err).Message)
	}
	if slices.Contains(strings.Split(path, "/"), ".git") || model.StagingOf(r.Current.Directory+path) != "" {
		return invalid("%.64q cannot be pushed: it is in .git or in a staging area", path)
	}
	return nil
}

func invalid(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "commit", format, args...)
}
