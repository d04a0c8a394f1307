package releases

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/internal/data/credit"
	"tiercel/messages"
)

// List returns the releases of a directory, newest first. At most one of them is marked as current.
func (s Service) List(ctx context.Context, dir string) ([]*messages.Release, error) {
	dir = model.AsDirectory(dir)
	if err := model.CheckReleaseDirectory(dir); err != nil {
		return nil, err
	}

	// A node runs only a few large listings at a time, to bound their memory. One turn covers all pages. With a turn
	// for each page, any number of requests could each hold a part of the list.
	const fullPage = 0 // as the limit of rows; a listing of only a few would need no turn
	done, err := credit.AwaitListingTurn(ctx, s.Tenant, fullPage)
	if err != nil {
		return nil, err
	}
	defer done()
	var all []*messages.Release
	err = messages.AskPages(ctx, s.Store, s.Tenant, &messages.ReleasesQuery{Directory: dir},
		func(page *messages.ReleasesPage) { all = append(all, page.GetReleases()...) })
	if err != nil {
		return nil, err
	}

	// The pages are no snapshot. If another release was activated between two of them, both may show a current one.
	// The later page was read later, so its mark wins.
	var current *messages.Release
	for _, r := range all {
		if r.Current {
			current = r
		}
	}
	for _, r := range all {
		r.Current = r == current
		r.Directory = dir // the pages do not have it
	}
	release.Sort(all)
	return all, nil
}

// Directories returns up to model.MaxListLimit directories below dir that have releases, without dir itself. dir may be
// "/". It finds a directory even if its plain files were deleted, so that no listing of files shows it.
//
// It also counts a release that is unfinished, is arriving over a link, or is deleted but still stored. So List may
// return nothing for such a directory.
func (s Service) Directories(ctx context.Context, dir string) ([]string, error) {
	dir = model.AsDirectory(dir)
	page, err := messages.Ask(ctx, s.Store, s.Tenant, &messages.ReleaseDirectoriesQuery{Prefix: dir})
	// The reply is a message, and messages are never changed after they are sent.
	dirs := slices.Clone(page.GetDirectories())
	return slices.DeleteFunc(dirs, func(d string) bool { return d == dir }), err
}

// Current returns one page of the directories that have releases and begin with prefix, from the cursor after on. Each
// entry is the directory's current release, with only its directory, name, id, time and size. If no release is current,
// the entry has only the directory.
func (s Service) Current(ctx context.Context, prefix, after string) (*messages.ReleasesPage, error) {
	return messages.Ask(ctx, s.Store, s.Tenant, &messages.CurrentReleasesQuery{Prefix: prefix, After: after})
}

// Get returns the release that ref means in exactly this directory. Unlike Resolve, it ignores the directories above.
func (s Service) Get(ctx context.Context, dir, ref string) (*messages.Release, error) {
	dir = model.AsDirectory(dir)
	if err := model.CheckReleaseDirectory(dir); err != nil {
		return nil, err
	}
	return s.find(ctx, &messages.ReleaseQuery{Directory: dir, Ref: ref})
}

// WithKey returns the release with a directory and a key that Locate has returned.
func (s Service) WithKey(ctx context.Context, dir, key string) (*messages.Release, error) {
	return messages.Ask(ctx, s.Store, s.Tenant, &messages.ReleaseQuery{Directory: dir, Key: key})
}

// Resolve returns the release that ref means for a path. It may be a release of any directory that contains the path;
// release.ResolvePath has the rules. Resolve returns conflict if the ref is ambiguous, or if two directories claim it.
func (s Service) Resolve(ctx context.Context, path, ref string) (*messages.Release, error) {
	return s.find(ctx, &messages.ReleaseQuery{Prefix: path, Ref: ref})
}

// find validates the ref of a query, and asks the catalog for its release.
func (s Service) find(ctx context.Context, query *messages.ReleaseQuery) (*messages.Release, error) {
	if err := model.CheckReleaseRef(query.Ref); err != nil {
		return nil, err
	}
	return messages.Ask(ctx, s.Store, s.Tenant, query)
}

// StoredPath returns the stored path of a file of a release, under which the store reads or copies it. path is the
// user's path, and begins with the release's directory.
func StoredPath(r *messages.Release, path string) string { return release.FilePath(r, path) }

