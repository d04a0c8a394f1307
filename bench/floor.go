package main

import (
	"bytes"
	"fmt"
	"os"
	"sync"

	"github.com/valyala/fasthttp"
)

// floor is a server that does only what no durable store can leave out: HTTP, a group commit of the content, and then a
// group commit of its name. It has no checksums, ordered index, access rules, receipts or Raft, and does not unpack a
// batch. For a workload of several nodes it writes that many copies itself, without a network. It shows how much the
// machine allows.
type floor struct {
	content, log []*appender // one of each for every node
	work         work
	files        sync.Map // content by path, if the workload reads
}

// floorEntryBytes is about the size of a file's entry in Tiercel's log.
const floorEntryBytes = 128

// startFloor starts this program again as a floor.
func (c *contender) startFloor(dir string) error {
	s := &server{command: []string{c.path, "floor", c.work.key}, workDir: dir}
	if err := s.start(); err != nil {
		return err
	}
	c.addrs, c.processes = []string{s.http}, []process{s.process}
	c.stop = s.kill
	return nil
}

// serveFloor serves a workload from the current directory, until the process is killed.
func serveFloor(arguments []string, ready func(address string)) error {
	if len(arguments) != 1 {
		return fmt.Errorf("%w: use compare --floor", errUsage)
	}
	chosen, err := worksByKey(arguments[0])
	if err != nil {
		return err
	}
	var all []*appender
	for i := range 2 * chosen[0].nodes {
		file, err := os.Create(fmt.Sprint("floor-", i))
		if err != nil {
			return err
		}
		all = append(all, &appender{file: file, wake: make(chan struct{}, 1)})
		go all[i].commit()
	}
	f := &floor{content: all[:len(all)/2], log: all[len(all)/2:], work: chosen[0]}
	return serveBare(f.handle, ready)
}

func (f *floor) handle(ctx *fasthttp.RequestCtx) {
	if ctx.IsGet() {
		found, _ := f.files.Load(string(ctx.Path()))
		content, _ := found.([]byte) // the client notices if there is none
		ctx.Response.SetBodyRaw(content)
		return
	}
	body := ctx.PostBody()
	content := body[:min(len(body), f.work.files*f.work.size)]
	err := appendToAll(f.content, content)
	if err == nil {
		err = appendToAll(f.log, content[:min(len(content), f.work.files*floorEntryBytes)])
	}
	if err != nil {
		ctx.Error(err.Error(), fasthttp.StatusInternalServerError)
		return
	}
	if f.work.reads > 0 {
		f.files.Store(string(ctx.Path()), bytes.Clone(body))
	}
	fmt.Fprintf(ctx, `{"stored":%d,"failed":0}`+"\n", f.work.files)
}

// appendToAll returns when all copies of a record are durable.
func appendToAll(copies []*appender, record []byte) error {
	done := make(chan error, len(copies))
	for _, a := range copies {
		a.enqueue(record, done)
	}
	for range copies {
		if err := <-done; err != nil {
			return err
		}
	}
	return nil
}
