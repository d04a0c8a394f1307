package transfer

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// discardTimeout bounds the removal of a staging directory after a failure. If it fails, the directory expires.
const discardTimeout = 5 * time.Second

// PutRelease stores the local directory source in a staging directory, and publishes it as a release of dst. Files that
// the previous release has are copied on the server. If any file fails, it publishes nothing and discards the rest.
// If only the publish fails, the files stay, and the error has the command that publishes them.
func PutRelease(ctx context.Context, c *tiercel.Client, source, dst, name string, o PutOptions) (Summary, error) {
	if err := checkSources([]string{source}, dst); err != nil {
		return Summary{}, err
	}
	if info, err := os.Stat(source); source == "-" || err == nil && !info.IsDir() {
		return Summary{}, usagef("a release is a directory, and %s is not one", shown(source))
	}
	run, t := newTally(ctx)
	defer t.stop(nil)
	r := &publisher{dir: remoteTarget(source, dst) + "/", name: name, putter: putter{
		c: c, o: o, tally: t, clashes: newClashes(c), staged: true,
	}}
	items, err := r.walk(source)
	if err != nil || t.sum.FailedFiles > 0 {
		return t.summary(ctx), err
	}
	if err := r.chooseBase(run, items); err != nil {
		return Summary{}, err
	}
	if r.staging, err = r.begin(run); err != nil {
		return Summary{}, err
	}
	r.stage(run, items)
	if t.sum.FailedFiles == 0 && (run.Err() == nil || t.sum.Files+t.sum.Unchanged == int64(len(items))) {
		release, err := c.Publish(run, api.PublishRequest{
			Directory: r.dir, Name: name, From: r.staging, ExpectFiles: new(int64(len(items))), IfCurrent: o.IfCurrent,
		})
		if err != nil {
			return Summary{}, r.kept(err, len(items))
		}
		t.sum.Release = &release
		ctx = context.WithoutCancel(ctx) // an interruption comes too late now
	}
	// After a publish this finds nothing, unless the release existed already.
	r.discard(ctx)
	t.sum.Receipt = nil
	return t.summary(ctx), nil
}

// publisher is the state of one PutRelease. The paths dir and staging end in "/".
type publisher struct {
	putter
	dir, name, staging string
	base               *tiercel.Client // reads the release whose files are reused; nil: none
	repeat             bool            // base has the name of the new release
	unreadable         bool            // the token may not read dir
}

// begin returns a staging directory, unless the server already knows that the publish would fail.
func (r *publisher) begin(ctx context.Context) (string, error) {
	staging, err := r.c.Stage(ctx, api.StagingRequest{Directory: r.dir, Name: r.name, IfCurrent: r.o.IfCurrent})
	if model.ReasonOf(err) == "name_exists" && (r.repeat || r.unreadable) { // the publish compares the content
		return r.c.Stage(ctx, api.StagingRequest{Directory: r.dir})
	}
	return staging, err
}

// kept adds to the error of a publish how to repeat it without another upload.
func (r *publisher) kept(err error, files int) error {
	if model.CodeOf(err) == model.CodeNotFound { // the staging directory is gone
		return err
	}
	advice := fmt.Sprintf("; the uploaded files are kept until they expire, so publish them, under another name if "+
		"necessary, with: tiercel release publish %s %s --from %s --expect-files %d",
		shellWord(r.dir), shellWord(r.name), shellWord(r.staging), files)
	if e, coded := errors.AsType[*model.Error](err); coded {
		e.Message += advice
		return e.With("staging", r.staging)
	}
	return fmt.Errorf("%w%s", err, advice)
}

