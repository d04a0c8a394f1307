package coordinator

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// A new master learns of the disks from the replies of its first round, up to a second before their periodic reports.
func TestCoordinator_KnowsTheRoomForMetadataWhenItBecomesReady(t *testing.T) {
	for name, c := range map[string]struct {
		roomBytes int64
		noRoom    []bool // of the logged commands
	}{
		"with room, all publishes pass":        {1 << 30, []bool{false, false}},
		"with little room, the second waits":   {1 << 20, []bool{false}},
		"without room, all of them are marked": {-1, []bool{true, true}},
	} {
		t.Run(name, func(t *testing.T) {
			r, ready := newRig(t, 0), false
			r.Spawn("m", messages.DiskPath("m"), func(ctx *runtime.Context, msg any) {
				if m, ok := msg.(*messages.ReportVolumes); ok {
					ctx.Reply(&messages.ReportVolumesReply{
						Header: messages.ReplyHeader(m.Header), Disk: "m", Capacity: &messages.CapacityReport{
							Disk:         "m",
							MetadataRoom: &messages.MetadataRoom{LogBytes: c.roomBytes, ArchiveBytes: c.roomBytes},
						},
					})
				}
			})
			r.Spawn("m", messages.MemberPath, func(ctx *runtime.Context, msg any) {
				if m, ok := msg.(*messages.MasterReady); ok && m.Ready && !ready {
					ready = true
					ctx.Request(ctx.Runtime().Local(messages.CoordinatorPath), &messages.Commit{
						Header: &messages.Header{}, Commands: []*messages.Command{publish(1), publish(2)},
					})
				}
			})
			r.Start("m", messages.CoordinatorPath, func() runtime.Actor { return New(r.cfg) })
			r.World.Run(r.cfg.ReconcileTick - 100*time.Millisecond)
			require.True(t, ready)

			var noRoom []bool
			for _, cmd := range r.Logged {
				if cmd.GetChangeRelease() != nil {
					noRoom = append(noRoom, cmd.NoRoom)
				}
			}
			assert.Equal(t, c.noRoom, noRoom)
		})
	}
}

func publish(sequence uint64) *messages.Command {
	return &messages.Command{
		Proposal: sequence, Session: 1, Sequence: sequence, Kind: &messages.Command_ChangeRelease{
			ChangeRelease: &messages.ChangeRelease{Action: messages.ChangeRelease_PUBLISH},
		},
	}
}
