package metrics

import (
	"context"
	"sync"
	"time"

	"tiercel/internal/env"
)

// maxAge is how long a reading may be shown in place of a newer one that is slow.
const maxAge = 2 * time.Minute

// OfMaster is a source for Table that has a value only while this node is the master.
type OfMaster[T any] struct {
	Env env.Env
	// Term returns the term in which this node is the master, or 0.
	Term func() uint64
	// Read may block. It returns nil if it fails. Only one call runs at a time, however many scrapes there are.
	Read func() *T
	// Timeout is how long a scrape waits for Read before it takes the previous reading.
	Timeout time.Duration

	mu      sync.Mutex
	reading chan struct{} // closed when the running Read returns; nil if none runs
	value   *T
	term    uint64
	at      time.Time
}

// Get returns the newest reading of the current term, or nil. On a node that is not the master it returns immediately.
func (m *OfMaster[T]) Get() *T {
	term := m.Term()
	if term == 0 {
		return nil
	}
	m.Env.WaitFor(context.Background(), m.Timeout, m.refresh(term))
	m.mu.Lock()
	defer m.mu.Unlock()
	// Read the term again: this node may have lost the leadership while it waited.
	if m.term != m.Term() || m.Env.Now().Sub(m.at) > maxAge {
		return nil
	}
	return m.value
}

func (m *OfMaster[T]) refresh(term uint64) <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.reading == nil {
		m.reading = make(chan struct{})
		m.Env.Go(func() { m.read(term) })
	}
	return m.reading
}

// read stores a reading. A panic counts as a failed one.
func (m *OfMaster[T]) read(term uint64) {
	var value *T
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		close(m.reading)
		m.reading = nil
		m.value = value
		m.term = term
		m.at = m.Env.Now()
	}()
	value = m.Read()
}
