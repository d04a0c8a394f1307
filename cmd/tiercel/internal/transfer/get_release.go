package transfer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/platform"
)

// releasePart is the directory in the target in which the files of a release are collected until all have arrived.
const releasePart = temporaryPrefix + "release" + partSuffix

// pythonState is the directory in which download_release of the Python client keeps its state.
const pythonState = ".tiercel"

// TrustAdvice ends the message of an id that cannot be verified.
const TrustAdvice = "add --trust-server to fetch the files as the server states them"

// openRelease makes g read the release that the server has resolved. It verifies the id if the user gave one, or if all
// files are listed anyway. No response can turn that off for a full id.
func (g *getter) openRelease(ctx context.Context, source string, r api.Release) (err error) {
	ref := g.o.Release
	op := "get " + source
	dir := model.AsDirectory(source)
	g.c = g.c.InRelease(r.ID)
	g.tally.sum.Release = &r
	byID := model.IsReleaseID(ref) || model.IsShortID(ref)
	switch {
	case g.o.TrustServer:
		return nil
	// The source must lie within the directory of the release. Otherwise a valid release of another directory would
	// pass the verification.
	case !strings.HasPrefix(dir, r.Directory):
		return model.Errorf(model.CodeCorrupt, op, "the server returned a release of %s", shown(r.Directory))
	// The user gave a name, or the server has returned the id that was asked for.
	case !byID || strings.HasPrefix(r.ID, ref):
	// What looks like a short id is a name, tag or branch of this release.
	case !model.IsReleaseID(ref) && slices.Contains(slices.Concat(r.Tags, r.Branches, []string{r.Name}), ref):
		g.tally.note("the server takes %s for a name, not for an id; only a full id rules that out", ref)
		byID = false
	default:
		return model.Errorf(model.CodePreconditionFailed, op, "%s cannot be verified, because the server returned a "+
			"release with another id; for an upstream commit, pin the id from 'tiercel release ls -o json', or %s",
			ref, TrustAdvice)
	}
	// Verification lists the whole release. For a part of it, that is done only if the user has given an id.
	if !byID && dir != r.Directory {
		return nil
	}
	g.c, g.verified, err = g.c.Verified(ctx, r)
	if byID && model.CodeOf(err) == model.CodePermissionDenied {
		return model.Errorf(model.CodePermissionDenied, op,
			"%s cannot be verified without the right to read all of %s; use such a token, or %s",
			ref, shown(r.Directory), TrustAdvice)
	}
	return err
}

// spool writes a file to w after it has been verified, because a pipe cannot take bytes back.
func (g *getter) spool(ctx context.Context, path string, w io.Writer) error {
	f, err := os.CreateTemp("", "tiercel-")
	if err != nil {
		return fmt.Errorf("cannot create a temporary file for the verification; set TMPDIR: %w", err)
	}
	if os.Remove(f.Name()) != nil { // Windows cannot remove an open file
		defer os.Remove(f.Name())
	}
	defer f.Close()
	info, err := g.c.Get(ctx, path, &streamSink{w: f}, tiercel.Resume{}, g.o.Progress.Moved)
	if err == nil {
		_, err = io.Copy(w, io.NewSectionReader(f, 0, info.SizeBytes))
	}
	return err
}

// releasedBelow returns the files of the release below a prefix. There is at least one.
func (g *getter) releasedBelow(ctx context.Context, prefix string) (files tiercel.Manifest, err error) {
	if g.verified == nil {
		files, err = g.c.Manifest(ctx, prefix)
	}
	for _, file := range g.verified {
		if strings.HasPrefix(file.Path, prefix) {
			files = append(files, file)
		}
	}
	if err == nil && len(files) == 0 {
		err = model.Errorf(model.CodeNotFound, "get "+prefix, "the release has no files there")
	}
	return files, err
}

