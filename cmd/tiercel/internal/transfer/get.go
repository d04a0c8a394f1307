package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// GetOptions configures Get.
type GetOptions struct {
	Past        Past
	Release     string // a name, an id or api.LatestRelease; empty: the plain files
	Delete      bool   // with Release: delete local files that are not in it
	TrustServer bool   // do not verify a release against its id
	Jobs        int
	Fsync       bool // make files and their directories durable
	Progress    Progress
	Stdout      io.Writer // for the target "-"
}

// Get fetches the file at source, or all files below it, to the local dst. It returns an error for wrong usage
// (ErrUsage), if source cannot be found, or if dst cannot be created. Other failures are in the summary.
func Get(ctx context.Context, c *tiercel.Client, source, dst string, o GetOptions) (Summary, error) {
	if err := checkRemote(source, model.CheckStoredPath); err != nil {
		return Summary{}, err
	}
	if dst == "" {
		return Summary{}, usagef("the target name is empty")
	}
	run, t := newTally(ctx)
	defer t.stop(nil)
	g := getter{c: c, o: o, tally: t}
	if o.Release != "" {
		release, end, err := c.HoldRelease(ctx, source, o.Release)
		if err != nil {
			return Summary{}, err
		}
		defer end()
		if err := g.openRelease(run, source, release); err != nil {
			return Summary{}, err
		}
	}
	var err error
	switch {
	// The source is the directory of the release, so it is not looked up as a file.
	case o.Release != "" && source+"/" == t.sum.Release.Directory:
		err = g.tree(run, source, dst)
	case o.Past != Past{}:
		err = g.past(run, source, dst)
	case strings.HasSuffix(source, "/"):
		err = g.tree(run, source, dst)
	default:
		err = g.named(run, source, dst)
	}
	if err != nil {
		return Summary{}, err
	}
	return t.summary(ctx), nil
}

type getter struct {
	c        *tiercel.Client
	o        GetOptions
	tally    *tally
	verified tiercel.Manifest // all files of the release, if they were checked against its id
}

// named fetches the file or directory at a name without a final slash. If the name is both, it fails, because fetching
// the file would silently leave out the directory. Only a file can go to standard output, so "-" is not ambiguous.
func (g *getter) named(ctx context.Context, source, dst string) error {
	info, err := g.c.Head(ctx, source)
	if model.CodeOf(err) == model.CodeNotFound {
		return g.tree(ctx, source, dst)
	}
	if err != nil {
		return err
	}
	if dst != "-" {
		// Holds reports whether there are files below the name.
		both, err := g.c.Holds(ctx, source)
		if err != nil {
			return err
		}
		if both {
			return model.Errorf(model.CodeConflict, "get "+source,
				"there is a file of this name, and files below it; 'tiercel get %s/ DST' fetches those below, "+
					"'tiercel get %[1]s - >FILE' the file", source)
		}
	}
	return g.single(ctx, api.File{Path: source, SizeBytes: info.SizeBytes, ETag: info.ETag}, dst)
}

// single fetches one file.
func (g *getter) single(ctx context.Context, file api.File, dst string) error {
	g.o.Progress.Found(1, file.SizeBytes)
	defer g.o.Progress.Done()
	if dst == "-" {
		g.stream(ctx, file, g.o.Stdout)
		return nil
	}
	info, err := os.Stat(dst)
	// A pipe or a device, such as /dev/null, is written directly. The rename of a part would replace it.
	if err == nil && !info.IsDir() && !info.Mode().IsRegular() {
		sink, err := openSink(ctx, dst, info)
		if err != nil {
			return fmt.Errorf("cannot write to %s: %w", shown(dst), plain(err))
		}
		// The deadline ends a write that is blocked on a full pipe when the command is interrupted.
		defer context.AfterFunc(ctx, func() { _ = sink.SetWriteDeadline(time.Now()) })()
		g.stream(ctx, file, sink)
		if err := sink.Close(); err != nil {
			return fmt.Errorf("cannot write to %s: %w", shown(dst), plain(err))
		}
		return nil
	}
	// Like cp, follow a symbolic link that the user named.
	if link, failed := os.Lstat(dst); failed == nil && link.Mode()&fs.ModeSymlink != 0 &&
		(err != nil || !info.IsDir()) {
		to, err := filepath.EvalSymlinks(dst)
		if err != nil {
			return fmt.Errorf("cannot write %s: it is a link, and its target does not exist", shown(dst))
		}
		dst = to
	}
	dir, name := localTarget(file.Path, dst, err == nil && info.IsDir())
	if err := checkNotTemporary(name); err != nil {
		return err
	}
	root, err := openRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	g.file(ctx, root, file, name)
	return nil
}

