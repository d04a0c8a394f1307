package placement

import (
	"cmp"
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// Weights of the four terms; they sum to 1.
type Weights struct{ Free, Disk, Load, Latency float64 }

// DefaultWeights are those of docs/design.md "Placement".
func DefaultWeights() Weights { return Weights{Free: 0.40, Disk: 0.30, Load: 0.20, Latency: 0.10} }

// Check returns an error unless each weight is in 0..1 and they sum to 1.
func (w Weights) Check() error {
	sum := 0.0
	for _, share := range [...]float64{w.Free, w.Disk, w.Load, w.Latency} {
		// The negated form also rejects NaN.
		if !(share >= 0 && share <= 1) {
			return model.Errorf(model.CodeInvalidArgument, "placement weights", "each weight must be between 0 and 1")
		}
		sum += share
	}
	if sum < 0.999 || sum > 1.001 {
		return model.Errorf(model.CodeInvalidArgument, "placement weights",
			"the weights sum to %.3f; they must sum to 1", sum)
	}
	return nil
}

// WeightsOf returns the weights in the settings, or the default ones if those are invalid.
func WeightsOf(s *messages.Settings) Weights {
	w := Weights{
		Free: s.GetWeightFree(), Disk: s.GetWeightDisk(), Load: s.GetWeightLoad(), Latency: s.GetWeightLatency(),
	}
	if w.Check() != nil {
		return DefaultWeights()
	}
	return w
}

const (
	// unknown stands for a term that was never measured. Terms range from 0 to 1, and more is better.
	unknown = 0.5
	// farAway is the latency from which on the term is 0.
	farAway = 20 * time.Millisecond
)

// diskMatch is how well a type of disk suits a tier: SSD first for tiers 1 and 2, HDD first for tier 3 (docs/design.md
// "Tiers"), unless the tier's row specifies a preference.
func diskMatch(t model.Tier, preference, diskType string) float64 {
	type match struct{ nvme, ssd, hdd float64 }
	m := match{1, 0.9, 0}
	switch t {
	case model.TierImportant:
		m = match{1, 0.95, 0.5}
	case model.TierRebuildable:
		m = match{0.1, 0.3, 1}
	}
	switch preference {
	case "nvme":
		m = match{1, 0.5, 0}
	case "ssd":
		m = match{1, 1, 0}
	case "hdd":
		m = match{0.1, 0.3, 1}
	case "any":
		m = match{1, 1, 1}
	}
	switch diskType {
	case "nvme":
		return m.nvme
	case "ssd":
		return m.ssd
	case "hdd":
		return m.hdd
	}
	return unknown
}

// score weighs one disk for a tier; preference is a type of disk, any, or empty for the tier's own.
func score(t model.Tier, preference string, d *Disk, by Weights) *messages.DiskScore {
	s := &messages.DiskScore{
		Disk: d.ID, DiskType: diskMatch(t, preference, d.DiskType), Load: unknown, Latency: unknown,
	}
	if d.Total > 0 {
		s.Free = min(1, float64(d.Free)/float64(d.Total))
		// The score falls by this much for each byte that is added, so a plan can correct it without a new ranking.
		s.CostPerByte = by.Free / float64(d.Total)
	}
	sum := func() float64 { return by.Free*s.Free + by.Disk*s.DiskType + by.Load*s.Load + by.Latency*s.Latency }
	// Load and latency are still unknown here, and so are equal for all disks.
	s.StableScore = sum()
	// A negative load means that it is not known.
	if d.IOLoad >= 0 {
		s.Load = 1 - min(1, d.IOLoad)
	}
	if d.HasLatency {
		s.Latency = 1 - min(1, float64(max(0, d.Latency))/float64(farAway))
	}
	s.Score = sum()
	return s
}

// Rank scores the disks for each tier and orders them, the best first. Only the placement actor calls it.
func Rank(disks []Disk, tiers []*messages.TierRow, by Weights) (rankings []*messages.TierRanking) {
	for _, t := range model.Tiers {
		scores := make([]*messages.DiskScore, len(disks))
		preference := tier.Preference(tiers, t)
		for i := range disks {
			scores[i] = score(t, preference, &disks[i], by)
		}
		slices.SortFunc(scores, func(a, b *messages.DiskScore) int {
			return cmp.Or(cmp.Compare(b.Score, a.Score), cmp.Compare(a.Disk, b.Disk))
		})
		rankings = append(rankings, &messages.TierRanking{Tier: uint32(t), Disks: scores})
	}
	return rankings
}

// Ranking is the result of Rank, indexed by tier and disk.
type Ranking map[model.Tier]map[string]*messages.DiskScore

// RankingOf indexes the rankings in the placement actor's reply.
func RankingOf(rankings []*messages.TierRanking) Ranking {
	r := make(Ranking)
	for _, ranking := range rankings {
		byDisk := make(map[string]*messages.DiskScore, len(ranking.Disks))
		for _, s := range ranking.Disks {
			byDisk[s.Disk] = s
		}
		r[model.Tier(ranking.Tier)] = byDisk
	}
	return r
}
