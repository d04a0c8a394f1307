package card

import (
	"context"
	"errors"
	"sync"
	"time"

	"tiercel/internal/data/credit"
	"tiercel/internal/env"
)

const (
	// maxWait is how long after the start of a read requests wait for it. Clients give up after 10 seconds.
	maxWait       = 3 * time.Second
	retryInterval = 5 * time.Second // after a file could not be read
	maxReading    = 8               // releases; each holds one file or header at a time
	maxQueued     = 1024
	maxCacheBytes = 32 << 20

	// maxParsing bounds the memory of the parsers of large cards. A tenant gets one of these turns.
	maxParsing = 2
	// A principal may parse for parserBurst without a pause, and in the long run for 1/parserShare of the time.
	parserShare, parserBurst = 10, 2 * time.Second
)

// ErrBusy means that the caller has used up its time for parsing. The metadata may be valid.
var ErrBusy = errors.New("too many large cards were parsed for this principal or its tenant; try again later")

// Key identifies a release.
type Key struct {
	Tenant, Directory, ID string
	Dataset               bool
}

// Cache reads the metadata of each release once, in the background. It is safe for concurrent use.
type Cache struct {
	queued, reading, parsing *credit.Pool
	parserTime               credit.Rate

	mu      sync.Mutex // also guards the entries
	entries map[Key]*Entry
	bytes   int
}

// Entry is the metadata of one release, as far as it has been read.
type Entry struct {
	cache    *Cache
	deadline time.Time // until which requests wait
	done     chan struct{}

	parts   []part
	bytes   int       // 0 until all steps have run
	retryAt time.Time // zero unless a step has failed to read
}

// NewCache returns an empty cache.
func NewCache() *Cache {
	return &Cache{
		queued: credit.NewPool(env.Live{}, maxQueued), reading: credit.NewPool(env.Live{}, maxReading),
		parsing: credit.NewPool(env.Live{}, maxParsing), parserTime: credit.Rate{Burst: parserShare * parserBurst},
		entries: map[Key]*Entry{},
	}
}

// Validate returns the problem of a README.md's metadata, if it has one. owner is a credit.Owner.
func (c *Cache) Validate(ctx context.Context, owner string, readme []byte) error {
	_, err := parse(readme, c.turnOf(ctx, owner))
	return err
}

func (c *Cache) turnOf(ctx context.Context, owner string) turn {
	return func() (func(), error) {
		if c.parsing.Wait(ctx, owner, 1) != nil {
			return nil, ErrBusy
		}
		began := time.Now()
		if !c.parserTime.Allows(began, owner) { // only now, or all waiting requests would have passed
			c.parsing.Release(owner, 1)
			return nil, ErrBusy
		}
		return func() {
			// Each second of parsing takes parserShare seconds to pay off, which limits the owner to that fraction.
			c.parserTime.Charge(began, owner, parserShare*time.Since(began))
			c.parsing.Release(owner, 1)
		}, nil
	}
}

// Start returns the entry of a release without waiting, and begins to read it if necessary. ctx and files must outlive
// the request. The work counts against owner, a credit.Owner.
func (c *Cache) Start(ctx context.Context, background env.Env, owner string, key Key, files Files) *Entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key]; e != nil {
		// An entry with a failed step is served until retryAt, and then read again.
		if e.retryAt.IsZero() || time.Now().Before(e.retryAt) {
			return e
		}
		c.remove(key)
	}
	if !c.queued.Try(owner, 1) {
		// The queue is full. This entry is not cached, and Wait immediately returns an Incomplete result.
		return &Entry{cache: c}
	}
	e := &Entry{cache: c, deadline: time.Now().Add(maxWait), done: make(chan struct{})}
	c.entries[key] = e
	background.Go(func() { c.fill(ctx, owner, key, e, files) })
	return e
}

func (c *Cache) fill(ctx context.Context, owner string, key Key, e *Entry, files Files) {
	defer close(e.done)
	defer c.queued.Release(owner, 1)
	if c.reading.Wait(ctx, owner, 1) != nil {
		return // the node is stopping
	}
	defer c.reading.Release(owner, 1)
	defer c.expireIfUnfinished(e)
	steps := modelSteps
	if key.Dataset {
		steps = datasetSteps
	}
	for _, step := range steps {
		p := read(ctx, files, c.turnOf(ctx, owner), step)
		c.mu.Lock()
		e.parts = append(e.parts, p)
		c.mu.Unlock()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	// This also makes bytes positive, which marks the entry as finished.
	e.bytes = len(key.Directory)
	for _, p := range e.parts {
		e.bytes += p.size()
		if p.Incomplete {
			e.retryAt = time.Now().Add(retryInterval)
		}
	}
	c.bytes += e.bytes
	// Eviction is random, because a repeated listing that exceeds an LRU cache would never hit it.
	for other, old := range c.entries {
		if c.bytes <= maxCacheBytes {
			break
		}
		// An entry that is still being read has not been counted, and stays.
		if old != e && old.bytes > 0 {
			c.remove(other)
		}
	}
}

// expireIfUnfinished lets a later request replace an entry whose fill has panicked.
func (c *Cache) expireIfUnfinished(e *Entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.bytes == 0 {
		e.retryAt = time.Now().Add(retryInterval)
	}
}

func (c *Cache) remove(key Key) {
	c.bytes -= c.entries[key].bytes
	delete(c.entries, key)
}

// size estimates the memory of a part.
func (p *part) size() int {
	bytes := 400 + len(p.Card) + len(p.Task) + len(p.Library)
	for _, value := range p.Config {
		bytes += 64 + len(value)
	}
	for _, texts := range [][]string{p.Tags, p.Sources, p.Problems} {
		for _, text := range texts {
			bytes += 32 + len(text)
		}
	}
	return bytes
}

// Wait returns the metadata from the files that a caller may read. If reading is slow, the result is Incomplete.
func (e *Entry) Wait(mayRead func(name string) bool) Metadata {
	select {
	case <-e.done:
	case <-time.After(time.Until(e.deadline)):
	}
	e.cache.mu.Lock()
	parts := e.parts
	running := e.bytes == 0
	e.cache.mu.Unlock()
	m := merge(parts, mayRead)
	m.Incomplete = m.Incomplete || running
	return m
}
