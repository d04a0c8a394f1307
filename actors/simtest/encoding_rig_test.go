package simtest

import (
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/tier"
	"tiercel/messages"
)

// encodingMix says how a seed uses encoding rules. The zero value is a seed without any.
type encodingMix struct {
	on      bool
	encrypt bool // all content, from the start
	hosts   int  // that a cluster has instead of three, so that tier 1 can be coded

	rewrites bool // keys are rotated and retired, and records are rewritten
	toggles  bool // rules switch encryption on and off
}

// drawEncoding gives rules to a quarter of the seeds. TIERCEL_ENCODING=all, half or none overrides that.
func drawEncoding(seed uint64) encodingMix {
	random, forced := rand.New(rand.NewPCG(seed, 0x656e636f)), os.Getenv("TIERCEL_ENCODING")
	if random.IntN(4) >= map[string]int{"": 1, "half": 2, "all": 4}[forced] {
		return encodingMix{}
	}
	return encodingMix{
		on: true, encrypt: random.IntN(3) > 0, hosts: [...]int{3, 4, 4, 5, 5, 6}[random.IntN(6)],
		rewrites: random.IntN(3) > 0,
	}
}

// nodes returns the size of a cluster that would have that many nodes without rules.
func (m encodingMix) nodes(usual int) int {
	if m.on && usual == 3 {
		return m.hosts
	}
	return usual
}

// startRules gives each directory a rule, and changes its scheme and compression up to twice within spaceHorizon.
func (s *site) startRules(dirs ...*directory) {
	mix, random := s.both.encoding, rand.New(rand.NewPCG(s.params.Seed, 0x72756c65))
	if !mix.on || len(s.hosts) == 0 {
		return
	}
	setting := func(rule *messages.EncodingRule) func(*siteNode) error {
		return func(n *siteNode) error {
			_, err := n.edge.SetEncoding(n.ctx, &messages.SetEncoding{Tenant: clientTenant, Rule: rule})
			return err
		}
	}
	s.must((*siteNode).activateKey)
	if mix.encrypt {
		s.must(setting(&messages.EncodingRule{Prefix: "/", Encrypt: true}))
	}
	for _, d := range dirs {
		for change := range 1 + random.IntN(3) {
			rule := &messages.EncodingRule{Prefix: d.prefix, Encrypt: mix.encrypt, Compress: !d.raw &&
				random.IntN(2) == 0}
			if mix.toggles && !d.raw {
				rule.Encrypt = random.IntN(2) == 0
			}
			if random.IntN(4) > 0 {
				rule.Erasure = uint32(drawScheme(random, tier.NewTable(tier.DefaultRows()).For(d.prefix), s.machines()))
			}
			if change == 0 {
				s.must(setting(rule))
			} else {
				at := time.Duration(random.Int64N(int64(spaceHorizon)))
				s.world.At(at, func() { s.operate("rule changed", setting(rule)) })
			}
		}
	}
	s.keepSearchingDisks()
}

func TestSpace_NoDiskHasEncryptedContentInClear(t *testing.T) {
	w := newSpaceWorld(t, spaceParams{
		seed: 4304, disk: largeDisk, dirs: []*directory{{prefix: "/models/", tier: 1}},
		mix: encodingMix{on: true, encrypt: true},
	})
	require.NoError(t, w.do(w.put("/models/a", 4000)))
	require.NoError(t, w.do(w.multipart("/models/b", 2, 2000)))
	w.run(searchEvery)
}
