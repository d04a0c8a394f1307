package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/internal/loadgen"
	"tiercel/tools/procs"
)

// The baselines measure the machine's limits in the same run: HTTP without storage, and storage without HTTP.

// serveBare serves a handler on a free port.
func serveBare(handler fasthttp.RequestHandler, ready func(address string)) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	ready(l.Addr().String())
	return (&fasthttp.Server{Handler: handler, MaxRequestBodySize: 64 << 20}).Serve(l)
}

// echo answers PUT with 201 and GET with 4 KiB, and keeps nothing.
func echo(ctx *fasthttp.RequestCtx) {
	if ctx.IsPut() {
		ctx.SetStatusCode(fasthttp.StatusCreated)
		ctx.SetBodyString(fmt.Sprintf(`{"size_bytes":%d}`, len(ctx.PostBody())))
		return
	}
	ctx.SetBody(echoed[:])
}

var echoed [4 << 10]byte

// appender is bare group commit: everything queued during the previous sync is written and synced as one batch.
type appender struct {
	file    *os.File
	mu      sync.Mutex
	queued  []byte
	waiting []chan error
	wake    chan struct{}
}

// enqueue adds a record to the next batch. done gets the result of its sync.
func (a *appender) enqueue(record []byte, done chan error) {
	a.mu.Lock()
	a.queued = append(a.queued, record...)
	a.waiting = append(a.waiting, done)
	a.mu.Unlock()
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// commit writes and syncs batches until wake is closed.
func (a *appender) commit() {
	var spare []byte
	for range a.wake {
		a.mu.Lock()
		batch := a.queued
		waiting := a.waiting
		// Two buffers take turns: writers fill one while the other is written.
		a.queued = spare[:0]
		a.waiting = nil
		a.mu.Unlock()
		// The previous batch has already taken the record that caused this wakeup.
		if len(waiting) == 0 {
			spare = batch
			continue
		}
		_, err := a.file.Write(batch)
		if err == nil {
			err = datasync(a.file)
		}
		for _, done := range waiting {
			done <- err
		}
		spare = batch
	}
}

// runAppender measures group commit of records by as many writers as a loop has
// connections, in a file of dir.
func runAppender(dir string, size, writers int, warmUp, duration time.Duration) (measurement, error) {
	file, err := os.Create(filepath.Join(dir, "appender"))
	if err != nil {
		return measurement{}, fmt.Errorf("create the baseline's file: %w", err)
	}
	a := &appender{file: file, wake: make(chan struct{}, 1)}
	var committer sync.WaitGroup
	committer.Go(a.commit)
	record := loadgen.Random(size)
	m, err := loop{
		name:        fmt.Sprintf("baseline: group commit alone, %s", sizeName(int64(size))),
		connections: writers, warmUp: warmUp, duration: duration, sync: "fdatasync a batch",
		op: func(*worker, uint64) (int64, string) {
			if appendToAll([]*appender{a}, record) != nil {
				return 0, codeNoAnswer
			}
			return int64(size), ""
		},
	}.run()
	close(a.wake)
	committer.Wait()
	return m, errors.Join(err, file.Close())
}

// runSequential measures one writer that appends pieces of 8 MiB to a file in dir, and syncs after each.
func runSequential(dir string, duration time.Duration) (measurement, error) {
	file, err := os.Create(filepath.Join(dir, "sequential"))
	if err != nil {
		return measurement{}, fmt.Errorf("create the baseline's file: %w", err)
	}
	piece := loadgen.Random(8 << 20)
	m, err := loop{
		name: "baseline: one sequential writer, 8 MiB", connections: 1, duration: duration, sync: "fdatasync each",
		op: func(*worker, uint64) (int64, string) {
			if _, err := file.Write(piece); err != nil || datasync(file) != nil {
				return 0, codeNoAnswer
			}
			return int64(len(piece)), ""
		},
	}.run()
	return m, errors.Join(err, file.Close())
}

// tcpBaseline is what one plain TCP connection achieves between two nodes.
type tcpBaseline struct {
	rate     float64 // bytes per second
	overhead float64 // network bytes for each byte, with headers and acknowledgements
}

// baseline measures and prints plain TCP, once for each rate and path.
func (b *networkBench) baseline(ctx context.Context, path procs.Path) (tcpBaseline, error) {
	tcp, known := b.baselines[path]
	if known {
		return tcp, nil
	}
	network, err := procs.NewNetwork(2, path)
	if err != nil {
		return tcp, err
	}
	defer network.Close()
	if err := network.Limit(b.megabits); err != nil {
		return tcp, err
	}
	conn, err := connectHosts(ctx, network.Hosts[0], network.Hosts[1], func(c net.Conn) {
		for block := make([]byte, 1<<20); ; {
			if _, err := c.Write(block); err != nil {
				return
			}
		}
	})
	if err != nil {
		return tcp, err
	}
	defer func() { _ = conn.Close() }()
	const slowStart, measured = time.Second, 2 * time.Second
	_, errStart := receiveFor(conn, slowStart)
	before, errBefore := network.Traffic()
	began := time.Now()
	bytes, errReceive := receiveFor(conn, measured)
	after, errAfter := network.Traffic()
	if err := errors.Join(errStart, errBefore, errReceive, errAfter); err != nil {
		return tcp, fmt.Errorf("measure plain TCP: %w", err)
	}
	tcp = tcpBaseline{rate: bytes / time.Since(began).Seconds(), overhead: float64(after.Total-before.Total) / bytes}
	b.baselines[path] = tcp
	fmt.Fprintf(b.out, "plain TCP with %v added to the round trip and %g %% loss: T = %.1f MB/s\n",
		path.RoundTrip, 100*path.Loss, tcp.rate/1e6)
	return tcp, nil
}

func receiveFor(conn net.Conn, d time.Duration) (bytes float64, err error) {
	err = conn.SetReadDeadline(time.Now().Add(d))
	for block := make([]byte, 1<<20); err == nil; {
		var n int
		n, err = conn.Read(block)
		bytes += float64(n)
	}
	// The deadline is the normal end of the measurement.
	if errors.Is(err, os.ErrDeadlineExceeded) && bytes > 0 {
		return bytes, nil
	}
	return bytes, err
}

// connectHosts returns a TCP connection, and runs serve on its other end.
func connectHosts(ctx context.Context, from, to *procs.Host, serve func(net.Conn)) (net.Conn, error) {
	var listener net.Listener
	if err := to.Do(func() (err error) { listener, err = net.Listen("tcp", to.IP+":0"); return err }); err != nil {
		return nil, err
	}
	defer func() { _ = listener.Close() }()
	near, err := from.Dial(ctx, "tcp", listener.Addr().String())
	if err != nil {
		return nil, err
	}
	far, err := listener.Accept()
	if err != nil {
		return nil, errors.Join(err, near.Close())
	}
	go func() {
		serve(far)
		_ = far.Close()
	}()
	return near, nil
}

// echoBytes answers ping until the connection ends.
func echoBytes(c net.Conn) { _, _ = io.Copy(c, c) }

func ping(c net.Conn) error {
	var b [1]byte
	_, err := c.Write(b[:])
	if err == nil {
		_, err = c.Read(b[:])
	}
	return err
}
