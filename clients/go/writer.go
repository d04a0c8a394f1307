package tiercel

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

const (
	// batchBytes ends a batch. Larger ones are not faster.
	batchBytes = 2 << 20
	// linger is how long the files of a slow producer wait for others.
	linger = 200 * time.Millisecond
	// maxBatchFiles keeps the answer to a batch below maxAnswerBytes.
	maxBatchFiles = 10_000
	// maxFailed bounds the files that a writer remembers as not stored; then it gives up.
	maxFailed = 10_000
)

// WriterOptions are the optional parts of a Writer.
type WriterOptions struct {
	Prefix      string     // of all paths, such as /vectors/; empty: /
	Tier        model.Tier // TierUnset: the paths decide
	Connections int        // requests at a time; zero: 3
	MaxInFlight int64      // bytes that are not acknowledged yet, at most; zero: 64 MiB
	BatchFiles  int        // in one request, at most 10,000; zero: 1,024
}

// Writer stores many small files quickly: it collects them into batches, and sends these
// over a few connections. It is safe for concurrent use.
//
// A file is stored once a Flush or Close that came after its Add has returned nil. Two
// versions of a path are stored in the order of their Add.
//
// A batch whose connection broke is sent again, and the first one may still be carried out
// up to a minute later. A path that is written a second time within that minute can then
// have its older content. Where that matters, use Client.Put.
type Writer struct {
	c     *Client
	ctx   context.Context
	o     WriterOptions
	slots chan struct{} // one for each in-flight request

	mu       sync.Mutex
	changed  *sync.Cond
	batch    *batch              // not sent yet
	pending  map[string]struct{} // paths that are not acknowledged yet
	inFlight int64               // bytes that are not acknowledged yet
	stored   int64
	failed   []FileError
	broken   error // why nothing can be stored any more
	closed   bool
}

// FileError says why one file was not stored.
type FileError struct {
	Path string // as it was given to Add
	Err  error
}

// WriteError names the files that a Writer could not store. Their content may have been
// stored all the same if the error of a file is outcome_unknown or deadline_exceeded.
type WriteError struct {
	Stored int64 // files
	Failed []FileError
}

// Error implements error.
func (e *WriteError) Error() string {
	return fmt.Sprintf("%d files were stored and %d were not acknowledged; the first is %s: %s",
		e.Stored, len(e.Failed), e.Failed[0].Path, Message(e.Failed[0].Err))
}

// Unwrap returns the error of the first file.
func (e *WriteError) Unwrap() error { return e.Failed[0].Err }

// Writer returns a writer that works until it is closed or ctx ends.
func (c *Client) Writer(ctx context.Context, o WriterOptions) *Writer {
	o.Connections = positive(o.Connections, 3)
	o.MaxInFlight = positive(o.MaxInFlight, 64<<20)
	o.BatchFiles = min(positive(o.BatchFiles, 1024), maxBatchFiles)
	w := &Writer{
		c: c, ctx: ctx, o: o, slots: make(chan struct{}, o.Connections), batch: &batch{},
		pending: map[string]struct{}{},
	}
	w.changed = sync.NewCond(&w.mu)
	return w
}

// Add stores content at path, below the prefix of the writer. It returns before the file is stored, and waits while
// MaxInFlight bytes are not acknowledged. It does not retain content. An error means that the writer has given up: the
// file was not taken.
func (w *Writer) Add(path string, content []byte) error {
	path = strings.TrimPrefix(path, "/")
	size := int64(len(content))
	if err := w.reserve(path, size); err != nil {
		return err
	}
	if size > maxRecordBytes {
		w.putAlone(path, content)
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.batch.add(BatchFile{Path: path, Content: content})
	if len(w.batch.files) == 1 {
		first := w.batch
		time.AfterFunc(linger, func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			// The batch for which this timer was set may have been sent already.
			if w.batch == first {
				w.send()
			}
		})
	}
	if len(w.batch.body) >= batchBytes || len(w.batch.files) >= w.o.BatchFiles {
		w.send()
	}
	return nil
}

// reserve waits until there is room for a file and no other write to its path is in flight.
func (w *Writer) reserve(path string, size int64) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for {
		if err := w.usable(); err != nil {
			return err
		}
		_, again := w.pending[path] // connections may overtake each other
		// A file that is larger than MaxInFlight is accepted when nothing else is in flight.
		if !again && (w.inFlight == 0 || w.inFlight+size <= w.o.MaxInFlight) {
			w.pending[path] = struct{}{}
			w.inFlight += size
			return nil
		}
		// The room or the path may be held by the batch that is still being collected. Send it before waiting.
		w.send()
		w.changed.Wait()
	}
}

// usable returns why the writer takes no more files, or nil.
func (w *Writer) usable() error {
	switch {
	case w.closed:
		return model.Errorf(model.CodeInvalidArgument, "write "+w.o.Prefix, "the writer is closed")
	case w.broken != nil:
		return w.broken
	case len(w.failed) >= maxFailed:
		return w.outcome()
	}
	return nil
}

func (w *Writer) outcome() error {
	if len(w.failed) == 0 {
		return nil
	}
	// The capacity is clipped, so that an append by the caller cannot overwrite failures that are added later.
	return &WriteError{Stored: w.stored, Failed: w.failed[:len(w.failed):len(w.failed)]}
}

// Flush waits until every file is stored or refused. It returns a *WriteError if some were
// not stored, now or before.
func (w *Writer) Flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.pending) > 0 {
		w.send()
		w.changed.Wait()
	}
	return w.outcome()
}

// Close is Flush, and then the writer takes no more files.
func (w *Writer) Close() error {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	return w.Flush()
}