// Locate is the inverse of StoredPath. It returns the directory and the key of the release that a stored path belongs
// to, and the user's path. For a path that belongs to no release, it returns two empty strings and that path.
func Locate(stored string) (dir, key, path string) {
	place, _ := release.Parse(stored)
	return place.Directory, place.Key, release.UserPath(stored)
}

// readAttempts limits how often Read resolves its ref.
const readAttempts = 8

// Read resolves ref for a file, and calls read with the release and the file's StoredPath.
//
// Resolving and reading are two steps, and the release may be deleted between them. Read then resolves ref again, which
// may now mean a newer release, and calls read again. So read may return not_found only if it has had no effect.
//
// In turn, Read never reports a file as missing because of that race: a not_found without model.ReasonNoRelease means
// that the release exists and has no such file.
func (s Service) Read(
	ctx context.Context, path, ref string, read func(r *messages.Release, stored string) error,
) error {
	for range readAttempts {
		r, err := s.Resolve(ctx, path, ref)
		if err != nil {
			return err
		}

		// A stored path is longer than the user's. If it exceeds the limit, no file can have it, but the store would
		// call it invalid instead of missing.
		stored := StoredPath(r, path)
		if len(stored) <= model.MaxStoredPathBytes {
			err := read(r, stored)
			if model.CodeOf(err) != model.CodeNotFound {
				return err
			}
		}

		// Either the file or the whole release is missing. A listing tells which, because it checks both in one step.
		listed, err := s.hasFile(ctx, r, path)
		if model.ReasonOf(err) == model.ReasonNoRelease {
			continue
		}
		if err != nil {
			return err
		}
		if !listed {
			return errNoFile(r, path)
		}
		// r was deleted, and the listing has shown another release with the same id, as when a mirrored release is
		// replaced by a larger one. That one has the file, under another stored path, so resolve again.
	}
	return model.Errorf(model.CodeUnavailable, "read", "releases of %s are deleted faster than they can be read; "+
		"take a lease, and read by its id", path)
}

// hasFile reports whether a release has a file at a user's path. If no release has its id any more, it returns an error
// with model.ReasonNoRelease.
func (s Service) hasFile(ctx context.Context, r *messages.Release, path string) (bool, error) {
	// One entry is enough, because path sorts before all longer paths that begin with it.
	page, err := s.ListStored(ctx, r, &messages.List{Prefix: path, Limit: 1})
	if err != nil {
		return false, err
	}
	return len(page.Files) > 0 && page.Files[0].Path == path, nil
}

// errNoFile returns the error for a file that a release lacks.
func errNoFile(r *messages.Release, path string) error {
	if err := CheckComplete(r); err != nil {
		return err
	}
	return model.Errorf(model.CodeNotFound, "read", "the release %s has no file %s", Label(r), path)
}

// CheckComplete returns conflict if a release is partial: it mirrors a commit of an upstream hub, and only some of its
// files have been fetched. It returns nil for any other release, and if r is nil.
//
// Callers return this error in place of a listing that would lack files, and in place of not_found for a file that may
// exist upstream, because clients cache a not_found.
func CheckComplete(r *messages.Release) error {
	if !r.Partial() {
		return nil
	}
	fetched := r.Files - 1 // one file is the mirror's own list of the upstream's files
	return model.Errorf(model.CodeConflict, "read", "%s of %s is partly mirrored (%d of %d files); "+
		"fetch the others through /hub, for example with 'hf download'",
		r.Name, r.Directory, fetched, r.UpstreamFiles).
		With(model.DetailReason, model.ReasonPartlyMirrored)
}

// ListFiles returns one page of a release's files. Of req it uses Prefix, Delimiter, After and Limit. All paths in the
// request and in the page are users' paths. An empty prefix, or one above the directory, means the whole directory.
//
// A listing never silently lacks files. If the release is gone, also between two pages, and no other has its id, the
// error has model.ReasonNoRelease. A partial release is a conflict.
func (s Service) ListFiles(ctx context.Context, r *messages.Release, req *messages.List) (*messages.ListReply, error) {
	if err := CheckComplete(r); err != nil {
		return nil, err
	}
	return s.ListStored(ctx, r, req)
}

