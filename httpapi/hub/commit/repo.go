package commit

import (
	"context"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"tiercel/cluster/model"
	"tiercel/httpapi/files"
	"tiercel/httpapi/hub/pending"
	"tiercel/httpapi/render"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

const (
	// Parallel is the number of files on which one request works at a time.
	Parallel   = 16
	retryPause = 250 * time.Millisecond
	// A request looks for its objects among minSearched files of the current release, and among one more for each
	// bytesPerSearched, so that the search costs less than the transfer that it may save.
	minSearched, bytesPerSearched = 10_000, 4 << 10
)

// Repo is a repository as one caller sees it during one request. It is safe for concurrent use.
type Repo struct {
	Releases releases.Service
	Pending  pending.Objects
	Current  *messages.Release
	// Readable means that the caller may copy every file of the repository. Otherwise, no lookup finds a file of a
	// release.
	Readable bool
}

// File is a stored file. The zero value means that there is none.
type File struct {
	Path string // as stored
	Row  *messages.FileRow
}

// Retry repeats an idempotent step while the cluster is unavailable or overloaded, for up to timeout. Clients do not
// repeat most requests of a push.
func Retry(ctx context.Context, timeout time.Duration, step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return retry(ctx, timeout, step)
}

// retry is Retry without a deadline for the step. The timeout begins with the first failure.
func retry(ctx context.Context, timeout time.Duration, step func(context.Context) error) error {
	err := step(ctx)
	for failed := time.Now(); isTransient(err) && time.Since(failed) < timeout; err = step(ctx) {
		select {
		case <-ctx.Done():
			return err
		case <-time.After(retryPause):
		}
	}
	return err
}

func isTransient(err error) bool {
	status := render.Statuses[model.CodeOf(err)].Code
	return status == http.StatusServiceUnavailable || status == http.StatusTooManyRequests
}

// Each calls step for all items, Parallel at a time, and retries it as Retry does. It returns the first error.
func Each[T any](ctx context.Context, timeout time.Duration, items []T, step func(context.Context, *T) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(Parallel)
	for i := range items {
		group.Go(func() error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return retry(ctx, timeout, func(ctx context.Context) error { return step(ctx, &items[i]) })
		})
	}
	return group.Wait()
}

// Stat returns a file of the current release by its relative path.
func (r Repo) Stat(ctx context.Context, path string) (File, error) {
	stored := releases.StoredPath(r.Current, r.Current.Directory+path)
	if !r.Readable || len(stored) > model.MaxStoredPathBytes {
		return File{}, nil
	}
	stat, err := files.Stat(ctx, r.Pending.Gateway, r.Pending.Tenant, stored, false)
	if model.CodeOf(err) == model.CodeNotFound {
		return File{}, nil
	}
	return File{stored, stat.GetRow()}, err
}

// Source returns a reader of a file.
func (r Repo) Source(f File) *files.Source {
	return &files.Source{Gateway: r.Pending.Gateway, Tenant: r.Pending.Tenant, Path: f.Path, Row: f.Row}
}

// SearchCurrent is Search in the current release, with an effort that suits the total size of the wanted files.
func (r Repo) SearchCurrent(ctx context.Context, wanted map[pending.OID]File, size int64) error {
	return r.Search(ctx, wanted, int(min(minSearched+size/bytesPerSearched, model.MaxReleaseFiles)), r.Current)
}

// Search fills in the files of wanted, which are zero, from some releases. Releases have no index by hash, so it lists
// up to most files.
func (r Repo) Search(ctx context.Context, wanted map[pending.OID]File, most int, among ...*messages.Release) error {
	missing, total := len(wanted), uint64(0)
	if missing == 0 || !r.Readable {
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
			if err != nil && !releases.IsGone(err) {
				return err
			}
			for _, f := range page.GetFiles() {
				var id pending.OID
				copy(id[:], f.Row.Digests.GetSha256())
				if found, ok := wanted[id]; ok && found.Row == nil && id.Describes(f.Row) {
					wanted[id], missing = File{releases.StoredPath(release, f.Path), f.Row}, missing-1
				}
			}
			after, most = page.GetNext(), most-len(page.GetFiles())
		}
	}
	return nil
}
