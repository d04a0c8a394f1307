package simtest

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func drawUploads(seed uint64) combination {
	random := rand.New(rand.NewPCG(seed, 0x75706c64))
	c := combination{
		spaceParams: spaceParams{
			seed: seed, nodes: [...]int{1, 3, 3}[random.IntN(3)], disk: largeDisk, storedIndex: usesStoredIndex(seed),
			knobs: seedKnobs(), shrinkBy: [...]int{7, 10, 11, 11}[random.IntN(4)], backupKeep: time.Second,
			hardware: drawsHardware(seed),
			dirs: []*directory{
				{prefix: "/models/", tier: 1}, {prefix: "/sessions/", tier: 2}, {prefix: "/cache/", tier: 3},
			},
		},
		uploadWaves: 3, copies: true, slowReaders: true, faults: random.IntN(4) > 0,
	}
	if c.shrinkBy < 10 { // parts have several blocks, and the transport does not copy them
		c.uploadWaves = 1
	}
	if random.IntN(3) > 0 {
		c.mix = encodingMix{on: true, hosts: 4, encrypt: random.IntN(2) == 0}
		c.mix.rewrites, c.mix.toggles = c.mix.encrypt, !c.mix.encrypt && random.IntN(2) == 0
	}
	return c
}

// startUploads schedules waves of concurrent uploads and batches. Each wave competes for the backlog and the memory of
// one node, and may meet a fault.
func (s *spaceSeed) startUploads() {
	random := s.world.Rand()
	for range s.on.uploadWaves {
		s.world.At(s.a.duration(0, spaceHorizon*3/4), func() {
			h := s.a.anyHost()
			for range 1 + random.IntN(12) {
				s.world.At(s.a.duration(0, 20*time.Millisecond), func() { s.uploadAny(h) })
			}
			if s.on.faults {
				s.world.At(s.a.duration(0, 40*time.Millisecond), func() { s.disturbUploads(h) })
			}
		})
	}
}

// disturbUploads prefers faults after which a write succeeds elsewhere, while an actor of h still has its buffer.
func (s *spaceSeed) disturbUploads(h *host) {
	s.a.troubled = true
	switch draw := s.world.Rand().IntN(5); {
	case draw == 0 || !h.node.Up():
		s.crashSomething()
	case draw <= 2:
		h.stallWorker(s.a.duration(2*time.Second, 8*time.Second))
	default:
		h.anyDisk().Hang(s.a.duration(2*time.Second, 6*time.Second))
	}
}

// stallWorker stalls the worker and all its children.
func (h *host) stallWorker(d time.Duration) {
	for _, path := range h.node.Actors() {
		if strings.HasPrefix(path, messages.WorkerPath) {
			h.node.Stall(path, d)
		}
	}
}

// TestUploadSeeds plays space seeds with shrunk thresholds and waves of uploads. Every sixteenth seed is played twice.
func TestUploadSeeds(t *testing.T) {
	sum := playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		w := playSpace(t, drawUploads(seed))
		if seed%16 == 4 {
			require.Equal(t, w.world.TraceHash(), playSpace(t, drawUploads(seed)).world.TraceHash(),
				"the same seed gave two traces")
		}
		return w.a.fired
	})
	if sum.seeds < 100 && !sum.wholeList {
		return // too few to meet everything for certain
	}
	for _, what := range []string{
		"upload", "item of a batch", "concurrent part", "compressed part", "encrypted part", "coded manifest",
		"wait for upload_turn", "wait for body_memory", "wait for upload_window",
		"body held", "deferred part", "upload dropped", "broken body", "stalled client",
		"digest checked", "read without the key", "key rotated", "key retired", "outcome unknown",
	} {
		assert.NotZero(t, sum.fired[what], "never seen: %s", what)
	}
}

// Each write is acknowledged while a slow link or a stalled worker has yet to read its body.
func TestUpload_ABufferIsNotReusedWhileAnActorHoldsIt(t *testing.T) {
	seed := uint64(1)
	for !sharesMessages(2 * seed) {
		seed++
	}
	held := 0
	for i := range 3 { // one of them is a primary
		s := &spaceSeed{spaceWorld: newSpaceWorld(t, spaceParams{
			seed: seed, nodes: 3, disk: largeDisk, dirs: []*directory{{prefix: "/sessions/", tier: 2}},
			knobs: regexp.MustCompile("none"), shrinkBy: 7,
		})}
		h := s.a.hosts[i]
		put := func(size int) {
			r, began := s.put(fmt.Sprint("/sessions/", len(s.model.files)), size), s.now()
			r.files[0].changedAt = forever
			s.callOn(h, func(n *siteNode) error {
				result, err := r.send(n)
				s.recordOutcome(r, began, result, err)
				return err
			}, nil)
		}
		s.a.troubled = true
		h.node.SetBandwidth(1 << 20)
		for range 4 {
			put(60 << 10)
			s.run(time.Second)
		}
		h.stallWorker(12 * time.Second)
		for range 3 {
			put(1 << 10)
			put(70 << 10)
			s.sendBatch(h)
		}
		s.run(15 * time.Second)
		held += s.a.fired["body held"]
	}
	require.NotZero(t, held)
}
