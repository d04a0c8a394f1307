package hubimport

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/internal/data/upstream"
)

// A cache has a directory KIND--ORG--NAME for each repository, with:
//
//	refs/REVISION          a commit id
//	snapshots/COMMIT/PATH  a link to a blob, or a plain file
//	blobs/HASH             content, or a link into the directory blobs of the whole cache
//	trees/COMMIT.json      optional: the files of the commit

const (
	maxRefBytes  = 64
	maxTreeBytes = 256 << 20
)

// FromCache returns the snapshots below dir, which is HF_HOME, a cache, a repository in it, or a snapshot. A revision
// other than "" selects among them. Unless verify is set, the names of blobs are not taken as hashes.
func FromCache(dir, revision string, verify bool) (all []Snapshot, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	// The patterns are for a dir that is a snapshot, the directory snapshots, a repository, a cache, and HF_HOME.
	for _, pattern := range []string{".", "*", "snapshots/*", "*--*/snapshots/*", "hub/*--*/snapshots/*"} {
		matches, _ := fs.Glob(os.DirFS(dir), pattern) // the patterns are well-formed
		for _, match := range matches {
			s, root, ok := locate(filepath.Join(dir, match))
			if !ok {
				continue
			}
			// Import returns this error, so that one broken snapshot does not prevent the import of the others.
			s.err = s.read(root, verify)
			if strings.HasPrefix(s.Commit, revision) || slices.Contains(s.refs, revision) {
				all = append(all, s)
			}
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s has no matching snapshot such as models--ORG--NAME/snapshots/COMMIT; "+
			"publish a plain directory with 'tiercel put --release'", dir)
	}
	return all, nil
}

// locate returns the snapshot that a path names, and the directory of its repository.
func locate(path string) (s Snapshot, root string, ok bool) {
	root = filepath.Dir(filepath.Dir(path))
	kind, name, _ := strings.Cut(filepath.Base(root), "--")
	s.Repo = mirroring.Repo{Kind: kind, Name: strings.Replace(name, "--", "/", 1)}
	s.Commit = filepath.Base(path)
	s.origin = "a cache"
	return s, root, s.Repo.Valid() && model.IsReleaseID(s.Commit) && filepath.Base(filepath.Dir(path)) == "snapshots"
}

// read finds the refs and the files of a snapshot.
func (s *Snapshot) read(root string, verify bool) error {
	root, err := filepath.EvalSymlinks(root)
	if err != nil {
		return err
	}
	refs, err := os.ReadDir(filepath.Join(root, "refs"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, ref := range refs {
		if strings.TrimSpace(string(readOptional(root, "refs/"+ref.Name(), maxRefBytes))) == s.Commit {
			s.refs = append(s.refs, ref.Name())
		}
	}
	// A cache often has only some files of a commit. The tree gives their full number, which is only reported.
	var tree struct{ Files map[string]struct{} }
	if json.Unmarshal(readOptional(root, "trees/"+s.Commit+".json", maxTreeBytes), &tree) == nil {
		s.total = len(tree.Files)
	}
	dir := filepath.Join(root, "snapshots", s.Commit)
	s.open = func(_ context.Context, f upstream.File, offset int64) (io.ReadCloser, error) {
		file, _, err := openInside(root, filepath.Join(dir, f.Path))
		if err != nil {
			return nil, err
		}
		return struct {
			io.Reader
			io.Closer
		}{io.NewSectionReader(file, offset, f.Size-offset), file}, nil
	}
	return fs.WalkDir(os.DirFS(dir), ".", func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		if !s.Repo.ValidPath(path) {
			return fmt.Errorf("%q cannot be a file of a release", path)
		}
		file, size, err := openInside(root, filepath.Join(dir, path))
		if err != nil {
			return err
		}
		f := upstream.File{Path: path, Size: size}
		// A blob is named by the hash of its content. A plain file has no hash to check.
		if blob, err := os.Readlink(filepath.Join(dir, path)); err == nil && verify {
			f.Sum = filepath.Base(blob)
		}
		s.files = append(s.files, f)
		return file.Close()
	})
}

// readOptional returns the beginning of a repository's file, or nothing if it is unreadable.
func readOptional(root, name string, limit int64) []byte {
	file, _, err := openInside(root, filepath.Join(root, name))
	if err != nil {
		return nil
	}
	defer file.Close()
	content, _ := io.ReadAll(io.LimitReader(file, limit))
	return content
}

// openInside opens a regular file, unless its links lead out of the repository and the cache's shared blobs. Otherwise
// a link in a cache could make the import publish any file that the user can read.
func openInside(root, path string) (_ *os.File, size int64, _ error) {
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return nil, 0, fmt.Errorf("%s is a broken link; download the file again, or delete the link: %w", path, err)
	}
	for _, dir := range []string{root, filepath.Join(filepath.Dir(root), "blobs")} {
		relative, inside := strings.CutPrefix(target, dir+string(filepath.Separator))
		// OpenInRoot keeps the file within dir even if a link has changed since EvalSymlinks.
		if info, err := os.Lstat(target); inside && err == nil && info.Mode().IsRegular() {
			file, err := os.OpenInRoot(dir, relative)
			return file, info.Size(), err
		}
	}
	return nil, 0, fmt.Errorf("%s leads to %s, which is not a regular file within the cache", path, target)
}
