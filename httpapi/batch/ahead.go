package batch

import (
	"context"
	"sync/atomic"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/request"
	"tiercel/internal/env"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
)

// Limits of the read-ahead of one request (docs/decisions/0125).
const (
	// statAhead is the number of paths that are looked up together.
	statAhead = 128
	// maxAhead limits the entries that are looked up or read, and not sent yet.
	maxAhead = 4 * statAhead
	// maxAheadFileBytes is the most content of an entry that is read ahead. A larger one is pinned and streamed when
	// its turn has come.
	maxAheadFileBytes = 2 << 20
	// rowBytes approximates the memory of an entry that was looked up. readBytes does so for a read in flight, without
	// its content. It thereby also limits the reads of a node, each of which may block a thread.
	rowBytes, readBytes = 2 << 10, 16 << 10
	// aheadHeadroom is how many times its own read-ahead a request leaves available to its principal. Concurrent
	// requests thereby converge on equal shares.
	aheadHeadroom = 2
)

// entry is one file of the archive.
type entry struct {
	path      string // as the client has named it
	permit    permit.Permit
	wanted    api.BatchRange
	row       *messages.FileRow
	unchecked bool // no quorum has confirmed the row, or that there is none
	err       error

	wait    func() // for its read, which sets content and err; nil unless it is read ahead
	content []byte
	held    int64 // of Env.ReadAhead
}

// group is entries that are looked up together.
type group struct {
	entries []*entry
	wait    func()
	done    atomic.Bool
}

// readAhead hands out the entries of a batch read in order, while it looks up and reads the following ones.
//
// It never waits for memory, and does not fail for lack of it. Without any, it looks up one group at a time and reads
// nothing ahead. Only one goroutine at a time may call its methods.
type readAhead struct {
	ctx    context.Context // ends with close
	cancel context.CancelFunc
	s      *request.Env
	owner  string
	lookup lookup

	paths   []string         // not looked up yet
	decided []decision       // for each of paths
	ranges  []api.BatchRange // likewise, but the last one holds for all that follow
	lost    error            // why the catalog does not answer any more

	groups  []*group // being looked up, oldest first
	found   []*entry // looked up
	started int      // how many of found are read ahead, or will not be
	current *entry   // that next has returned
	held    atomic.Int64
}

// next returns the next entry, or nil after the last one. The content of the previous one must not be used any more.
func (a *readAhead) next() *entry {
	a.drop(a.current)
	a.current = nil
	a.advance()
	if len(a.found) == 0 {
		return nil
	}
	a.current = a.found[0]
	a.found[0] = nil
	a.found = a.found[1:]
	a.started = max(0, a.started-1)
	if a.current.wait != nil {
		a.current.wait()
	}
	return a.current
}

// advance starts the reads and lookups for which there is room. It waits until an entry is looked up, if any is left.
func (a *readAhead) advance() {
	a.awaitLookups()
	// Reads come first. If memory is short, the rows of later entries would otherwise take all of it.
	a.startReads()
	a.startLookups()
}

// awaitLookups moves the groups that are complete to found. It waits for one if found is empty.
func (a *readAhead) awaitLookups() {
	if len(a.found) == 0 {
		a.startLookups()
	}
	for len(a.groups) > 0 && (len(a.found) == 0 || a.groups[0].done.Load()) {
		g := a.groups[0]
		g.wait()
		a.groups[0] = nil
		a.groups = a.groups[1:]
		a.found = append(a.found, g.entries...)
		if err := g.withoutMaster(); err != nil {
			// The remaining paths get this error without a lookup. Otherwise each group would wait again.
			a.lost = err
		}
	}
}

// withoutMaster returns an error if the lookups of all entries have failed for lack of a master.
func (g *group) withoutMaster() error {
	for _, e := range g.entries {
		if model.CodeOf(e.err) != model.CodeNoMaster || e.unchecked {
			return nil
		}
	}
	return g.entries[0].err
}

func (a *readAhead) startLookups() {
	for len(a.paths) > 0 {
		n := min(len(a.paths), statAhead)
		ahead := len(a.found) + len(a.groups)*statAhead
		// A request needs one group to make progress, so that one takes no memory of the pool.
		each := int64(0)
		if ahead > 0 {
			each = rowBytes
			if ahead+n > maxAhead || !a.take(int64(n)*each) {
				return
			}
		}
		g := &group{entries: make([]*entry, n)}
		for i := range g.entries {
			g.entries[i] = a.nextPath()
			g.entries[i].held = each
		}
		a.groups = append(a.groups, g)
		g.wait = a.s.Config.Env.Go(func() {
			defer g.done.Store(true)
			a.lookup.run(a.ctx, g.entries)
		})
	}
}

// nextPath makes the entry of the first path that has none.
func (a *readAhead) nextPath() *entry {
	e := &entry{path: a.paths[0], permit: a.decided[0].permit, err: a.decided[0].err}
	if e.err == nil {
		e.err = a.lost
	}
	if len(a.ranges) > 0 {
		e.wanted = a.ranges[0]
	}
	// The last range is never removed, so a single one applies to all files.
	if len(a.ranges) > 1 {
		a.ranges = a.ranges[1:]
	}
	a.paths = a.paths[1:]
	a.decided = a.decided[1:]
	return e
}

// startReads reads the entries in their order, and stops at the first one for which there is no memory.
func (a *readAhead) startReads() {
	for ; a.started < len(a.found); a.started++ {
		e := a.found[a.started]
		if e.err != nil {
			continue
		}
		from, to, err := cutRange(e.wanted, int64(e.row.SizeBytes))
		if err != nil || from == to || to-from > maxAheadFileBytes {
			continue
		}
		if !a.take(to - from + readBytes) {
			return
		}
		e.held += to - from
		e.wait = a.s.Config.Env.Go(func() {
			defer a.release(readBytes)
			e.content, e.err = a.read(e, from, to)
		})
	}
}

// read returns the bytes [from, to) of an entry. It needs no pin: nothing of the entry is sent before all of it is
// there, so a version that is deleted meanwhile can still be reported, or replaced by its successor.
func (a *readAhead) read(e *entry, from, to int64) ([]byte, error) {
	src, err := a.lookup.source(e)
	content := make([]byte, 0, to-from)
	for err == nil && int64(len(content)) < to-from {
		content, err = src.Read(a.ctx, from+int64(len(content)), to, to-from, content)
	}
	return content, err
}

// take reports whether it has taken bytes of the node's memory for read-ahead.
func (a *readAhead) take(bytes int64) bool {
	pool := a.s.ReadAhead
	if !pool.Has(a.owner, bytes+aheadHeadroom*(a.held.Load()+bytes)) || !pool.Try(a.owner, bytes) {
		return false
	}
	a.held.Add(bytes)
	return true
}

func (a *readAhead) release(bytes int64) {
	a.held.Add(-bytes)
	a.s.ReadAhead.Release(a.owner, bytes)
}

// drop returns the memory of an entry, which may be nil.
func (a *readAhead) drop(e *entry) {
	if e != nil {
		e.content = nil
		a.release(e.held)
	}
}

// close cancels the lookups and reads, waits for them, and returns all memory.
func (a *readAhead) close() {
	a.cancel()
	// The Env has logged their panics, and nobody needs their results.
	for _, g := range a.groups {
		_ = env.Catch(g.wait)
	}
	for _, e := range a.found {
		if e.wait != nil {
			_ = env.Catch(e.wait)
		}
	}
	a.release(a.held.Load())
}
