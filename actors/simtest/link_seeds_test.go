package simtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// linkFaults happen to a site or to the line. Those that last end after d.
var linkFaults = []struct {
	name  string
	nodes bool // the site's own clients may notice it
	do    func(s *site, d time.Duration)
}{
	{"line cut", false, func(s *site, d time.Duration) { s.raise(&s.both.wan.cuts, d) }},
	{"line is rough", false, func(s *site, d time.Duration) { s.raise(&s.both.wan.rough, 2*d) }},
	{"master killed", true, func(s *site, _ time.Duration) { s.crash(s.masterOrAny(), false) }},
	{"master paused", true, func(s *site, d time.Duration) { s.masterOrAny().node.Pause(d) }},
	{"master cut off", true, func(s *site, _ time.Duration) { s.cutOff(s.masterOrAny()) }},
	{"site loses power", true, func(s *site, _ time.Duration) { s.crashAll(true) }},
	{"quota", false, func(s *site, _ time.Duration) { s.start(func(n *siteNode) { n.setQuota(3 * hugeBytes) }) }},
	{"switch", false, func(s *site, _ time.Duration) { s.operate("switched", (*siteNode).reverse) }},
	{"promotion during a cut", false, func(s *site, d time.Duration) {
		s.raise(&s.both.wan.cuts, d)
		s.operate("promoted", (*siteNode).promote)
	}},
}

func (s *site) raise(level *int, d time.Duration) {
	*level++
	s.world.At(d, func() { *level-- })
}

// operate starts an operator's request, and counts it if it succeeds.
func (s *site) operate(what string, request func(*siteNode) error) {
	s.start(func(n *siteNode) {
		if request(n) == nil {
			s.count(what)
		}
	})
}

// keepWriting lets clients make edits until the faults end, also while the site is a target.
func (s *site) keepWriting() {
	if !s.faultsEnded {
		s.start(func(n *siteNode) { n.changeAny() })
		s.world.At(s.duration(0, 400*time.Millisecond), s.keepWriting)
	}
}

// suffer runs the world through a few faults.
func (w *twoSites) suffer() {
	random := w.world.Rand()
	for range 1 + random.IntN(3) {
		w.world.Run(w.a.duration(0, 3*time.Second))
		s, fault := w.sites()[random.IntN(2)], linkFaults[random.IntN(len(linkFaults))]
		s.troubled = s.troubled || fault.nodes
		s.count(fault.name)
		fault.do(s, s.duration(200*time.Millisecond, 6*time.Second))
	}
	w.world.Run(w.a.duration(0, 3*time.Second))
}

// playLink plays one seed to its end and checks it.
func playLink(t *testing.T, seed uint64) *twoSites {
	w := newLinkSeed(t, seed)
	w.playLink()
	return w
}

func newLinkSeed(t *testing.T, seed uint64) *twoSites {
	p := linkParams{seed: seed, twoWay: seed%2 == 0, nodes: [...][2]int{{1, 1}, {3, 1}, {1, 3}, {1, 1}, {3, 3}}[seed%5]}
	p.releases, p.faulty, p.storedIndex = seed%11 > 3, true, usesStoredIndex(seed)
	p.knobs, p.encoding = seedKnobs(), drawEncoding(seed)
	if seed%7 < 2 {
		p.limit = 8 * pieceBytes
	}
	return newTwoSites(t, p)
}

func (w *twoSites) playLink() {
	p := w.params
	random := w.world.Rand()
	w.wan.delay = w.a.duration(time.Millisecond, 80*time.Millisecond)
	if i := random.IntN(3); i < 2 {
		w.sites()[i].setClocks(-year)
	}
	for range random.IntN(15) {
		w.a.must((*siteNode).changeAny)
		if p.twoWay {
			w.b.change(fmt.Sprint("shared/", random.IntN(10)), writing(smallBytes))
		}
	}
	for _, e := range w.edits { // the link does not know of earlier deletions
		if e.body == nil {
			e.ackedAt = 0
		}
	}
	if p.releases && random.IntN(2) == 0 {
		w.a.publish("r0", largeBytes)
	}
	w.addLink()
	if p.releases {
		for _, s := range w.sites() {
			s.keepPublishing()
			s.keepReading()
		}
	}
	w.a.keepWriting()
	w.b.keepWriting()
	w.suffer()
	if p.seed%3 == 0 {
		s := w.sites()[random.IntN(2)]
		backup := s.backUp()
		w.suffer()
		s.restore(backup, random.IntN(2) == 0)
	}
	w.suffer()
	w.a.faultsEnded, w.b.faultsEnded = true, true
	w.world.Run(8 * time.Second) // every fault of a node and every request has ended by then
	w.until("the line is well", func() bool { return w.wan.cuts+w.wan.rough == 0 })
	for _, s := range w.sites() {
		s.must(func(n *siteNode) error { return n.setQuota(0) })
	}
	_, conflicts := w.converge()
	w.a.fired["conflict"] = len(conflicts)
	w.a.countDropped()
	w.b.countDropped()
}

// Every fourth seed is played twice and must give the same trace.
func TestLinkSeeds(t *testing.T) {
	withReleases := 0
	sum := playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		w := playLink(t, seed)
		if seed%4 == 2 {
			require.Equal(t, w.world.TraceHash(), playLink(t, seed).world.TraceHash(),
				"the same seed gave two traces")
		}
		if w.params.releases {
			withReleases++
		}
		return w.a.fired
	})
	if withReleases > 1 {
		assert.NotZero(t, sum.fired["read in a"]+sum.fired["read in b"], "no read of a release has completed")
	}
	if sum.seeds >= 100 {
		for _, what := range []string{
			"conflict", "switched", "promoted", "volume dropped", "answer lost", "call arrives twice",
			"release published", "overtaken read in a", "overtaken read in b",
		} {
			assert.NotZero(t, sum.fired[what], "never seen: %s", what)
		}
	}
}