// ListStored is like ListFiles, but of a partial release it lists the files that are stored so far.
//
// Several releases can have one id, and the key picks r among them. If r is gone, another one with its id is listed.
func (s Service) ListStored(ctx context.Context, r *messages.Release, req *messages.List) (*messages.ListReply, error) {
	return s.Store.List(ctx, &messages.List{
		Header: &messages.Header{CheckedOnly: true}, // without a master, fail instead of reading a stale catalog
		Tenant: s.Tenant, Of: messages.List_RELEASE_FILES,
		ReleaseDirectory: r.Directory, Release: r.Id, ReleaseKey: r.Key,
		Prefix: req.Prefix, Delimiter: req.Delimiter, After: req.After, Limit: req.Limit,
	})
}

// The kinds of a Change.
const (
	Added   = "added"
	Removed = "removed"
	Changed = "changed"
)

// Change is a file in which two releases differ.
type Change struct {
	Path      string // relative to the directory
	Kind      string // Added, Removed or Changed
	SizeBytes uint64 // in the second release; for a removed file, in the first
}

// Difference has the changes from one release to another, sorted by path.
type Difference struct {
	From, To *messages.Release
	Changes  []Change
}

// maxChanges bounds the memory of a Difference.
const maxChanges = 100_000

// Diff compares two releases of a directory. A file has changed if its SHA-256 has; its metadata does not count. Diff
// returns too_large if there are more than maxChanges changes.
func (s Service) Diff(ctx context.Context, dir, from, to string) (d Difference, err error) {
	if d.From, err = s.Get(ctx, dir, from); err != nil {
		return Difference{}, err
	}
	if d.To, err = s.Get(ctx, dir, to); err != nil {
		return Difference{}, err
	}
	// Only a few requests at a time may read all files of large releases.
	done, err := s.TakeListingTurn(ctx, d.From.Files+d.To.Files)
	if err != nil {
		return Difference{}, err
	}
	defer done()

	addChange := func(file *messages.ListedFile, kind string) {
		relative := strings.TrimPrefix(file.Path, d.To.Directory)
		d.Changes = append(d.Changes, Change{Path: relative, Kind: kind, SizeBytes: file.Row.SizeBytes})
	}

	// Both listings are sorted by path, so they can be merged with one page of each in memory.
	before := &fileCursor{release: d.From}
	after := &fileCursor{release: d.To}
	for len(d.Changes) <= maxChanges {
		if err := s.fill(ctx, before); err != nil {
			return Difference{}, err
		}
		if err := s.fill(ctx, after); err != nil {
			return Difference{}, err
		}

		switch {
		case before.exhausted() && after.exhausted():
			return d, nil
		case before.precedes(after):
			addChange(before.take(), Removed)
		case after.precedes(before):
			addChange(after.take(), Added)
		default: // both have the same path next
			oldFile := before.take()
			newFile := after.take()
			if !bytes.Equal(oldFile.Row.SHA256(), newFile.Row.SHA256()) {
				addChange(newFile, Changed)
			}
		}
	}
	return Difference{}, model.Errorf(model.CodeTooLarge, "diff",
		"the releases differ in more than %d files; compare their listings instead", maxChanges)
}

// fileCursor walks over the files of a release in the order of their paths. Call fill before each of its methods.
type fileCursor struct {
	release  *messages.Release
	files    []*messages.ListedFile // the rest of the present page
	nextPage string                 // where the next page begins
	lastPage bool                   // the present page is the last
}

// fill reads pages until a cursor has a file, or the release has no more.
func (s Service) fill(ctx context.Context, c *fileCursor) error {
	for len(c.files) == 0 && !c.lastPage {
		page, err := s.ListFiles(ctx, c.release, &messages.List{After: c.nextPage})
		if err != nil {
			return err
		}
		c.files = page.Files
		c.nextPage = page.Next
		c.lastPage = page.Next == ""
	}
	return nil
}

// exhausted reports whether the release has no more files.
func (c *fileCursor) exhausted() bool { return len(c.files) == 0 }

// precedes reports whether c has a next file that sorts before all remaining files of other.
func (c *fileCursor) precedes(other *fileCursor) bool {
	return !c.exhausted() && (other.exhausted() || c.files[0].Path < other.files[0].Path)
}

// take returns the next file, and moves past it.
func (c *fileCursor) take() *messages.ListedFile {
	file := c.files[0]
	c.files = c.files[1:]
	return file
}
