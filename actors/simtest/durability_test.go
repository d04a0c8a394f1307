package simtest

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// inRacks returns a host with equal disks for each letter, which names its rack.
func inRacks(racks string, disks int) (machines []machine) {
	for _, rack := range racks {
		machines = append(machines, machine{"d", string(rack), "ssd", slices.Repeat([]diskModel{usedDisk}, disks)})
	}
	return machines
}

func (w *rackWorld) storeAll(dir string, count, size int) {
	w.t.Helper()
	results := w.concurrently(count, func(n *siteNode, _ int) error { return w.store(n, dir, size) })
	require.NoError(w.t, errors.Join(results...))
}

// requireSurvival requires that each file survives exactly these losses, apart from the log.
func (w *rackWorld) requireSurvival(want losses) census {
	w.t.Helper()
	all := w.takeCensus()
	for _, path := range all.paths() {
		require.Equal(w.t, want, w.survives(share.readable, all[path]...), "%s: %v", path, all[path])
	}
	return all
}

func TestDurability_FragmentsStayIfReplicasWouldSurviveLess(t *testing.T) {
	w := newRackWorld(t, 6201, nil, inRacks("aaaaaa", 1)...)
	w.setRule("/sessions/", model.SchemeOf(3, 3), false)
	w.checkAtRest()
	w.storeAll("/sessions/", 4, wholePartsBytes+128)
	w.requireSurvival(losses{3, 3, 0, 0})
	w.stop(w.a.hosts[5])
	w.watch(30 * time.Second)
	w.requireSurvival(losses{2, 2, 0, 0})
}

func TestDurability_AnAbsentHostOfThreeCausesReplicasButNoConversion(t *testing.T) {
	scheme, err := model.SchemeOf(4, 2).WithPerHost(2)
	require.NoError(t, err)
	w := newRackWorld(t, 6202, nil, inRacks("aaa", 3)...)
	w.setRule("/models/", scheme, false)
	w.checkAtRest()
	w.storeAll("/models/", 4, wholePartsBytes+128)
	before := w.requireSurvival(losses{2, 1, 0, 0})

	w.stop(w.a.hosts[2])
	w.storeAll("/models/", 2, 1000)
	w.watch(30 * time.Second)
	all := w.takeCensus()
	for _, path := range all.paths() {
		if before[path] == nil {
			require.Equal(t, losses{1, 1, 0, 0}, w.survives(share.readable, all[path]...), "%v", all[path])
		}
		for i, record := range before[path] {
			require.Equal(t, record.volume.Id, all[path][i].volume.Id, "%s was converted", path)
		}
	}
	w.a.hosts[2].turnOn()
	w.watch(20 * time.Second)
	require.True(t, w.a.storedAs(scheme))
	w.requireSurvival(losses{2, 1, 0, 0})
}

func TestDurability_NoAmountOfDamageStopsTheSalvage(t *testing.T) {
	for name, tc := range map[string]struct {
		volumeBytes         uint64
		files, size, spread int // spread is the least number of damaged volumes
	}{
		"hundreds of bad records": {1 << 20, 700, 20, 1},
		"many damaged volumes":    {4 << 10, 300, 400, 17},
	} {
		t.Run(name, func(t *testing.T) {
			tune := func(opt *actors.Options) { opt.MaxVolumeBytes = tc.volumeBytes }
			w := newRackWorld(t, 6203, tune, inRacks("aa", 1)...)
			for range tc.files / 10 {
				w.storeAll("/sessions/", 10, tc.size)
			}
			w.join(inRacks("a", 1)...)
			w.checkAtRest()
			w.stop(w.a.hosts[1])
			all, damaged := w.takeCensus(), map[uint64]bool{}
			var intact []string
			for i, path := range all.paths() {
				if record := all[path][0]; i%5 > 0 {
					w.corrupt(path, record, record.only(share.readable).shares)
					damaged[record.volume.Id] = true
				} else {
					intact = append(intact, path)
				}
			}
			require.GreaterOrEqual(t, len(damaged), tc.spread)
			w.order(&messages.StartScrub{})
			w.checkAtRest()
			all = w.takeCensus()
			for _, path := range intact {
				require.Equal(t, losses{1, 1, 0, 0}, w.survives(share.readable, all[path]...), path)
			}
		})
	}
}

