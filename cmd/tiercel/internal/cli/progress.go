package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/schollz/progressbar/v3"
	"golang.org/x/term"

	tiercel "tiercel/clients/go"
	"tiercel/cmd/tiercel/internal/transfer"
)

// IsTerminal reports whether w is a terminal.
func IsTerminal(w io.Writer) bool {
	f, ok := Unescaped(w).(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// WatchProgress draws a bar on standard error if that is a terminal. stop ends
// and removes it.
func (c *Call) WatchProgress(action string) (p transfer.Progress, stop func()) {
	if c.Quiet || !IsTerminal(c.Stderr) {
		return transfer.Silent{}, func() {}
	}
	b := newBar(c.Stderr, action)
	return b, b.finish
}

// WatchLongProgress is WatchProgress for commands that run unattended. Without a terminal, it prints a line now and
// then.
func (c *Call) WatchLongProgress(action string) (p transfer.Progress, stop func()) {
	// WatchProgress draws a bar on a terminal, and is silent otherwise.
	if c.Quiet || c.JSON || IsTerminal(c.Stderr) {
		return c.WatchProgress(action)
	}
	// This bar is never drawn. It only holds the counters for the notes, which become rarer over time.
	b := &bar{}
	ctx, cancel := context.WithCancel(c.Context())
	b.drawn.Go(func() {
		for pause := 10 * time.Second; Sleep(ctx, pause) == nil; pause = min(2*pause, 5*time.Minute) {
			c.Notef("%s: %d of %d files, %s of %s", action, b.done.Load(), b.files.Load(), Bytes(b.moved.Load()),
				Bytes(b.bytes.Load()))
		}
	})
	return b, func() {
		cancel()
		b.drawn.Wait()
	}
}

// bar draws the state of a transfer a few times a second. The goroutines of the transfer only update its counters.
type bar struct {
	action                    string
	shown                     *progressbar.ProgressBar
	files, done, bytes, moved atomic.Int64
	end                       chan struct{}
	drawn                     sync.WaitGroup
}

func newBar(w io.Writer, action string) *bar {
	b := &bar{action: action, shown: NewProgressBar(w, -1), end: make(chan struct{})}
	b.drawn.Go(func() {
		ticker := time.NewTicker(200 * time.Millisecond)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				b.draw()
			case <-b.end:
				return
			}
		}
	})
	return b
}

// NewProgressBar returns a bar for total bytes, or -1 if that is unknown. It is drawn only when it is updated.
func NewProgressBar(w io.Writer, total int64) *progressbar.ProgressBar {
	return progressbar.NewOptions64(total, progressbar.OptionSetWriter(Unescaped(w)), progressbar.OptionShowBytes(true),
		progressbar.OptionUseIECUnits(true),
		progressbar.OptionClearOnFinish(), progressbar.OptionSetWidth(30), progressbar.OptionShowCount(),
		progressbar.OptionSetPredictTime(true),
		// The spinner's own goroutine races with Clear.
		progressbar.OptionSetSpinnerChangeInterval(0))
}

// Found implements transfer.Progress.
func (b *bar) Found(files, bytes int64) { b.files.Add(files); b.bytes.Add(bytes) }

// Moved implements transfer.Progress.
func (b *bar) Moved(bytes int64) { b.moved.Add(bytes) }

// Done implements transfer.Progress.
func (b *bar) Done() { b.done.Add(1) }

// draw updates the bar, and ignores errors of the terminal.
func (b *bar) draw() {
	b.shown.Describe(fmt.Sprintf("%s %d/%d files", b.action, b.done.Load(), b.files.Load()))
	// A retry takes back its bytes with a negative Moved. The total grows while the transfer is still finding files.
	moved := max(0, b.moved.Load())
	if total := b.bytes.Load(); total > 0 && moved <= total {
		b.shown.ChangeMax64(total + 1) // never full before finish: a full bar ends itself
	}
	_ = b.shown.Set64(moved)
}

func (b *bar) finish() {
	close(b.end)
	b.drawn.Wait()
	_ = b.shown.Clear()
}

// retryNotes returns a function that prints a note about a retry, at most every five seconds.
func (a *App) retryNotes() func(error, time.Duration) {
	var mu sync.Mutex
	var last time.Time
	return func(err error, wait time.Duration) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(last) >= 5*time.Second {
			last = time.Now()
			next := "trying again in " + wait.Round(10*time.Millisecond).String()
			if wait == 0 {
				next = "trying another node"
			}
			a.NoteOverBar("%s; %s", tiercel.Message(err), next)
		}
	}
}

// NoteOverBar is Notef, but first erases a progress bar. The bar is redrawn below the note.
func (a *App) NoteOverBar(format string, args ...any) {
	if IsTerminal(a.Stderr) {
		fmt.Fprint(Unescaped(a.Stderr), "\r\x1b[K")
	}
	a.Notef(format, args...)
}

// slowStep is how long a step lasts before SlowSteps reports it.
const slowStep = 3 * time.Second

// SlowSteps returns a function that begins the next step of a command, or ends the last one if its argument is "". A
// step that takes long is named on standard error.
func (c *Call) SlowSteps() func(doing string) {
	stop := func() bool { return false }
	return func(doing string) {
		stop()
		if doing != "" && !c.Quiet && !c.JSON {
			stop = time.AfterFunc(slowStep, func() { c.NoteOverBar("%s", doing) }).Stop
		}
	}
}