// stream writes a file to w as it comes. A file of a release that was named by its id is verified first.
func (g *getter) stream(ctx context.Context, file api.File, w io.Writer) {
	if g.verified != nil {
		g.tally.count(file.Path, file.SizeBytes, g.spool(ctx, file.Path, w))
		return
	}
	info, err := g.c.GetVersion(ctx, file.Path, g.version(file), &streamSink{w: w}, tiercel.Resume{},
		g.o.Progress.Moved)
	g.tally.count(file.Path, info.SizeBytes, err)
}

// tree fetches all files below source.
func (g *getter) tree(ctx context.Context, source, dst string) error {
	prefix := strings.TrimSuffix(source, "/") + "/"
	next, stop := iter.Pull2(g.list(ctx, prefix))
	defer stop()
	// The first entry is read in advance, so that a source that does not exist creates no local directory.
	first, err, exists := next()
	switch {
	case !exists && g.o.Past.At != "":
		return nothingThen("get", source)
	case !exists:
		if name, cut := strings.CutSuffix(source, "/"); cut && name != "" {
			// This lookup only improves the message, so its error is ignored.
			if _, isFile, err := g.c.Find(ctx, name); err == nil && isFile {
				return model.Errorf(model.CodeNotFound, "get "+source,
					"it is a file, not a directory; leave out the final /")
			}
		}
		return model.Errorf(model.CodeNotFound, "get "+source, "there is no file of this name, and none below it")
	case err != nil:
		return err
	case dst == "-":
		return usagef("only a single file can go to standard output (-), and %s is a directory", source)
	}
	root, err := openRoot(localDirectory(source, dst))
	if err != nil {
		return err
	}
	defer root.Close()
	// The listing above has only shown that the source exists. release gets the files with their checksums.
	if g.o.Release != "" {
		return g.release(ctx, root, prefix)
	}
	type download struct {
		file api.File
		name string
		err  error
	}
	var spellings Spellings
	downloads := func(yield func(download, error) bool) {
		for e, err, ok := first, error(nil), true; ok; e, err, ok = next() {
			g.o.Progress.Found(1, e.File.SizeBytes)
			d := download{file: e.File}
			if d.name, d.err = localName(prefix, e.File.Path); d.err == nil {
				// This fails if the local file system takes the name for an earlier one, such as "A" for "a".
				d.err = spellings.Claim(root, d.name)
			}
			if !yield(d, err) {
				return
			}
		}
	}
	err = forEach(ctx, g.o.Jobs, downloads, func(d download) {
		defer g.o.Progress.Done()
		if d.err != nil {
			g.tally.fail(d.file.Path, d.err)
			return
		}
		g.file(ctx, root, d.file, d.name)
	})
	if err != nil {
		g.tally.fail(prefix, fmt.Errorf("the listing broke off: %w", err))
	}
	return nil
}

// openRoot creates and opens the target directory. All writes are confined to it.
func openRoot(dir string) (*os.Root, error) {
	if info, err := os.Stat(filepath.Clean(dir)); err == nil && !info.IsDir() {
		return nil, fmt.Errorf("%s is a file, not a directory", shown(dir))
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return nil, fmt.Errorf("cannot make the directory %s: %w", shown(dir), plain(err))
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, fmt.Errorf("cannot open the directory %s: %w", shown(dir), plain(err))
	}
	return root, nil
}

// streamSink is standard output, a pipe or a device. It cannot restart after the first write.
type streamSink struct {
	w       io.Writer
	written bool
}

// Write implements tiercel.Sink.
func (s *streamSink) Write(p []byte) (int, error) {
	s.written = s.written || len(p) > 0
	return s.w.Write(p)
}

// Restart implements tiercel.Sink.
func (s *streamSink) Restart() error {
	if s.written {
		return errors.New("a part of the old version has been written already")
	}
	return nil
}
