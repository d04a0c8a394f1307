package simtest

import (
	"context"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// encodingMix says how a seed uses encoding rules. The zero value is a seed without any.
type encodingMix struct {
	on      bool
	encrypt bool // all content, from the start
	hosts   int  // that a cluster has instead of three, so that tier 1 can be coded
}

// drawEncoding gives rules to a quarter of the seeds. TIERCEL_ENCODING=all or none overrides that.
func drawEncoding(seed uint64) encodingMix {
	random, forced := rand.New(rand.NewPCG(seed, 0x656e636f)), os.Getenv("TIERCEL_ENCODING")
	if random.IntN(4) != 0 && forced != "all" || forced == "none" {
		return encodingMix{}
	}
	return encodingMix{on: true, encrypt: random.IntN(3) > 0, hosts: [...]int{3, 4, 4, 5, 5, 6}[random.IntN(6)]}
}

// nodes returns the size of a cluster that would have that many nodes without rules.
func (m encodingMix) nodes(usual int) int {
	if m.on && usual == 3 {
		return m.hosts
	}
	return usual
}

// siteKeys is a keyring with one key, which differs between sites.
type siteKeys struct{ model.Key }

func (s *site) keys() siteKeys {
	return siteKeys{model.Key{ID: model.KeyID(s.name[0]), Secret: &[32]byte{s.name[0]}}}
}

func (k siteKeys) Active(context.Context, string, string) (model.Key, error) { return k.Key, nil }

func (k siteKeys) ByID(id model.KeyID) (model.Key, error) {
	if id != k.ID {
		return model.Key{}, model.Errorf(model.CodeUnavailable, "read", "key %d belongs to another site", id)
	}
	return k.Key, nil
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
	if mix.encrypt {
		s.must(s.activateKey)
		s.must(setting(&messages.EncodingRule{Prefix: "/", Encrypt: true}))
	}
	for _, d := range dirs {
		for change := range 1 + random.IntN(3) {
			rule := &messages.EncodingRule{Prefix: d.prefix, Encrypt: mix.encrypt, Compress: !d.raw &&
				random.IntN(2) == 0}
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

func (s *site) activateKey(n *siteNode) error {
	key := &messages.KeyVersion{Name: model.DefaultKeyName, Version: 1, Id: uint64(s.keys().ID)}
	_, err := n.Ask(n.ctx, n.Local(gatewayPath), &messages.EditKeys{
		Header: &messages.Header{BudgetMs: 30_000},
		Kind:   &messages.EditKeys_Key{Key: &messages.ChangeKey{Activate: key}},
	})
	return err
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
