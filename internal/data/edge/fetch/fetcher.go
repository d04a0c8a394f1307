package fetch

import (
	"context"
	"sync"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/cluster/reads"
	"tiercel/internal/env"
	"tiercel/messages"
)

// Config holds the limits of a Fetcher.
type Config struct {
	CacheBytes     int64   // 0: concurrent reads share their fetches, but nothing is kept
	ReadAheadBytes int64   // for all readers together; 0: no read-ahead
	Env            env.Env // nil: the real clock and goroutines
	Waits          pace.Waits
}

// Send asks a disk and returns exactly the requested bytes. It returns deadline_exceeded if the request
// makes no progress for the budget in its header.
type Send func(ctx context.Context, disk string, msg *messages.ReadExtent) (Reply, error)

// Reply is the answer of a disk.
type Reply struct {
	*messages.ReadExtentReply
	Memory runtime.Payload // has the body, and now belongs to the Fetcher; may be nil
}

// Stats counts bytes of content.
type Stats struct {
	Fetched         [reads.OtherDatacenter + 1]int64 // received, by the distance of the holder
	Hits, Misses    int64                            // delivered; a hit was fetched for another reader
	Hedged, Retried int64                            // requested again
	Cached, Limit   int64
}

// Fetcher is safe for concurrent use.
type Fetcher struct {
	cfg  Config
	send Send

	mu           sync.Mutex
	blocks       map[block][]*piece // in order, without overlap
	cache        cache
	small, large scheduler
	convoys      map[record][]*Reader // the sequential readers of each file
	sequential   int                  // readers in all convoys
	ahead        int64                // bytes that readers have prefetched and not passed
	readers      uint64               // id of the newest
	starting     []*attempt           // sent by unlock
	decoding     []*piece             // decoded by unlock
	ticking      bool
	stats        Stats
}

// New returns a Fetcher. It has goroutines and a timer only while requests are in flight.
func New(cfg Config, send Send) *Fetcher {
	cfg.Env = env.OrLive(cfg.Env)
	f := &Fetcher{cfg: cfg, send: send, blocks: map[block][]*piece{}, convoys: map[record][]*Reader{}}
	f.cache = cache{limit: cfg.CacheBytes, evicted: f.evict, ghosts: map[ghost]int{}}
	f.small = newScheduler(f, reads.SmallBytes)
	f.large = newScheduler(f, reads.BlockBytes)
	return f
}

// Stats returns the current counts.
func (f *Fetcher) Stats() Stats {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.stats
	s.Cached = f.cache.bytes()
	s.Limit = f.cache.limit
	return s
}

// ErrPanicked is the result of a read whose goroutine has panicked. The Env logs the panic.
var ErrPanicked = model.Errorf(model.CodeInternal, "read", "internal error; the log of this node says more")

// unlock releases the mutex, and sends the requests that have become possible while it was held.
func (f *Fetcher) unlock() {
	starting, decoding := f.dispatchAndUnlock()
	for _, p := range decoding {
		f.cfg.Env.Go(func() { f.decode(p) })
	}
	for _, a := range starting {
		f.cfg.Env.Go(func() {
			var reply Reply
			var err error = ErrPanicked // unless send returns
			defer func() {
				f.mu.Lock()
				defer f.unlock()
				a.piece.scheduler.onReply(a, reply, err)
			}()
			reply, err = f.send(a.ctx, a.holder.Disk, a.request())
		})
	}
}

func (f *Fetcher) dispatchAndUnlock() (starting []*attempt, decoding []*piece) {
	defer f.mu.Unlock()
	f.small.dispatch()
	f.large.dispatch()
	starting = f.starting
	decoding = f.decoding
	f.starting = nil
	f.decoding = nil
	if !f.ticking && f.small.inFlight.Len()+f.large.inFlight.Len() > 0 {
		f.ticking = true
		f.cfg.Env.After(reads.MinHedgeDelay, f.tick)
	}
	return starting, decoding
}

// locked calls do with the mutex held.
func (f *Fetcher) locked(do func()) {
	f.mu.Lock()
	defer f.unlock()
	do()
}

// tick makes the decisions that depend on the age of requests.
func (f *Fetcher) tick() {
	f.mu.Lock()
	defer f.unlock()
	f.ticking = false
	// The wait is sampled: each queued piece counts as having waited for the whole tick.
	f.cfg.Waits.Add(pace.HolderWindow, len(f.small.queue)+len(f.large.queue), reads.MinHedgeDelay)
	f.small.hedge()
	f.large.hedge()
}