// New coded volumes avoid the full disk, and so lose a rack. Replicas would keep it, but no rule asks for them.
func TestDurability_ACodedMoveWaitsForItsWidestVolume(t *testing.T) {
	w := newRackWorld(t, 6220, nil, inRacks("aaabb", 1)...)
	w.setRule("/models/", model.SchemeOf(2, 2), false)
	w.checkAtRest()
	w.storeAll("/models/", 6, wholePartsBytes)
	before := w.requireSurvival(losses{2, 2, 1, 0})
	w.fillDisk(w.a.hosts[4].disks[0])
	w.watch(20 * time.Second)
	w.thinOut()
	path := w.takeCensus().paths()[0]
	old := before[path][0].volume.Id
	w.until("the volume retires", func() bool {
		row, _ := w.newest().catalog.Volume(old)
		return row.GetState() == messages.VolumeState_RETIRING
	})
	w.watch(3 * time.Second) // less than the rest after a failed pass
	moved := w.requireSurvival(losses{2, 2, 1, 0})[path][0].volume
	require.True(t, moved.Id != old && moved.Widest && moved.Scheme().Coded(), "%v", moved)
}

func TestDurability_CompactionKeepsARackWhoseOnlyDiskIsAvoided(t *testing.T) {
	for name, fault := range map[string]func(*rackWorld, *disk){
		"full": (*rackWorld).fillDisk, "slow": (*rackWorld).slowDisk,
	} {
		t.Run(name, func(t *testing.T) {
			w := newRackWorld(t, 6204, nil, inRacks("aaab", 1)...)
			w.watch(3 * time.Second)
			w.storeAll("/models/", 12, 1000)
			before := w.requireSurvival(losses{2, 2, 1, 0})
			fault(w, w.a.hosts[3].disks[0])
			w.watch(20 * time.Second)
			w.thinOut()
			w.watch(30 * time.Second)
			all, moved := w.requireSurvival(losses{2, 2, 1, 0}), 0
			for _, path := range all.paths() {
				if v := all[path][0].volume; v.Id != before[path][0].volume.Id && v.Widest {
					moved++
				}
			}
			require.NotZero(t, moved, "no file was moved to a widest volume: %v", all)
		})
	}
}

func TestDurability_FragmentsAndVotesSpreadToRacksThatAreInstalledLater(t *testing.T) {
	w := newRackWorld(t, 6205, nil, inRacks("aaabbb", 1)...)
	w.setRule("/models/", model.SchemeOf(4, 2), false)
	w.checkAtRest()
	w.storeAll("/models/", 4, wholePartsBytes+128)
	w.join(inRacks("ccc", 1)...)
	w.checkAtRest()
	w.requireSurvival(losses{2, 2, 1, 0})
	w.checkWhatIf([]string{"rack:d/a"})
	require.Zero(t, w.a.fired["quorum lost"])
}

func TestDurability_ATierMoveWaitsForAllNewCopies(t *testing.T) {
	w := newRackWorld(t, 6206, nil, inRacks("aa", 1)...)
	w.watch(2 * time.Second)
	w.storeAll("/models/", 8, 100)
	for _, h := range w.a.hosts {
		h.node.DelayMessages(func(message string) time.Duration {
			if strings.HasSuffix(message, ".ReplicateRecords") {
				return 500 * time.Millisecond
			}
			return 0
		})
	}
	w.moveByRule("/models/", 2)
	w.watch(15 * time.Second)
	require.EqualValues(t, 2, w.requireSurvival(losses{1, 1, 0, 0})["/models/1"][0].volume.Tier)
}

