package httpapi

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"sync/atomic"

	"tiercel/httpapi/admission"
	"tiercel/internal/credit"
)

// linkTurns bounds the calls of other clusters that hold content: usually 4 MiB each.
const linkTurns = 24

// env is what the requests of one server share. A streamed response may keep it after its call has ended.
type env struct {
	cfg     Config
	gw      Gateway
	met     *httpMetrics
	traffic traffic
	base    context.Context // of every request; ended when a shutdown gives up

	gets, smallPuts sharedTimeout

	idPrefix string
	requests atomic.Uint64
	inFlight atomic.Int64 // for the metrics; gate has the limits
	streams  atomic.Int64 // large buffers that streamed responses hold
	stopping atomic.Bool  // each connection ends after its next answer

	gate      *admission.Gate
	batches   *memory      // for batches and the start of their answers
	spooled   *memory      // on disk, for the rest
	anonymous *memory      // for the bodies of requests without verified credentials
	linkTurns *credit.Pool // one for each call of another cluster that holds content
}

// newEnv applies the defaults of cfg and registers the metrics of requests.
func newEnv(base context.Context, cfg Config, gw Gateway) *env {
	s := &env{cfg: cfg.withDefaults(), gw: gw, base: base, idPrefix: newIDPrefix()}
	short := s.cfg.Crowded
	s.cfg.Crowded = func() bool {
		return s.gate.Crowded() || s.batches.short() || s.spooled.short() || short()
	}
	s.met = newMetrics(s.cfg.Registry)
	s.gate, s.linkTurns = admission.NewGate(s.cfg.MaxRequests), credit.NewPool(linkTurns)
	rejected := func(resource string) func() { return s.met.rejected.WithLabelValues(resource).Inc }
	s.batches = newMemory("the memory for batches", s.cfg.BatchMemory, rejected("batch_memory"))
	s.spooled = newMemory("the disk space for answers to batches", s.cfg.SpoolBytes, rejected("batch_disk"))
	s.anonymous = newMemory("the memory for anonymous requests", s.cfg.BatchMemory/8, rejected("anonymous_memory"))
	return s
}

func newIDPrefix() string {
	var b [5]byte
	_, _ = rand.Read(b[:]) // never fails (crypto/rand)
	return hex.EncodeToString(b[:]) + "-"
}
