package transfer

import (
	"context"
	"path"
	"strings"
	"sync"
	"sync/atomic"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
)

// maxKnownDirectories limits the cache of directories.
const maxKnownDirectories = 100_000

// After listAfterChecks files of one directory it is listed once, unless it has more than maxListedEntries.
const listAfterChecks, maxListedEntries = 64, 200_000

// clashes finds paths that a transfer would make both a file and a directory. The server allows that, as object stores
// do, but no local file system can hold the two, and the file hides the directory from a download by that name.
type clashes struct {
	c     *tiercel.Client
	mu    sync.Mutex
	known map[string]*remoteDirectory
}

type remoteDirectory struct {
	once  sync.Once
	empty bool  // it had no files when it was checked
	err   error // it cannot take files

	checks         atomic.Int64 // of files in it
	listing        sync.Once
	subdirectories map[string]bool // with their final slash; nil: not known
}

func newClashes(c *tiercel.Client) *clashes {
	return &clashes{c: c, known: map[string]*remoteDirectory{}}
}

// check returns an error if a file at target would clash with stored files: files below it, or a file that has the name
// of a directory above it.
// Below a directory that had no files, there is nothing to clash with, so that costs no request.
func (s *clashes) check(ctx context.Context, target string) error {
	above := s.directory(ctx, path.Dir(target))
	if above.err != nil || above.empty {
		return above.err
	}
	below, err := s.holds(ctx, above, target)
	if err == nil && below {
		err = model.Errorf(model.CodeInvalidArgument, "", "%s is a directory: there are files below it", target)
	}
	return err
}

// holds reports whether files are stored below target, which is in the directory d.
func (s *clashes) holds(ctx context.Context, d *remoteDirectory, target string) (bool, error) {
	if d.checks.Add(1) > listAfterChecks {
		dir, _ := path.Split(target)
		d.listing.Do(func() { d.subdirectories = s.subdirectories(ctx, dir) })
		if d.subdirectories != nil {
			return d.subdirectories[target+"/"], nil
		}
	}
	below, err := s.c.Holds(ctx, target)
	return below, unlessDenied(err)
}

// unlessDenied drops permission_denied: a token may be allowed to write where it cannot look for clashes.
func unlessDenied(err error) error {
	if model.CodeOf(err) == model.CodePermissionDenied {
		return nil
	}
	return err
}

// subdirectories returns nil if the listing fails or is too long.
func (s *clashes) subdirectories(ctx context.Context, dir string) map[string]bool {
	found := map[string]bool{}
	entries := 0
	for e, err := range s.c.List(ctx, dir, "/") {
		entries++
		if err != nil || entries > maxListedEntries {
			return nil
		}
		if e.Prefix != "" {
			found[e.Prefix] = true
		}
	}
	return found
}

// directory returns the cached result of checkDirectory. A clash, which is invalid_argument, stays in the cache. After
// any other error, the next file checks the directory again.
func (s *clashes) directory(ctx context.Context, dir string) *remoteDirectory {
	dir = strings.TrimSuffix(dir, "/")
	s.mu.Lock()
	d := s.known[dir]
	if d == nil {
		if len(s.known) >= maxKnownDirectories {
			clear(s.known)
		}
		d = &remoteDirectory{}
		s.known[dir] = d
	}
	parentKnown := dir != "" && s.known[strings.TrimSuffix(path.Dir(dir), "/")] != nil
	s.mu.Unlock()
	d.once.Do(func() {
		empty, err := s.checkDirectory(ctx, dir, parentKnown)
		d.err = unlessDenied(err)
		d.empty = empty || (err != nil && d.err == nil) // asking for each of its files would be denied, too
	})
	if d.err != nil && model.CodeOf(d.err) != model.CodeInvalidArgument {
		s.mu.Lock()
		delete(s.known, dir)
		s.mu.Unlock()
	}
	return d
}

// checkDirectory asks the server about a directory. If it already has files, a new file adds no clash with it or its
// parents, so these are not checked.
func (s *clashes) checkDirectory(ctx context.Context, dir string, parentKnown bool) (empty bool, err error) {
	if dir == "" {
		return false, nil
	}
	// If the parent had no files, neither had this directory, which saves its requests.
	if parentKnown {
		if parent := s.directory(ctx, path.Dir(dir)); parent.err != nil || parent.empty {
			return parent.empty, parent.err
		}
	}
	if used, err := s.c.Holds(ctx, dir); err != nil || used {
		return false, err
	}
	_, isFile, err := s.c.Find(ctx, dir)
	if err == nil && isFile {
		err = model.Errorf(model.CodeInvalidArgument, "", "%s is a file, not a directory", dir)
	}
	if err != nil {
		return false, err
	}
	// The directory is new. A file that has the name of one of its parents is a clash, too.
	return true, s.directory(ctx, path.Dir(dir)).err
}
