package transfer

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// PutRelease stores the local directory source in a staging area, and publishes exactly that as a release of dst.
// Files that the previous release has are copied on the server. After an interruption the area stays, and the same call
// resumes with it. If a file is rejected, the area is discarded. If only the publish fails, the files stay, and the
// error has the command that publishes them.
func PutRelease(ctx context.Context, c *tiercel.Client, source, dst, name string, o PutOptions) (Summary, error) {
	if err := checkSources([]string{source}, dst); err != nil {
		return Summary{}, err
	}
	if info, err := os.Stat(source); source == "-" || (err == nil && !info.IsDir()) {
		return Summary{}, usagef("a release is a directory, and %s is not one", shown(source))
	}
	// Concurrent puts of one name by one owner share the area. If that goes wrong, each repeats in a separate area.
	for key := "put " + name; ; key = "" {
		r := &publisher{dir: remoteTarget(source, dst) + "/", name: name, key: key, putter: putter{
			c: c, o: o, clashes: newClashes(c), staged: true,
		}}
		// There are at most two attempts. The second has no key, so no other process can find its staging area.
		if sum, err := r.run(ctx, source); !r.disturbed || key == "" || ctx.Err() != nil {
			return sum, err
		}
	}
}

// publisher is the state of one attempt of PutRelease. The paths dir and staging end in "/".
type publisher struct {
	putter
	dir, name, staging string
	key                string          // finds the staging area again; empty: the attempt cannot be resumed
	base               *tiercel.Client // reads the release whose files are reused; nil: none
	repeat             bool            // base has the name of the new release
	unreadable         bool            // the token may not read dir
	resumed            bool            // the staging area has files of an earlier run
	disturbed          bool            // the area has ended, or does not have the local files

	mu       sync.Mutex
	manifest tiercel.Manifest // the local files that were read so far, under their staged paths
}

func (r *publisher) run(ctx context.Context, source string) (Summary, error) {
	run, t := newTally(ctx)
	defer t.stop(nil)
	r.tally = t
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
	t.sum.Receipt = nil
	switch {
	// An interruption skips files without counting them as failed, so each file must be accounted for.
	case t.sum.FailedFiles == 0 && t.sum.Files+t.sum.Unchanged+t.sum.Resumed == int64(len(items)):
		if err := r.publish(run); err != nil {
			return Summary{}, err
		}
		ctx = context.WithoutCancel(ctx) // an interruption comes too late now
	// The user has interrupted, or the server is unreachable (t.stopped). Only an area with a key can be found again,
	// so only that is worth keeping.
	case r.key != "" && (ctx.Err() != nil || t.stopped != nil):
		t.note("the uploaded files are kept; repeat the command to resume, or free them with: "+
			"tiercel storage uploads abort %s", shellWord(r.staging))
		return t.summary(ctx), nil
	default:
		// A write conflicts with an area that is sealed or has ended, and with the files and parts of another run.
		r.disturbed = run.Err() == nil && slices.ContainsFunc(t.sum.Failed, func(f Failure) bool {
			return f.Code == model.CodeConflict
		})
	}
	r.discard(ctx) // after a publish this finds nothing, unless the release existed already
	return t.summary(ctx), nil
}

// begin returns a staging area, unless the server already knows that the publish would fail. An existing name is
// accepted if this may be a repeat of a successful command, which a token that cannot read the directory has to assume.
func (r *publisher) begin(ctx context.Context) (string, error) {
	staging, err := r.c.Stage(ctx, api.StagingRequest{
		Directory: r.dir, Name: r.name, IfCurrent: r.o.IfCurrent, Branch: r.o.Branch, Key: r.key,
	})
	if model.ReasonOf(err) == "name_exists" && (r.repeat || r.unreadable) { // the publish compares the content
		// Without the name, the server does not check it in advance.
		return r.c.Stage(ctx, api.StagingRequest{Directory: r.dir, Key: r.key})
	}
	return staging, err
}

// publish creates the release, provided that the staged files are those of the manifest.
func (r *publisher) publish(ctx context.Context) error {
	slices.SortFunc(r.manifest, func(a, b api.FileDetails) int { return strings.Compare(a.Path, b.Path) })
	digest := r.manifest.Digest(r.staging)
	release, err := r.c.PublishReporting(ctx, api.PublishRequest{
		Directory: r.dir, Name: r.name, From: r.staging, ExpectFiles: new(int64(len(r.manifest))),
		ExpectDigest: digest, IfCurrent: r.o.IfCurrent, Branch: r.o.Branch, Message: r.o.Message,
	}, r.o.Hashing)
	switch reason := model.ReasonOf(err); {
	case err == nil:
		r.tally.sum.Release = &release
	// The area has ended, or its files are not the local ones: a concurrent put that shares it may have changed or
	// published it. PutRelease then tries a separate area.
	case slices.Contains([]string{
		model.ReasonExpectDigest, model.ReasonExpectFiles, model.ReasonNoStaging, model.ReasonEmptyDirectory,
	}, reason):
		r.disturbed = true
		r.discard(ctx)
	default:
		return r.kept(err, digest)
	}
	return err
}

// kept adds to the error of a publish how to repeat it without another upload.
func (r *publisher) kept(err error, digest string) error {
	advice := fmt.Sprintf("; the uploaded files are kept until they expire, so publish them, under another name if "+
		"necessary, with: tiercel release publish %s %s --from %s --expect-digest %s",
		shellWord(r.dir), shellWord(r.name), shellWord(r.staging), digest)
	if r.o.Branch != "" {
		advice += " --branch " + shellWord(r.o.Branch)
	}
	if r.o.Message != "" {
		advice += " -m " + shellWord(r.o.Message)
	}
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
		// A directory that the Python client has downloaded contains its state, which is not part of the release.
		top, _, below := strings.Cut(strings.TrimPrefix(item.target, "/"), "/")
		if !below || top != pythonState {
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
// the head of the branch or the current one. It rejects a name that is evidently taken before any content is sent.
func (r *publisher) chooseBase(ctx context.Context, items []local) error {
	list, err := r.c.Releases(ctx, r.dir)
	if err != nil {
		return r.unlessUnreadable(err)
	}
	// A release on a branch does not replace the files of the directory, so it needs no such check.
	if len(list.Releases) == 0 && r.o.Branch == "" {
		return r.checkFirstRelease(ctx, items)
	}
	size := int64(0)
	for _, item := range items {
		size += item.size
	}
	i := slices.IndexFunc(list.Releases, func(e api.Release) bool { return e.Name == r.name })
	if r.repeat = i >= 0; !r.repeat {
		i = slices.IndexFunc(list.Releases, func(e api.Release) bool { return slices.Contains(e.Branches, r.o.Branch) })
		if i < 0 {
			i = slices.IndexFunc(list.Releases, func(e api.Release) bool { return e.Current })
		}
	} else if same := list.Releases[i]; same.Files != int64(len(items)) || same.SizeBytes != size {
		return r.nameTaken()
	}
	// A repeat needs its base even with Force, to detect other content under the same name.
	if r.repeat || (i >= 0 && !r.o.Force) {
		r.base = r.c.InRelease(list.Releases[i].ID)
		r.tally.sum.ReusedFrom = list.Releases[i].Name
	}
	return nil
}

// unlessUnreadable replaces permission_denied with a note, because publishing needs no right to read.
func (r *publisher) unlessUnreadable(err error) error {
	if unlessDenied(err) != nil {
		return err
	}
	r.unreadable = true
	r.tally.note("this token cannot read %s, so the release reuses no file, and replaces all", shown(r.dir))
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