// shellWord quotes an argument of a suggested command.
func shellWord(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// walk returns all files below source. Their targets are relative, with a leading slash.
func (r *publisher) walk(source string) (items []local, err error) {
	w := &walker{follow: r.o.Follow, strict: true, tally: r.tally}
	w.source(source, "", func(item local, _ error) bool {
		top, _, below := strings.Cut(strings.TrimPrefix(item.target, "/"), "/")
		if !below || top != releasePart && top != pythonState {
			items = append(items, item)
			r.check(item)
		}
		return len(items) <= model.MaxReleaseFiles
	})
	switch op := "put " + shown(source); {
	case len(items) > model.MaxReleaseFiles:
		return nil, model.Errorf(model.CodeTooLarge, op,
			"a release has at most %d files; pack small files into archives, or publish the subdirectories separately",
			model.MaxReleaseFiles)
	case r.tally.sum.SkippedSymlinks > 0:
		return nil, model.Errorf(model.CodeInvalidArgument, op,
			"it contains symlinks, which the release would lack; --follow stores what they point to")
	case len(items) == 0 && r.tally.sum.FailedFiles == 0:
		return nil, model.Errorf(model.CodeInvalidArgument, op, "it has no files, and a release cannot be empty")
	}
	return items, nil
}

// check fails a file that could not be opened or stored, before the others are uploaded in vain.
func (r *publisher) check(item local) {
	f, err := os.Open(item.name)
	if err == nil {
		_ = f.Close()
		err = model.CheckPath(r.dir + item.target[1:])
	}
	if err != nil {
		r.tally.fail(item.name, plain(err))
	}
}

// chooseBase picks the release whose files are reused: the one with the same name if the command is repeated, or else
// the current one. It rejects a name that is evidently taken before any content is sent.
func (r *publisher) chooseBase(ctx context.Context, items []local) error {
	list, err := r.c.Releases(ctx, r.dir)
	if err != nil {
		return r.unlessUnreadable(err)
	}
	if len(list.Releases) == 0 {
		return r.checkFirstRelease(ctx, items)
	}
	size := int64(0)
	for _, item := range items {
		size += item.size
	}
	i := slices.IndexFunc(list.Releases, func(e api.Release) bool { return e.Name == r.name })
	if r.repeat = i >= 0; !r.repeat {
		i = slices.IndexFunc(list.Releases, func(e api.Release) bool { return e.Current })
	} else if same := list.Releases[i]; same.Files != int64(len(items)) || same.SizeBytes != size {
		return r.nameTaken()
	}
	if r.repeat || i >= 0 && !r.o.Force {
		r.base, r.tally.sum.ReusedFrom = r.c.InRelease(list.Releases[i].ID), list.Releases[i].Name
	}
	return nil
}

// unlessUnreadable replaces permission_denied with a note, because publishing needs no right to read.
func (r *publisher) unlessUnreadable(err error) error {
	if unlessDenied(err) != nil {
		return err
	}
	r.unreadable = true
	r.tally.note("this token cannot read %s, so all files are sent, and replace its whole content", shown(r.dir))
	return nil
}

// checkFirstRelease returns an error if the directory has a file that items lack. No release could restore that file,
// and the target may be a mistake, such as /models/ for /models/llm.
func (r *publisher) checkFirstRelease(ctx context.Context, items []local) error {
	paths := map[string]bool{}
	for _, item := range items {
		paths[r.dir+item.target[1:]] = true
	}
	for e, err := range r.c.List(ctx, r.dir, "") {
		if err != nil {
			return r.unlessUnreadable(err)
		}
		if !paths[e.File.Path] {
			return model.Errorf(model.CodeConflict, "publish "+r.dir,
				"the release would replace the whole directory and delete other files, such as %s; check the target, "+
					"or first keep its files with 'tiercel release publish %s NAME'", shown(e.File.Path), shown(r.dir))
		}
	}
	return nil
}

func (r *publisher) nameTaken() error {
	return model.Errorf(model.CodeConflict, "publish "+r.dir,
		"the release %s exists with other content; choose another name", r.name)
}

// stage fills the staging directory. It stops at the first failure, since nothing can be published then.
func (r *publisher) stage(ctx context.Context, items []local) {
	r.o.Force = true // the staging directory is new
	for i := range items {
		items[i].target = r.staging + items[i].target[1:]
	}
	_ = forEach(ctx, r.o.Jobs, r.groups(each(items)), func(group []local) { // groups yields no error
		if !r.tally.failed() {
			r.group(ctx, r.reuse(ctx, group))
		}
		for range group {
			r.o.Progress.Done()
		}
	})
}

// reuse copies the files that the base release has, and returns the others. After any error a file is sent instead.
func (r *publisher) reuse(ctx context.Context, items []local) (rest []local) {
	paths := make([]string, len(items))
	for i, item := range items {
		paths[i] = r.published(item)
	}
	var stored map[string]api.FileDetails
	if r.base != nil {
		stored, _ = statByPath(ctx, r.base, paths)
	}
	var mu sync.Mutex
	_ = forEach(ctx, r.o.Jobs, each(items), func(item local) {
		old := stored[r.published(item)]
		if r.reusable(ctx, item, old) && r.base.Copy(ctx, old.Path, item.target, item.size, true) == nil {
			r.tally.reused(item.size)
			r.o.Progress.Moved(item.size)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		rest = append(rest, item)
	})
	return rest
}

// published returns the path that a staged file has in the release.
func (r *publisher) published(item local) string { return r.dir + item.target[len(r.staging):] }

// reusable reports whether old has the content, mode, metadata and tier of a local file.
func (r *publisher) reusable(ctx context.Context, item local, old api.FileDetails) bool {
	if old.Path == "" {
		return false
	}
	f, err := os.Open(item.name)
	if err != nil {
		return false
	}
	defer f.Close()
	local, err := readContent(ctx, f)
	if err != nil {
		return false
	}
	differs := !local.resembles(old) || old.SHA256 != "" && old.SHA256 != local.sha256
	if r.repeat && differs { // the server would reject it after the upload
		r.tally.fail(item.name, r.nameTaken())
		r.tally.stop(nil)
	}
	if differs || old.InDoubt || r.o.Tier != model.TierUnset && old.Tier != int(r.o.Tier) {
		return false
	}
	has, wanted := maps.Clone(old.Meta), maps.Clone(r.options(item.target, local.info).Meta)
	for _, meta := range []map[string]string{has, wanted} {
		delete(meta, tiercel.MetaModified)
		if old.Meta[metaMode] == "" {
			delete(meta, metaMode)
		}
	}
	switch {
	case !maps.Equal(has, wanted):
		return false
	case old.SHA256 != "":
		return old.SHA256 == local.sha256
	case tiercel.HasContent(ctx, old, f):
		return true
	}
	// Another program has stored the file without a hash. Reading it keeps its bytes shared between the releases.
	sum := sha256.New()
	_, err = r.base.Get(ctx, old.Path, &streamSink{w: sum}, tiercel.Resume{}, nil)
	return err == nil && hex.EncodeToString(sum.Sum(nil)) == local.sha256
}

// discard removes the staging directory and the unfinished uploads into it, even if ctx is cancelled.
func (r *publisher) discard(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()
	if err := r.c.Discard(ctx, r.staging); err != nil && model.CodeOf(err) != model.CodeNotFound {
		r.tally.note("the staging directory %s could not be removed; it will expire", r.staging)
		return
	}
	if r.tally.sum.Release != nil {
		return
	}
	for u, err := range r.c.Uploads(ctx) {
		if err == nil && strings.HasPrefix(u.Path, r.staging) {
			_ = r.c.AbortUpload(ctx, u.UploadID) // it only frees the space before the upload expires
		}
	}
}

// statByPath describes those of paths that exist.
func statByPath(ctx context.Context, c *tiercel.Client, paths []string) (map[string]api.FileDetails, error) {
	stored := map[string]api.FileDetails{}
	for chunk := range slices.Chunk(paths, model.MaxListLimit) {
		files, err := c.StatMany(ctx, chunk)
		if err != nil {
			return nil, err
		}
		for _, f := range files {
			stored[f.Path] = f
		}
	}
	return stored, nil
}
