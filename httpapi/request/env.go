package request

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"runtime"
	"sync/atomic"

	"github.com/valyala/fasthttp"

	"tiercel/httpapi/admission"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/meters"
	"tiercel/internal/data/changes"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/download"
	"tiercel/internal/data/pending"
	"tiercel/internal/data/releases"
	"tiercel/internal/env"
	"tiercel/internal/trust/permit"
)

// linkTurns bounds the calls of other clusters that hold content: usually 4 MiB each.
const linkTurns = 24

// releaseListings is the size of Env.ReleaseTurns, which has a turn for each request that reads all files of a large
// release. It allows a tenant three listings at a time.
const releaseListings = 4

// Env.ListingTurns has a turn for each listingBytes of Config.BatchMemory, and at least leastListings. A page of the
// longest paths takes a few times that while it is encoded.
const listingBytes, leastListings = 4 << 20, 4

// leastScans is the size of Env.ScanTurns on a node with few cores. It allows a tenant three scans at a time.
const leastScans = 4

// Env is what the requests of one server share. A streamed response may keep it after its call has ended.
type Env struct {
	Config  backend.Config
	Gateway backend.Gateway
	Meters  *meters.Metrics
	Traffic meters.Traffic
	Base    context.Context // of every request; ended when a shutdown gives up

	Gets, SmallPuts SharedTimeout

	names    atomic.Pointer[cachedNames]
	idPrefix string
	requests atomic.Uint64
	InFlight atomic.Int64 // for the metrics; gate has the limits
	Streams  atomic.Int64 // buffers that streamed responses hold
	Stopping atomic.Bool  // each connection ends after its next answer

	Gate      *admission.Gate
	Batches   *Memory      // for batches, buffered bodies and unread responses
	Spooled   *Memory      // on disk, for the rest
	anonymous *Memory      // for the bodies of requests without verified credentials
	operators *Memory      // for the responses to operators, before they use Batches
	ReadAhead *credit.Pool // bytes of the files that batch reads hold before their turn
	LinkTurns *credit.Pool // one for each call of another cluster that holds content
	ScanTurns *credit.Pool // one for each stored file that a push rereads, and for each publish that hashes

	ListingTurns *credit.Pool // one for each request that holds pages of the catalog
	ReleaseTurns *credit.Pool
	Leases       *releases.Leases
	leaseChanges *credit.Rate
	PendingSpace pending.Space
	Hashes       download.Hashes
	exports      permit.Exports
}

// NewEnv applies the defaults of cfg and registers the metrics of requests.
func NewEnv(base context.Context, cfg backend.Config, gw backend.Gateway) *Env {
	s := &Env{Config: cfg.WithDefaults(), Gateway: gw, Base: base, idPrefix: newIDPrefix()}
	s.names.Store(new(cachedNames))
	// Extend the node's own test with the server's slots and memory. While it is true, stalled transfers are cut
	// sooner.
	short := s.Config.Crowded
	s.Config.Crowded = func() bool {
		return s.Gate.Crowded() || s.Batches.short() || s.Spooled.short() || short()
	}
	if s.Config.Changes == nil {
		s.Config.Changes = changes.NewReader(gw, env.Live{})
	}
	s.Meters = meters.New(s.Config.Registry)
	rejected := func(resource string) func() { return s.Meters.Rejected.WithLabelValues(resource).Inc }
	s.Gate = admission.NewGate(s.Config.MaxRequests, rejected("preempted"))
	s.ReadAhead = credit.NewPool(env.Live{}, s.Config.BatchMemory/4)
	s.LinkTurns = credit.NewPool(env.Live{}, linkTurns)
	s.ReleaseTurns = credit.NewPool(env.Live{}, releaseListings)
	s.ListingTurns = credit.NewPool(env.Live{}, max(leastListings, s.Config.BatchMemory/listingBytes))
	s.Leases = releases.NewLeases(env.Live{})
	s.leaseChanges = &credit.Rate{Burst: leaseBurst}
	s.ScanTurns = credit.NewPool(env.Live{}, int64(max(leastScans, runtime.GOMAXPROCS(0)/2)))
	s.Batches = NewMemory("the memory for batches", s.Config.BatchMemory, rejected("batch_memory"))
	s.Spooled = NewMemory("the disk space for answers to batches", s.Config.SpoolBytes, rejected("batch_disk"))
	s.anonymous = NewMemory("the memory for anonymous requests", s.Config.BatchMemory/8, rejected("anonymous_memory"))
	s.operators = NewMemory("the memory for operators", s.Config.BatchMemory/8, nil)
	return s
}

// TurnsHeld returns how many turns of all pools are taken.
func (s *Env) TurnsHeld() (total int64) {
	for _, p := range []*credit.Pool{s.LinkTurns, s.ScanTurns, s.ListingTurns, s.ReleaseTurns} {
		held, _ := p.Use()
		total += held
	}
	return total
}

// BytesHeld returns how much memory and disk space requests hold, without file content.
func (s *Env) BytesHeld() int64 {
	return s.Batches.Held.Load() + s.Spooled.Held.Load() + s.anonymous.Held.Load() + s.operators.Held.Load()
}

func newIDPrefix() string {
	var b [5]byte
	_, _ = rand.Read(b[:]) // never fails (crypto/rand)
	return hex.EncodeToString(b[:]) + "-"
}

// closeIfStopping ends a connection after this answer if BeginShutdown was called.
func (s *Env) closeIfStopping(ctx *fasthttp.RequestCtx) {
	if s.Stopping.Load() {
		ctx.SetConnectionClose()
	}
}
