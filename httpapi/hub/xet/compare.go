package xet

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"tiercel/httpapi/hub/commit"
	"tiercel/httpapi/hub/pending"
	"tiercel/httpapi/request"
	"tiercel/internal/data/credit"
	"tiercel/messages"
)

const (
	// parallelScans is the number of files that one request reads at a time.
	parallelScans = 4
	// maxCandidates limits the entries that a comparison keeps.
	maxCandidates = 10_000
)

// Comparison looks for the objects of an LFS push among files whose rows have no SHA-256, such as those that were
// uploaded in parts. It reads only files that Index.Note has seen and that have a wanted size.
type Comparison struct {
	index      Index
	repo       commit.Repo
	candidates []*entry

	lock    sync.Mutex
	missing map[pending.OID]int64 // the size of each object
	sizes   map[int64]int         // the number of missing objects of each size
}

// Compare prepares the search for objects, which are given with their sizes. It keeps the map. It returns nil if no
// file could match, or if the index cannot be read.
func (x Index) Compare(ctx context.Context, repo commit.Repo, objects map[pending.OID]int64) *Comparison {
	m := &Comparison{index: x, repo: repo, missing: objects, sizes: map[int64]int{}}
	for _, size := range objects {
		m.sizes[size]++
	}
	if len(objects) == 0 || !repo.Readable {
		return nil
	}
	own := &messages.XetEntriesQuery{NamePrefix: x.owner}
	_ = messages.AskPages(ctx, x.objects.Gateway, x.objects.Tenant, own, func(page *messages.XetEntriesPage) {
		for _, listed := range page.GetEntries() {
			if e := entryOf(listed); m.mayMatch(e) && len(m.candidates) < maxCandidates {
				m.candidates = append(m.candidates, e)
			}
		}
	})
	if len(m.candidates) == 0 {
		return nil
	}
	return m
}

// mayMatch reports whether the base of an entry can be a missing object.
func (m *Comparison) mayMatch(e *entry) bool {
	m.lock.Lock()
	defer m.lock.Unlock()
	return e.unhashedBytes > 0 && m.sizes[e.unhashedBytes] > 0 &&
		(e.id == pending.OID{} || m.missing[e.id] == e.unhashedBytes)
}

// Found reports whether an object is not missing any more, because it has become pending.
func (m *Comparison) Found(id pending.OID) bool {
	m.lock.Lock()
	defer m.lock.Unlock()
	_, missing := m.missing[id]
	return !missing
}

// run makes pending objects of the candidates that match. They share the records and the charge of the files. It
// continues after an error, and returns the first.
func (m *Comparison) run(ctx context.Context, may budget) error {
	var group errgroup.Group
	group.SetLimit(parallelScans)
	for _, e := range m.candidates {
		group.Go(func() error { return m.check(ctx, e, may) })
	}
	return group.Wait()
}

func (m *Comparison) check(ctx context.Context, e *entry, may budget) error {
	if ctx.Err() != nil || !m.mayMatch(e) {
		return ctx.Err()
	}
	file, err := noted(ctx, m.repo, e)
	if file.Row == nil {
		return err
	}
	if e.id == (pending.OID{}) {
		if err := m.index.scan(ctx, base{e, file}, false, may); err != nil || !m.mayMatch(e) {
			return err
		}
	}
	if err := keepEarlier(copyVerified(ctx, m.index.objects, e.id.String(), base{e, file}, true)); err != nil {
		return err
	}
	m.lock.Lock()
	defer m.lock.Unlock()
	if size, missing := m.missing[e.id]; missing {
		delete(m.missing, e.id)
		m.sizes[size]--
	}
	return nil
}

// Serve runs the comparison, and then answers with the result of response as JSON, which needs up to responseBytes of
// memory. That may take minutes, so it sends white space meanwhile. response runs after the handler has returned.
// Serve returns false, and does nothing, if memory is short.
func (m *Comparison) Serve(c *request.Call, responseBytes int64, response func() any) bool {
	ctx, log, held, may := c.BaseContext(), c.Env.Config.Logger, c.Share(credit.Shared), budgetOf(c)
	if held.Take(responseBytes+rowBytes*int64(len(m.candidates))) != nil {
		return false
	}
	stream(c, "application/json", func(w *bufio.Writer) {
		defer held.Close()
		beat := func() error { return cmp.Or(w.WriteByte('\n'), w.Flush()) }
		work := func(ctx context.Context) error { return m.run(ctx, may) }
		logSkipped(ctx, log, keepAlive(ctx, time.Tick(heartbeat), beat, work))
		_ = json.NewEncoder(w).Encode(response()) // it fails only if the client has left
	})
	return true
}