// release makes root equal to the files of a release below prefix. It changes nothing in root, except for releasePart,
// until it has all files.
func (g *getter) release(ctx context.Context, root *os.Root, prefix string) error {
	files, err := g.releasedBelow(ctx, prefix)
	if err != nil {
		return err
	}
	names := map[string]bool{}
	spellings := Spellings{}
	for _, file := range files {
		name, err := localName(prefix, file.Path)
		if err == nil {
			err = spellings.Claim(root, name)
		}
		if err != nil {
			return err
		}
		names[name] = true
		g.o.Progress.Found(1, file.SizeBytes)
	}
	unlock, err := lockDirectory(ctx, root)
	if err != nil {
		return err
	}
	defer unlock()
	present, extra, err := g.localFiles(root, names)
	if err != nil {
		return err
	}
	// Each release has its own subdirectory, so that leftovers of another one are never installed.
	staging := filepath.Join(releasePart, fmt.Sprintf("%.8x", sha256.Sum256([]byte(g.tally.sum.Release.ID+prefix))))
	_ = forEach(ctx, g.o.Jobs, each(files), func(file api.FileDetails) {
		defer g.o.Progress.Done()
		name, _ := localName(prefix, file.Path) // checked above
		staged := filepath.Join(staging, name)
		if !holds(ctx, root, staged, file) {
			// install would put any leftover in place, even over an intact file.
			if err := root.RemoveAll(staged); err != nil {
				g.tally.fail(file.Path, err)
				return
			}
			// On a file system that ignores case, the name may lead to an extra file, which install deletes.
			if !present[name] || !holds(ctx, root, name, file) {
				g.file(ctx, root, api.File{Path: file.Path, SizeBytes: file.SizeBytes, ETag: file.ETag}, staged)
				return
			}
		}
		g.tally.unchanged()
		g.o.Progress.Moved(file.SizeBytes)
	})
	if g.tally.failed() || ctx.Err() != nil {
		g.tally.note("the files in %s are unchanged; repeat the command to continue with those in %s",
			shown(root.Name()), shown(filepath.Join(root.Name(), releasePart)))
		return nil
	}
	if err := g.install(root, staging, slices.Sorted(maps.Keys(names)), extra); err != nil {
		return fmt.Errorf("%s is only partly updated; fix this and repeat the command: %w", shown(root.Name()), err)
	}
	return nil
}

// lockDirectory waits until no other process fetches a release to root. Some file systems have no such locks.
func lockDirectory(ctx context.Context, root *os.Root) (unlock func(), err error) {
	dir, err := root.Open(".")
	if err != nil {
		return nil, fmt.Errorf("cannot open the directory %s: %w", shown(root.Name()), plain(err))
	}
	locked := make(chan struct{})
	go func() {
		_ = platform.Lock(dir) // without locks, the caller continues unprotected
		close(locked)
	}()
	unlock = func() { _ = dir.Close() }
	select {
	case <-locked:
		return unlock, nil
	case <-ctx.Done():
		unlock()
		return nil, fmt.Errorf("interrupted while another process was writing to %s", shown(root.Name()))
	}
}

// localFiles returns the files in root that have exactly one of the names, and the extra ones. Without
// GetOptions.Delete, an extra file is an error.
func (g *getter) localFiles(root *os.Root, names map[string]bool) (present map[string]bool, extra []string, err error) {
	present = map[string]bool{}
	err = fs.WalkDir(root.FS(), ".", func(name string, e fs.DirEntry, err error) error {
		switch name = filepath.FromSlash(name); {
		case err != nil:
			return fmt.Errorf("cannot read %s: %w", shown(filepath.Join(root.Name(), name)), plain(err))
		case (name == releasePart || name == pythonState) && e.IsDir():
			return fs.SkipDir
		case e.IsDir():
			return nil
		case names[name]:
			present[name] = true
			return nil
		case !g.o.Delete:
			return model.Errorf(model.CodeConflict, "",
				"%s is not in the release %s, so the result would be a mix; use an empty directory, "+
					"or add --delete to remove all such files, hidden ones too, from %s",
				shown(filepath.Join(root.Name(), name)), cmp.Or(g.tally.sum.Release.Label, g.tally.sum.Release.Name),
				shown(root.Name()))
		}
		extra = append(extra, name)
		return nil
	})
	return present, extra, err
}

// holds reports whether the local file name has the content of a stored file.
func holds(ctx context.Context, root *os.Root, name string, stored api.FileDetails) bool {
	if info, err := root.Lstat(name); err != nil || !info.Mode().IsRegular() || info.Size() != stored.SizeBytes {
		return false
	}
	f, err := root.Open(name)
	if err != nil {
		return false
	}
	defer f.Close()
	return tiercel.HasContent(ctx, stored, f)
}

// install deletes the extra files, and renames the staged files into place.
func (g *getter) install(root *os.Root, staging string, names, extra []string) error {
	changed := map[string]bool{} // directories
	for _, name := range extra {
		if err := root.Remove(name); err != nil {
			return err
		}
		g.tally.sum.Deleted++
		dir := filepath.Dir(name)
		for dir != "." && root.Remove(dir) == nil { // it fails unless the directory is empty
			delete(changed, dir)
			dir = filepath.Dir(dir)
		}
		changed[dir] = true
	}
	for _, name := range names {
		staged := filepath.Join(staging, name)
		if _, err := root.Lstat(staged); os.IsNotExist(err) {
			continue // the file was in place already
		}
		if err := root.MkdirAll(filepath.Dir(name), 0o777); err != nil {
			return err
		}
		if err := root.Rename(staged, name); err != nil {
			return err
		}
		changed[filepath.Dir(name)] = true
	}
	for dir := range changed {
		if !g.o.Fsync {
			break
		}
		if err := syncDir(root, dir); err != nil {
			return err
		}
	}
	return root.RemoveAll(releasePart)
}
