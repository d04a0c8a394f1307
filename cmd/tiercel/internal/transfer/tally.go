package transfer

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// maxFailures bounds how many failures are kept with their reasons; all are counted.
const maxFailures = 1000

const maxNotes = 20

// Failure is a file that failed, with the reason.
type Failure struct {
	Path  string     `json:"path"`
	Code  model.Code `json:"code,omitempty"`
	Error string     `json:"error"`
}

// Summary is the result of a transfer.
type Summary struct {
	Files           int64        `json:"files"`
	Bytes           int64        `json:"bytes"`
	Seconds         float64      `json:"seconds"`
	Unchanged       int64        `json:"unchanged_files,omitempty"` // not sent, and not counted in Files
	SkippedSymlinks int64        `json:"skipped_symlinks,omitempty"`
	SkippedSpecial  int64        `json:"skipped_special,omitempty"`
	FailedFiles     int64        `json:"failed_files"`
	Failed          []Failure    `json:"failed"`            // the first maxFailures
	Stopped         string       `json:"stopped,omitempty"` // why not everything was tried
	Notes           []string     `json:"notes,omitempty"`   // hints for the user, at most maxNotes
	Receipt         *api.Receipt `json:"receipt,omitempty"` // of a single file that was put

	Release     *api.Release `json:"release,omitempty"`       // that was published or fetched
	ReusedFrom  string       `json:"reused_from,omitempty"`   // the release from which the Unchanged files were copied
	ReusedBytes int64        `json:"reused_bytes,omitempty"`  // their size
	Resumed     int64        `json:"resumed_files,omitempty"` // staged by an earlier run, and not counted above
	Deleted     int64        `json:"deleted_files,omitempty"` // local files that were not in the release
}

// Progress receives the progress of a transfer, from several goroutines.
type Progress interface {
	// Found adds files and bytes to the total.
	Found(files, bytes int64)
	// Moved reports transferred bytes. It is negative if bytes must be transferred again.
	Moved(bytes int64)
	// Done reports that a file has succeeded or failed.
	Done()
}

// Silent is a Progress that does nothing.
type Silent struct{}

// Found implements Progress.
func (Silent) Found(int64, int64) {}

// Moved implements Progress.
func (Silent) Moved(int64) {}

// Done implements Progress.
func (Silent) Done() {}

// tally collects results from several workers.
type tally struct {
	mu      sync.Mutex
	sum     Summary
	begun   time.Time
	run     context.Context // of the workers
	stop    context.CancelCauseFunc
	stopped error
}

// newTally returns a tally, and a context that it cancels if the server is unreachable.
func newTally(ctx context.Context) (context.Context, *tally) {
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, &tally{begun: time.Now(), run: ctx, stop: cancel, sum: Summary{Failed: []Failure{}}}
}

func (t *tally) done(bytes int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sum.Files++
	t.sum.Bytes += bytes
}

// count records a file as failed if err is not nil, and otherwise as done.
func (t *tally) count(name string, bytes int64, err error) {
	if err != nil {
		t.fail(name, err)
	} else {
		t.done(bytes)
	}
}

func (t *tally) unchanged() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sum.Unchanged++
}

func (t *tally) resumed() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sum.Resumed++
}

func (t *tally) reused(bytes int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sum.Unchanged++
	t.sum.ReusedBytes += bytes
}

// failed reports whether any file has failed so far.
func (t *tally) failed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sum.FailedFiles > 0
}

func (t *tally) skip(symlinks, special int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sum.SkippedSymlinks += symlinks
	t.sum.SkippedSpecial += special
}

func (t *tally) note(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.sum.Notes) < maxNotes {
		t.sum.Notes = append(t.sum.Notes, fmt.Sprintf(format, args...))
	}
}

// fail records a failed file. An unreachable server stops the whole transfer. Files that fail after the stop are only
// counted.
func (t *tally) fail(name string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sum.FailedFiles++
	if t.run.Err() != nil {
		return
	}
	if tiercel.Unreachable(err) {
		t.stopped = err
		t.stop(err)
	}
	if len(t.sum.Failed) < maxFailures {
		f := Failure{Path: shown(name), Error: tiercel.Message(err)}
		var coded *model.Error
		if errors.As(err, &coded) {
			bare := *coded
			bare.Op = "" // the name is printed separately
			f.Code = coded.Code
			f.Error = tiercel.Message(&bare)
		}
		t.sum.Failed = append(t.sum.Failed, f)
	}
}

// summary ends the tally. ctx is the one that newTally was given.
func (t *tally) summary(ctx context.Context) Summary {
	t.stop(nil)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sum.Seconds = time.Since(t.begun).Seconds()
	if t.sum.Files > 1 {
		t.sum.Receipt = nil
	}
	switch {
	case t.stopped != nil:
		t.sum.Stopped = "the server cannot be reached or does not answer in time; not everything was tried, and " +
			"requests in progress may have completed. 'tiercel status' shows whether writes are blocked"
	case ctx.Err() != nil:
		t.sum.Stopped = "interrupted; not everything was tried"
	}
	return t.sum
}

// OK reports whether everything was done.
func (s Summary) OK() bool { return s.FailedFiles == 0 && s.Stopped == "" }

// each yields the items of a slice in the form that forEach takes.
func each[T any](items []T) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for _, item := range items {
			if !yield(item, nil) {
				return
			}
		}
	}
}

// forEach processes items with jobs workers. It returns when all are done or ctx ends, or with the error of items.
func forEach[T any](ctx context.Context, jobs int, items iter.Seq2[T, error], do func(T)) error {
	// Read ahead, within a limit, so that the progress bar has a useful total.
	queue := make(chan T, 64*jobs)
	var workers sync.WaitGroup
	for range jobs {
		workers.Go(func() {
			for item := range queue {
				if ctx.Err() == nil {
					do(item)
				}
			}
		})
	}
	defer workers.Wait()
	defer close(queue)
	for item, err := range items {
		if err != nil {
			return err
		}
		select {
		case queue <- item:
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}
