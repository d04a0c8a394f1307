package transfer

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"sync"
	"time"

	tiercel "tiercel/clients/go"
)

// Buffering of a pipe. A busy server drops a body that stalls for half a minute or averages below about 1 KiB/s, but a
// producer such as pg_dump or tar may pause for longer. So the newest bytes are held back, and sent slowly during a
// pause: 4 MiB last for more than half an hour.
const (
	pipeWindow  = 16 << 20
	pipeReserve = 4 << 20
	pipeStep    = 8 << 20 // sent bytes are discarded in steps of this size
	pipeQuiet   = 10 * time.Second
	pipeRate    = 2 << 10 // lowest average rate during a pause, in bytes a second
)

// pipe is a source that can be read once, and may pause. Its beginning is kept until the
// window is full, so that an upload which fails early can be tried again.
type pipe struct {
	quiet time.Duration // between two pieces of the reserve

	mu      sync.Mutex
	window  []byte
	base    int64 // offset of the window in the stream
	sent    int64 // offset up to which the newest attempt has read
	err     error // of the source or the context; io.EOF at the end
	changed chan struct{}
}

// newPipe starts to read r in the background, until r or ctx ends.
func newPipe(ctx context.Context, r io.Reader) *pipe {
	p := &pipe{quiet: pipeQuiet, changed: make(chan struct{})}
	go p.fill(ctx, r)
	context.AfterFunc(ctx, func() { p.end(ctx.Err()) }) // r may be silent, and cannot be interrupted
	return p
}

// end ends the stream with err. The first error wins, so an EOF after an interruption does not count as success.
func (p *pipe) end(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == nil {
		p.err = err
		p.notify()
	}
}

func (p *pipe) source() tiercel.Source { return tiercel.Source{Size: -1, Open: p.open, Spent: p.spent} }

// spent reports whether the beginning is gone.
func (p *pipe) spent() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.base > 0
}

// notify wakes all waiters. The lock is held.
func (p *pipe) notify() {
	close(p.changed)
	p.changed = make(chan struct{})
}

func (p *pipe) fill(ctx context.Context, r io.Reader) {
	buffer := make([]byte, 256<<10)
	for {
		n, err := r.Read(buffer)
		p.mu.Lock()
		for len(p.window)+n > pipeWindow {
			// The window is full. Drop what was sent, which rules out a retry, or else wait for the upload.
			if done := p.sent - p.base; done >= pipeStep {
				p.window = p.window[:copy(p.window, p.window[done:])]
				p.base += done
				continue
			}
			changed := p.changed
			p.mu.Unlock()
			<-changed
			p.mu.Lock()
		}
		over := p.err != nil
		if !over { // a reader that has seen the error gets no more bytes
			p.window = append(p.window, buffer[:n]...)
			p.notify()
		}
		p.mu.Unlock()
		if over {
			return
		}
		if err != nil {
			p.end(cmp.Or(ctx.Err(), err))
			return
		}
	}
}

func (p *pipe) open() (io.ReadCloser, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.base > 0 {
		return nil, tiercel.ErrReadOnce
	}
	p.sent = 0
	return io.NopCloser(&pipeReader{pipe: p, began: time.Now()}), nil
}

// pipeReader is one attempt to send a pipe.
type pipeReader struct {
	*pipe
	at    int64
	began time.Time
}

// Read returns the buffered bytes beyond the reserve. During a pause it releases a little of the reserve.
func (r *pipeReader) Read(b []byte) (int, error) {
	quiet := time.NewTimer(r.quiet)
	defer quiet.Stop()
	paused := false
	for {
		r.mu.Lock()
		if r.at < r.base {
			r.mu.Unlock()
			return 0, tiercel.ErrReadOnce // another attempt has gone on
		}
		rest := r.window[r.at-r.base:]
		free := len(rest)
		switch {
		case r.err != nil: // nothing more will come
		case paused:
			// Release only what keeps this attempt's average at pipeRate, but at least one byte against the stall
			// timeout.
			owed := int64(time.Since(r.began).Seconds()*pipeRate) - r.at
			free = min(free, int(max(1, owed)))
		default:
			free -= pipeReserve
		}
		if free > 0 {
			n := copy(b, rest[:free])
			r.at += int64(n)
			// fill may now drop the bytes before this offset.
			r.sent = r.at
			r.notify()
			r.mu.Unlock()
			return n, nil
		}
		err := r.err
		changed := r.changed
		r.mu.Unlock()
		if err != nil {
			return 0, err
		}
		select {
		case <-changed:
		case <-quiet.C:
			paused = true
		}
	}
}

// signalDelay is how long a signal may take to cancel the command's context.
const signalDelay = 50 * time.Millisecond

// confirmedEnd is a stream whose end counts only if no interruption follows it. Ctrl-C ends all processes of a shell's
// pipeline at the same time, so the producer may close the pipe before this process has handled its own signal.
type confirmedEnd struct {
	ctx  context.Context
	from io.Reader
}

// Read implements io.Reader.
func (r confirmedEnd) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	if err != io.EOF {
		return n, err
	}
	select {
	case <-r.ctx.Done():
	case <-time.After(signalDelay):
	}
	return n, cmp.Or(r.ctx.Err(), err)
}

// openStream opens a pipe or device to read from it. A pipe opens when somebody writes to it.
func openStream(ctx context.Context, name string) (*os.File, error) {
	return openWhenReady(ctx, func() (*os.File, error) { return os.Open(name) })
}

// openSink opens a pipe or device to write to it. A pipe opens when somebody reads from it.
func openSink(ctx context.Context, name string, info fs.FileInfo) (*os.File, error) {
	if info.Mode()&fs.ModeSocket != 0 {
		return nil, errors.New("it is a socket")
	}
	return openWhenReady(ctx, func() (*os.File, error) { return os.OpenFile(name, os.O_WRONLY, 0) })
}

// openWhenReady calls open, which may wait for the other side, and gives up with ctx.
func openWhenReady(ctx context.Context, open func() (*os.File, error)) (*os.File, error) {
	f, err := unlessEnded(ctx, open)
	if err != nil && errors.Is(err, ctx.Err()) {
		return nil, errors.New("interrupted while waiting for the other end of the pipe")
	}
	return f, err
}

// readHead reads up to limit bytes from a reader that may block, and gives up with ctx.
func readHead(ctx context.Context, r io.Reader, limit int64) ([]byte, error) {
	return unlessEnded(ctx, func() ([]byte, error) { return io.ReadAll(io.LimitReader(r, limit)) })
}

// unlessEnded returns the result of do, or the error of ctx if ctx is done first. A blocked system call cannot be
// canceled, so do may keep running until the process exits.
func unlessEnded[T any](ctx context.Context, do func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		v, err := do()
		done <- result{v, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}
