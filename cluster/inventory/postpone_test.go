package inventory_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/compaction"
	"tiercel/cluster/inventory"
	"tiercel/messages"
)

func fullDiskWithBackup() *compaction.Space {
	disk := &messages.CapacityReport{TotalBytes: 1 << 30, UsedBytes: 1 << 30}
	return &compaction.Space{
		Settings: &messages.Settings{CompactDeadShare: 0.3, MergeBelowBytes: 10_000},
		Disks:    map[string]*messages.DiskView{"a": {Report: disk}},
		Backups:  []*messages.BackupPin{{Id: 5, Snapshot: 6, ExpiresAtMs: 86_400_000}},
	}
}

// Each round is decided twice: for all rows, and for those that a view has not postponed.
func TestPostpone_VolumesThatCannotBeMovedDelayNoOthers(t *testing.T) {
	const stuck, movable = 4 * compaction.Resumed, 40
	for name, change := range map[string]func(*messages.VolumeRow){
		"pinned":       func(v *messages.VolumeRow) { v.CreatedAt = 1 },
		"unverified":   func(v *messages.VolumeRow) { v.Members[0].Verified = false },
		"lost in part": func(v *messages.VolumeRow) { v.Lost = []*messages.LostRange{{From: 1, To: 2}} },
		"no target":    func(v *messages.VolumeRow) { v.Tier = 2 },
	} {
		t.Run(name, func(t *testing.T) {
			all, nodes := fullDiskWithBackup(), []string{"a"}
			add := func(change func(*messages.VolumeRow)) {
				v := &messages.VolumeRow{
					Id: uint64(len(all.Rows) + 1), Tier: 3, State: messages.VolumeState_SEALED,
					SealedEnd: 100_000, LiveBytes: 50_000, CreatedAt: 9,
					Members: []*messages.VolumeMember{{Disk: "a", Verified: true}},
				}
				change(v)
				all.Rows = append(all.Rows, v)
			}
			small := func(v *messages.VolumeRow) { v.SealedEnd, v.LiveBytes = 1_000, 1_000 }
			add(func(v *messages.VolumeRow) { v.State, v.LiveBytes = messages.VolumeState_OPEN, 100_000 })
			add(small)
			for range stuck {
				add(func(v *messages.VolumeRow) { v.LiveBytes = 1_000; change(v) })
			}
			for range movable {
				add(func(*messages.VolumeRow) {})
			}
			add(small)

			some, view := *all, inventory.NewView()
			some.Stable = compaction.NewStabilityRule(all)
			some.Stable.UpdateDisks(all, nodes)
			view.SetRule(some.Stable)
			view.Apply(&messages.ClusterStatusReply{Volumes: all.Rows})
			for round, retired := 0, 0; retired < movable+2; round++ {
				view.Resume(compaction.Resumed)
				some.Rows = view.Due()
				require.True(t, round == 0 || len(some.Rows) < 2*compaction.Resumed)
				choices := compaction.Plan(all.Movable(), all.Settings, all.Pressure)
				require.NotEmpty(t, choices)
				require.Equal(t, choices, compaction.Plan(some.Movable(), all.Settings, all.Pressure))
				require.Equal(t, fmt.Sprint(all.Needs(nodes)), fmt.Sprint(some.Needs(nodes)))
				require.True(t, proto.Equal(all.Report(), some.Report()), "%v\n%v", all.Report(), some.Report())
				view.Postpone(some.Surplus(some.Movable()))

				changes := &messages.VolumeChanges{Continues: true}
				for _, c := range choices {
					changes.Dropped = append(changes.Dropped, c.Volume)
				}
				retired += len(choices)
				changes.Dropped = append(changes.Dropped, uint64(3+round)) // perhaps a postponed one
				view.Apply(&messages.ClusterStatusReply{Changes: changes})
				all.Rows = slices.DeleteFunc(slices.Clone(all.Rows), func(v *messages.VolumeRow) bool {
					return slices.Contains(changes.Dropped, v.Id)
				})
			}
		})
	}
}
