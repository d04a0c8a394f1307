package placement

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	rules "tiercel/cluster/placement"
	"tiercel/messages"
)

func TestScorer_RanksTheWorkersForEachTier(t *testing.T) {
	for name, c := range map[string]struct {
		settings              *messages.Settings
		tiers                 []*messages.TierRow
		critical, rebuildable []string
	}{
		"by default, the disk type decides": {
			critical: []string{"nvme", "ssd", "hdd"}, rebuildable: []string{"hdd", "ssd", "nvme"},
		},
		"the weights are the cluster's": {
			settings: &messages.Settings{WeightFree: 1},
			critical: []string{"ssd", "hdd", "nvme"}, rebuildable: []string{"ssd", "hdd", "nvme"},
		},
		"a tier prefers a disk type": {
			tiers:    []*messages.TierRow{{Tier: 3, DiskPreference: "ssd"}},
			critical: []string{"nvme", "ssd", "hdd"}, rebuildable: []string{"ssd", "nvme", "hdd"},
		},
	} {
		p := New(Config{})
		p.round = &messages.VolumeRound{Status: &messages.ClusterStatusReply{
			Cluster: &messages.ClusterRow{
				Settings: c.settings, Tiers: c.tiers, License: &messages.LicenseRow{Level: "enterprise"},
			},
			WorkerNodes: []string{"hdd", "ssd"}, // nvme has joined since
			Workers:     []*messages.WorkerRow{{DiskType: "hdd"}, {DiskType: "ssd"}},
		}}
		p.SetWorkers(p.round.Status.WorkerNodes, p.round.Status.Workers)
		for i, node := range []string{"nvme", "hdd", "ssd"} {
			p.Space[node] = &rules.Space{
				Report: &messages.CapacityReport{DiskType: node, TotalBytes: 100, FreeBytes: uint64(50 + i)},
			}
		}
		order := make(map[uint32][]string)
		for _, ranking := range p.scores(time.Time{}, &messages.ScoreDisks{}).Rankings {
			for _, s := range ranking.Disks {
				order[ranking.Tier] = append(order[ranking.Tier], s.Disk)
			}
		}
		assert.Equal(t, c.critical, order[1], name)
		assert.Equal(t, c.rebuildable, order[3], name)
	}
}
