package xet

import (
	"cmp"
	"context"
	"sync"

	"tiercel/internal/data/commit"
	"tiercel/internal/data/pending"
	"tiercel/internal/env"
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
	_ = messages.AskPages(ctx, x.objects.Store, x.objects.Tenant, own, func(page *messages.XetEntriesPage) {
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

// MemoryBytes estimates the memory that the comparison holds.
func (m *Comparison) MemoryBytes() int64 { return rowBytes * int64(len(m.candidates)) }

// Run makes pending objects of the candidates that match. They share the records and the charge of the files. It
// continues after an error, and returns the first.
func (m *Comparison) Run(ctx context.Context, may Budget) error {
	failures := make([]error, len(m.candidates))
	env.Each(m.index.objects.Env, len(failures), parallelScans, func(i int) {
		failures[i] = m.check(ctx, m.candidates[i], may)
	})
	return cmp.Or(failures...)
}

func (m *Comparison) check(ctx context.Context, e *entry, may Budget) error {
	if ctx.Err() != nil || !m.mayMatch(e) {
		return ctx.Err()
	}
	file, err := noted(ctx, m.repo, e)
	if file.Row == nil {
		return err
	}
	if e.id == (pending.OID{}) {
		if err := m.index.scan(ctx, Base{e, file}, false, may); err != nil || !m.mayMatch(e) {
			return err
		}
	}
	if err := copyVerified(ctx, m.index.objects, e.id.String(), Base{e, file}, true); err != nil {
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
