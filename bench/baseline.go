package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"tiercel/internal/loadgen"

	"github.com/valyala/fasthttp"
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
		batch, waiting := a.queued, a.waiting
		a.queued, a.waiting = spare[:0], nil
		a.mu.Unlock()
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