func TestDurability_TheDataDirectoryOfANewMasterIsNoContentDisk(t *testing.T) {
	w := newRackWorld(t, 6207, nil, inRacks("aaa", 1)...)
	w.checkAtRest()
	old := w.a.master()
	w.stop(old)
	w.until("another node is master", func() bool { return w.a.master() != old })
	row, _ := w.newest().catalog.Worker(string(w.a.master().name))
	require.True(t, row.MetadataOnly)
}

// This tests the checker. The file lacks its third replica, so the extra one of a move is within the tier's number.
func TestDurability_TheEndOfAMoveWithinAHostIsNoStepDown(t *testing.T) {
	w := newRackWorld(t, 6208, nil, inRacks("aaa", 2)...)
	w.watch(3 * time.Second)
	from, to, other := w.a.hosts[0].disks[0], w.a.hosts[0].disks[1], w.a.hosts[1].disks[0]
	observe := func(disks ...*disk) {
		record := shareSet{layout: layoutOf(1, model.Replicated), volume: &messages.VolumeRow{Id: 1, Tier: 1}}
		for i, d := range disks {
			record.shares = append(record.shares, share{disk: d, piece: i, intact: true, trusted: true})
		}
		all := w.takeCensus()
		all["/models/moved"] = []shareSet{record}
		w.checkNoStepDown(all)
	}
	observe(from, other)
	observe(from, other, to)
	observe(other, to)
	require.Empty(t, w.a.bad)

	delete(w.baseline, "/models/moved")
	observe(from)
	observe(from, to)
	observe(from, to, other) // a host that is gained during a move must be kept
	observe(from, to)
	require.Len(t, w.a.bad, 1)
	require.Contains(t, w.a.bad[0], "step down: /models/moved survived [1 1 0 0], and now [1 0 0 0]")
}

// This tests the checker. It blamed a move for a failed disk that was logged 9 ms after the move had ended.
func TestDurability_StepsAreCheckedJustBeforeAFaultIsLogged(t *testing.T) {
	w := newRackWorld(t, 6209, nil, inRacks("abc", 1)...)
	w.watch(3 * time.Second)
	lost := w.a.hosts[2]
	require.NotEqual(t, lost.name, w.a.master().name)
	w.stop(lost)
	// The condition is evaluated after every event. A check sets the baseline, which is cleared until the last event.
	require.True(t, w.world.RunUntil(func() bool {
		if row, _ := w.newest().catalog.Worker(string(lost.name)); row.State != messages.WorkerState_HEALTHY {
			return true
		}
		delete(w.baseline, theLog)
		return false
	}, time.Minute))
	require.Contains(t, w.baseline, theLog)
}

// A sole voter answered such lookups directly from its catalog, without the faults that the master had detected. With
// more voters, the announcement of those faults can be later than the log.
func TestDurability_AReceiptCountsNoDiskWhoseFailureIsLogged(t *testing.T) {
	for _, racks := range []string{"a", "abc"} {
		w := newRackWorld(t, 6210, nil, inRacks(racks, 2)...)
		w.insist(func(n *siteNode) error { return w.store(n, "/cache/", 1) })
		failed := w.takeCensus()["/cache/1"][0].shares[0].disk
		failed.destroy()
		require.True(t, w.world.RunUntil(func() bool {
			row, _ := w.newest().catalog.Worker(string(failed.host.name))
			return row.Disk(failed.id()).State != messages.DiskState_DISK_HEALTHY
		}, time.Minute))
		w.insist(func(n *siteNode) error {
			r, err := n.edge.Stat(n.ctx, clientTenant, "/cache/1", true)
			require.Contains(t, r.GetFaults().GetDisks(), failed.id(), "racks %s", racks)
			require.NotNil(t, r.Faults.Log, "racks %s: the master's announcement is missing", racks)
			return err
		})
	}
}