// send hands the present batch over to a connection. The lock is held.
func (w *Writer) send() {
	b := w.batch
	if len(b.files) == 0 {
		return
	}
	w.batch = &batch{}
	go func() {
		w.slots <- struct{}{}
		defer func() { <-w.slots }()
		failed, broken := w.c.post(w.ctx, &w.o, b)
		w.done(b.files, failed, broken)
	}()
}

// putAlone uploads a file that fits into no batch.
func (w *Writer) putAlone(path string, content []byte) {
	var failed []FileError
	joined, err := model.JoinPath(w.o.Prefix, path)
	if err == nil {
		_, err = w.c.Put(w.ctx, joined, BytesSource(content), PutOptions{Tier: w.o.Tier})
	}
	if err != nil {
		failed = []FileError{{Path: path, Err: err}}
	}
	// Unlike a batch that has used up its retries, the failure of this file does not make the writer give up.
	w.done([]batchFile{{path: path, size: int64(len(content))}}, failed, nil)
}

// done records the results of in-flight files.
func (w *Writer) done(files []batchFile, failed []FileError, broken error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, f := range files {
		delete(w.pending, f.path)
		w.inFlight -= f.size
	}
	w.stored += int64(len(files) - len(failed))
	w.failed = append(w.failed, failed...)
	if w.broken == nil {
		w.broken = broken
	}
	w.changed.Broadcast()
}

// post sends a batch, and retries temporary failures until each file is stored or refused. It returns the files that
// were not stored, and the reason if the server cannot be written to any more. To send a file twice is harmless: it is
// the same content.
func (c *Client) post(ctx context.Context, o *WriterOptions, b *batch) (failed []FileError, broken error) {
	k := batchCall(o)
	broken = c.repeat(ctx, k.op, true, func(timeout time.Duration) (bool, error) {
		answer, err := c.postOnce(ctx, timeout, k, b.body)
		if err != nil {
			return false, err
		}
		rest, refused, last := c.classifyOutcome(k, b, answer.Items)
		failed = append(failed, refused...)
		progress := len(rest) < len(b.files)
		if b = b.only(rest); len(rest) == 0 {
			return false, nil
		}
		return progress, &failure{err: last, retryable: true, server: k.server}
	})
	if broken != nil {
		for _, f := range b.files {
			failed = append(failed, FileError{Path: f.path, Err: broken})
		}
	}
	return failed, broken
}

func batchCall(o *WriterOptions) *call {
	k := &call{
		op: "write " + o.Prefix, method: http.MethodPost, path: "/batch", query: url.Values{},
		header: http.Header{"Content-Type": {"application/vnd.tiercel.records"}},
	}
	if o.Prefix != "" {
		k.query.Set("prefix", o.Prefix)
	}
	if o.Tier != model.TierUnset {
		k.query.Set("tier", strconv.Itoa(int(o.Tier)))
	}
	return k
}

func (c *Client) postOnce(
	ctx context.Context, timeout time.Duration, k *call, body []byte,
) (answer api.BatchAnswer, err error) {
	c.spreadBody(ctx, k, int64(len(body)))
	ctx, w := c.watchTransfer(ctx, k, timeout)
	defer w.stop()
	k.length = int64(len(body))
	k.body = func() (io.Reader, error) { return &watched{Reader: bytes.NewReader(body), watch: w}, nil }
	resp, err := c.send(ctx, k)
	if err != nil {
		return answer, err
	}
	defer resp.Body.Close()
	resp.Body = io.NopCloser(&watched{Reader: resp.Body, watch: w})
	err = decodeJSON(ctx, k.op, resp, &answer)
	return answer, c.classifyReadError(ctx, k, err)
}

// watched is a reader that reports progress to a watch.
type watched struct {
	io.Reader
	watch *watch
}

// Read implements io.Reader.
func (r *watched) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if n > 0 {
		r.watch.moved()
	}
	return n, err
}

// classifyOutcome reads the outcome of a batch: the indexes of the files to send again with the last
// reason, and the files that were rejected permanently.
func (c *Client) classifyOutcome(
	k *call, b *batch, items []api.BatchItem,
) (rest []int, refused []FileError, last *model.Error) {
	outcomes := make([]*api.BatchItem, len(b.files))
	for i := range items {
		if at := items[i].Index; at >= 0 && at < len(outcomes) {
			outcomes[at] = &items[i]
		}
	}
	for i, f := range b.files {
		switch item := outcomes[i]; {
		case item == nil || (item.Error == nil && item.Receipt == nil):
			rest = append(rest, i)
			last = model.Errorf(model.CodeInternal, k.op,
				"the server reported no outcome for %s", f.path)
		case item.Error != nil:
			err := &model.Error{
				Op: k.op, Code: model.Code(item.Error.Code), Message: c.words.Replace(item.Error.Message),
				Details: item.Error.Details,
			}
			if temporary(err.Code) {
				rest = append(rest, i)
				last = err
			} else {
				refused = append(refused, FileError{Path: f.path, Err: err})
			}
		// The server has stored damaged content. Sending the file again replaces it.
		case item.Receipt.ChecksumCRC32C != f.checksum:
			rest = append(rest, i)
			last = model.Errorf(model.CodeCorrupt, k.op,
				"%s was damaged on the way: its checksum is %q, it should be %q",
				f.path, item.Receipt.ChecksumCRC32C, f.checksum)
		}
	}
	return rest, refused, last
}

// temporary reports whether a file that was refused with a code may be stored or read later.
func temporary(code model.Code) bool {
	switch code {
	case model.CodeOverloaded, model.CodeNoMaster, model.CodeStaleEpoch, model.CodeInsufficientReplicas,
		model.CodeUnavailable, model.CodeOutcomeUnknown, model.CodeDeadlineExceeded:
		return true
	}
	return false
}
