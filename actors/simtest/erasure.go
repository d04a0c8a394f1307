package simtest

import (
	"math/rand/v2"
	"path"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// erasureMinBytes is the setting erasure.min_record_bytes with Params.Erasure. Most records of clients are larger.
const erasureMinBytes = 300

// drawScheme returns a scheme that a tier allows on that many hosts, or Replicated if there is none.
func drawScheme(random *rand.Rand, t model.Tier, hosts int) model.Scheme {
	parity := 2
	if t == model.TierImportant && (hosts == 3 || random.IntN(3) > 0) {
		parity = 1
	}
	if t == model.TierRebuildable || hosts < model.MinDataFragments+parity {
		return model.Replicated
	}
	return model.SchemeOf(model.MinDataFragments+random.IntN(hosts-parity-1), parity)
}

// machines returns the number of separate hosts.
func (s *story) machines() int {
	labels := make(map[string]bool)
	for _, h := range s.currentHosts() {
		labels[h.label()] = true
	}
	return len(labels)
}

// useScheme makes clients ask for a scheme in a directory, and returns the request that sets its rule. If that is lost,
// the clients act like an edge with an outdated rule, and their records are converted.
func (s *story) useScheme(h *messages.Header, dir string, scheme model.Scheme) *messages.EditVersions {
	s.schemes[dir] = scheme
	return &messages.EditVersions{Header: h, Kind: &messages.EditVersions_Encoding{Encoding: &messages.SetEncoding{
		Tenant: clientTenant, Rule: &messages.EncodingRule{Prefix: dir, Erasure: uint32(scheme)},
		Remove: !scheme.Coded(),
	}}}
}

// erasureOf returns what clients set FileAttributes.erasure to.
func (s *story) erasureOf(file string) uint32 { return uint32(s.schemes[dirOf(file)]) }

func dirOf(file string) string { return path.Dir(file) + "/" }

// scheduleSchemes gives tiers 1 and 2 a scheme, and changes or removes it up to twice.
func (s *story) scheduleSchemes(horizon time.Duration) {
	if !s.params.Erasure {
		return
	}
	random := rand.New(rand.NewPCG(s.params.Seed, 0x65726173))
	for g, t := range []model.Tier{model.TierCritical, model.TierImportant} {
		for change := range 1 + random.IntN(3) {
			var at time.Duration
			scheme := drawScheme(random, t, s.machines())
			if change > 0 {
				at = time.Duration(random.Int64N(int64(horizon)))
				scheme = [...]model.Scheme{scheme, scheme, model.Replicated}[random.IntN(3)]
			}
			s.world.At(at, func() { s.sendRequest(s.useScheme(s.header(), dirOf(pathOf(g, 0)), scheme)) })
		}
	}
}
