package transfer

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"sync/atomic"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// bufferedInput is how much of standard input is buffered. An upload up to this size can always be retried.
const bufferedInput = 8 << 20

// smallFile is the size up to which a file is read whole before it is sent, so that its
// true length is known.
const smallFile = 1 << 20

// resumableFile is the size above which a file is sent in parts, so that the next run can resume it.
const resumableFile = 32 << 20

// PutOptions are the knobs of Put.
type PutOptions struct {
	Jobs     int
	Follow   bool // symlinks below a source too, not only sources themselves
	Force    bool // send unchanged files, too
	Tier     model.Tier
	Meta     map[string]string
	Progress Progress
	Stdin    io.Reader // for the source "-"

	// Of PutRelease, as in api.PublishRequest.
	IfCurrent       *string
	Branch, Message string
	Hashing         func(api.HashProgress) // called while the server computes SHA-256s
}

// Put stores sources, files and whole directories, at dst. The error is
// ErrUsage; whatever goes wrong with a file is in the summary.
func Put(ctx context.Context, c *tiercel.Client, sources []string, dst string, o PutOptions) (Summary, error) {
	if err := checkSources(sources, dst); err != nil {
		return Summary{}, err
	}
	run, t := newTally(ctx)
	p := putter{c: c, o: o, tally: t, clashes: newClashes(c)}
	if sources[0] == "-" {
		p.stream(run, stdin, o.Stdin, dst)
		return t.summary(ctx), nil
	}
	if len(sources) == 1 && !isDirectory(sources[0]) {
		p.o.Force = true // a file that is named alone always gets a new version and a receipt
		var err error
		if dst, err = t.into(run, c, dst, ownName(sources[0])); err != nil {
			t.fail(sources[0], err)
			return t.summary(ctx), nil
		}
	}
	if len(sources) > 1 {
		p.targets = make(map[string]string)
	}
	w := &walker{follow: o.Follow, tally: t}
	_ = forEach(run, o.Jobs, p.groups(w.all(sources, dst)), func(items []local) { // groups yields no error
		p.group(run, items)
		for range items {
			o.Progress.Done()
		}
	})
	return t.summary(ctx), nil
}

type putter struct {
	c       *tiercel.Client
	o       PutOptions
	tally   *tally
	clashes *clashes
	targets map[string]string // local name by target; nil with one source, whose targets all differ
	staged  bool              // the files are for a release
}

func isDirectory(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}

// into returns the destination path for a file with the given name. As with cp, the path is below dst if dst is a
// directory.
func (t *tally) into(ctx context.Context, c *tiercel.Client, dst, name string) (string, error) {
	if strings.HasSuffix(dst, "/") || name == "" {
		return dst, nil
	}
	if below, err := c.Holds(ctx, dst); err != nil || !below {
		return dst, unlessDenied(err)
	}
	t.note("%s is a directory, so the file goes to %s/%s", dst, dst, name)
	return dst + "/" + name, nil
}

// file stores one file. It fails if the file changes while it is read, because the stored content could be a mix.
func (p *putter) file(ctx context.Context, item local) {
	if err := model.CheckPath(item.target); err != nil {
		var e *model.Error
		if errors.As(err, &e) {
			err = &model.Error{Code: e.Code, Message: "its name cannot be stored: " + e.Message}
		}
		p.tally.fail(item.name, err)
		return
	}
	if item.stream {
		f, err := openStream(ctx, item.name)
		if err != nil {
			p.tally.fail(item.name, plain(err))
			return
		}
		defer f.Close()
		p.stream(ctx, item.name, f, item.target)
		return
	}
	if err := p.clashes.check(ctx, item.target); err != nil {
		p.tally.fail(item.name, err)
		return
	}
	before, err := os.Stat(item.name)
	if err != nil {
		p.tally.fail(item.name, plain(err))
		return
	}
	receipt, err := p.content(ctx, item, before)
	// A file that grows during the upload also causes errLonger. It gets the message about a change instead.
	if err == nil || errors.Is(err, errLonger) {
		after, gone := os.Stat(item.name)
		// A file of /proc has content although its size is 0. Its modification time does not indicate a change.
		madeUp := gone == nil && before.Size()+after.Size() == 0 && receipt.SizeBytes > 0
		if !madeUp && (gone != nil || changed(before, after)) {
			err = errors.New("it changed while it was read; what is stored may be a mixture: put it again")
		}
	}
	if err != nil {
		p.tally.fail(item.name, err)
		return
	}
	p.stored(receipt)
}

