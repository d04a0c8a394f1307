package simtest

import (
	"math/rand/v2"
	"path"
	"slices"
	"time"

	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/erasure"
)

// erasureMinBytes is the setting erasure.min_record_bytes with Params.Erasure. Most records of clients are larger.
const erasureMinBytes = 300

// drawScheme returns a scheme that a tier allows on that many hosts, or Replicated if there is none.
func drawScheme(random *rand.Rand, t model.Tier, hosts int) model.Scheme {
	parity := 2
	// Tier 1 needs two parity fragments. Tier 2 may have one, and three hosts have no room for more.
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

// scheduleSchemes gives tiers 1 and 2 a scheme, and changes or removes it up to twice. Some seeds also get a
// large file, and some lose two disks.
func (s *story) scheduleSchemes(horizon time.Duration) {
	if !s.params.Erasure {
		return
	}
	random := rand.New(rand.NewPCG(s.params.Seed, 0x65726173))
	// replace destroys the first machine, and schedules destroyAnother. Five machines have five voters, whose majority
	// survives both. A corrupted copy would be a third loss, so it cancels the plan.
	losesTwo := s.machines() >= 5 && s.params.FaultCount > 0 && s.params.KeptFiles == 0 && random.IntN(2) == 0
	if losesTwo {
		s.world.At(s.duration(horizon/4, horizon*3/4), func() {
			if s.world.Elapsed() >= s.noFaultsUntil && len(s.corruptedOn) == 0 {
				s.replace()
			}
		})
	}
	// Half of the seeds store a large file in group 0 or 1, which are the directories of tiers 1 and 2. Runs with a
	// quota do not.
	if g := random.IntN(4); g < 2 && !s.quotas { // it would use up the limit
		s.world.At(s.duration(time.Millisecond, horizon/4), func() { s.putStriped(g) })
	}
	for g, t := range []model.Tier{model.TierCritical, model.TierImportant} {
		if losesTwo {
			t = model.TierCritical // for two parity fragments
		}
		for change := range 1 + random.IntN(3) {
			var at time.Duration
			scheme := drawScheme(random, t, s.machines())
			// The first rule is set immediately. A later change comes at a random time, and removes it with a chance of
			// one in three.
			if change > 0 {
				at = time.Duration(random.Int64N(int64(horizon)))
				scheme = [...]model.Scheme{scheme, scheme, model.Replicated}[random.IntN(3)]
			}
			s.world.At(at, func() { s.sendRequest(s.useScheme(s.header(), dirOf(pathOf(g, 0)), scheme)) })
		}
	}
}

func stripedPath(group int) string { return dirOf(pathOf(group, 0)) + "striped" }

// putStriped stores a record of two stripes. No client overwrites it, so it is repaired, moved and converted.
func (s *story) putStriped(group int) {
	file := stripedPath(group)
	random := s.world.Rand()
	scheme := model.Scheme(s.erasureOf(file))
	if !scheme.Coded() {
		return
	}
	// One full stripe, and a second whose size ranges from a byte to a block. The shift makes tiny ones likely.
	s.sendFile(file, scheme.Data()*erasure.BlockBytes+1+random.IntN(erasure.BlockBytes>>random.IntN(16)))
}

// destroyAnother destroys a second machine before or during the repair of the first, if invariant 1 covers that.
func (s *story) destroyAnother() {
	if s.faultsEnded || s.world.Elapsed() < s.noFaultsUntil {
		return
	}
	victims := slices.DeleteFunc(s.currentHosts(), func(h *host) bool { return !s.survivesWithout(h) })
	if len(victims) > 0 {
		s.count("second disk destroyed")
		s.destroy(victims[s.world.Rand().IntN(len(victims))])
		s.world.At(time.Minute, s.releaseBrake)
	}
}

// releaseBrake plays the operator who releases the storm brake, which pauses repair when many workers vanish together.
// It checks every ten seconds, and acts only after the faults have ended.
func (s *story) releaseBrake() {
	if c := s.masterCatalog(); s.faultsEnded && c != nil && c.Cluster().GetBrake().GetEngaged() {
		s.sendRequest(&messages.ReleaseBrake{Header: s.header()})
	}
	s.world.At(10*time.Second, s.releaseBrake)
}

// survivesWithout reports whether the other hosts have a majority of the log, and a replica or k fragments of each
// volume of tiers 1 and 2.
func (s *story) survivesWithout(victim *host) bool {
	c := s.catalogAt(0)
	stays := func(h *host) bool { return h != nil && h != victim && !h.gone }
	votes := func(id uint64) bool {
		return slices.ContainsFunc(s.hosts, func(h *host) bool {
			return stays(h) && h.data != nil && h.data.Dir.Identity().RaftID == id
		})
	}
	// Hosts may have applied different configurations of the log, and each of them must keep a majority.
	lacksQuorum := func(h *host) bool { return h.node.Up() && h.catalog != nil && !logconf.Quorum(h.conf(), votes) }
	if c == nil || slices.ContainsFunc(s.currentHosts(), lacksQuorum) {
		return false
	}
	return !slices.ContainsFunc(c.Volumes(), func(row *messages.VolumeRow) bool {
		needed := model.Tier(row.Tier) != model.TierRebuildable &&
			(row.LiveBytes > 0 || row.State == messages.VolumeState_OPEN)
		return needed && row.Tolerates(func(m *messages.VolumeMember) bool {
			// A member that a job has added, or that has reported no copy after a recovery (Absent), counts only once
			// it is verified. Tolerates is negative if the members that count are too few to read the volume.
			return stays(s.hostOf(m.Disk)) && s.corruptedOn[row.Id] != m.Disk && !m.Damaged &&
				(m.Verified || (m.Job == 0 && !m.Absent))
		}) < 0
	})
}