// content stores what can be read of a file. The size that the file system reports is only a hint: files of /proc and
// /sys, and of some network file systems, have more or less. A small file that proves to be large is sent as a stream
// of unknown length. A large one is stored up to its reported size, and fails with errLonger if there is more.
func (p *putter) content(ctx context.Context, item local, info fs.FileInfo) (api.Receipt, error) {
	reported := info.Size()
	o := p.options(item.target, info)
	f, err := os.Open(item.name)
	if err != nil {
		return api.Receipt{}, plain(err)
	}
	defer f.Close()
	if reported <= smallFile {
		head, err := readHead(ctx, f, smallFile+1)
		if err != nil {
			return api.Receipt{}, plain(err)
		}
		if len(head) <= smallFile {
			return p.c.Put(ctx, item.target, tiercel.BytesSource(head), o)
		}
		return p.c.Put(ctx, item.target, newPipe(ctx, io.MultiReader(bytes.NewReader(head), f)).source(), o)
	}
	if reported > resumableFile {
		// NeedsOnePut is true for failures that only an upload in parts has, such as a lack of quota for the parts. The
		// file is then sent again in one request.
		if receipt, err := p.inParts(ctx, item.target, f, o); !tiercel.NeedsOnePut(err) {
			return receipt, err
		}
	}
	src := tiercel.Source{Size: reported, Open: func() (io.ReadCloser, error) {
		f, err := os.Open(item.name)
		if err != nil {
			return nil, plain(err)
		}
		return f, nil
	}}
	receipt, err := p.c.Put(ctx, item.target, src, o)
	// A byte beyond the reported size shows that only the beginning of the file was stored.
	if n, _ := f.ReadAt(make([]byte, 1), reported); err == nil && n > 0 {
		err = errLonger
	}
	return receipt, err
}

// inParts stores a file as a resumable upload. It takes back the progress of one that fails.
func (p *putter) inParts(ctx context.Context, target string, f *os.File, o tiercel.PutOptions) (api.Receipt, error) {
	var moved atomic.Int64
	o.Progress = func(bytes int64) {
		moved.Add(bytes)
		p.o.Progress.Moved(bytes)
	}
	receipt, err := p.c.UploadFile(ctx, target, f, o)
	if err != nil {
		p.o.Progress.Moved(-moved.Load())
	}
	// For a release, publisher.run says what is kept.
	if err != nil && moved.Load() > 0 && !p.staged && (ctx.Err() != nil || tiercel.Unreachable(err)) {
		p.tally.note("the uploaded part of %s is kept; repeat the command to resume", shown(f.Name()))
	}
	return receipt, err
}

var errLonger = errors.New("it is longer than its reported size, to which it was stored; if nothing writes to it, " +
	"store it through a pipe: put - DST <FILE")

func changed(before, after fs.FileInfo) bool {
	return before.Size() != after.Size() || !before.ModTime().Equal(after.ModTime())
}

// stored counts a file, and keeps its receipt in case it is the only one.
func (p *putter) stored(r api.Receipt) {
	p.tally.done(r.SizeBytes)
	p.tally.mu.Lock()
	defer p.tally.mu.Unlock()
	p.tally.sum.Receipt = &r
}

// stdin is the name of standard input in messages.
const stdin = "standard input"

// stream stores all of r. The length is unknown unless it is short.
func (p *putter) stream(ctx context.Context, name string, r io.Reader, dst string) {
	err := p.clashes.check(ctx, dst)
	if err != nil {
		p.tally.fail(name, err)
		return
	}
	r = confirmedEnd{ctx, r}
	head, err := readHead(ctx, r, bufferedInput+1)
	if err != nil {
		p.tally.fail(name, plain(err))
		return
	}
	src := tiercel.BytesSource(head)
	size := int64(len(head))
	if size > bufferedInput {
		src = newPipe(ctx, io.MultiReader(bytes.NewReader(head), r)).source()
		size = 0
	}
	p.o.Progress.Found(1, size)
	receipt, err := p.c.Put(ctx, dst, src, p.options(dst, nil))
	if err != nil {
		p.tally.fail(name, err)
		return
	}
	p.stored(receipt)
	p.o.Progress.Done()
}
