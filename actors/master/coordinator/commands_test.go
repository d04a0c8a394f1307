package coordinator

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestCoordinator_RejectsABadCommandAndLogsTheRestOfItsBatch(t *testing.T) {
	r := newRig(t, 1)
	r.Start("m", messages.CoordinatorPath, func() runtime.Actor { return New(r.cfg) })
	rejected := map[uint64]string{}
	r.Spawn("m", messages.GatewayPath, func(ctx *runtime.Context, msg any) {
		switch m := msg.(type) {
		case *messages.Commit:
			ctx.Request(ctx.Runtime().Local(messages.CoordinatorPath), m)
		case *messages.CommitReply:
			for _, o := range m.Outcomes {
				assert.False(t, o.Dropped, "the gateway would send it again")
				rejected[o.Proposal] = o.Result.GetCode()
			}
		}
	})
	r.World.Run(time.Second)
	r.Logged = nil
	remove := func(number uint64, path string) *messages.Command {
		return &messages.Command{
			Proposal: number, Kind: &messages.Command_DeleteFile{DeleteFile: &messages.DeleteFile{Path: path}},
		}
	}
	unknownAction := &messages.Command{
		Proposal: 2, Kind: &messages.Command_ChangeVersion{ChangeVersion: &messages.ChangeVersion{Action: 99}},
	}
	ofMaster := checkHash(1, make([]byte, 16))
	ofMaster.Proposal = 5
	host := r.World.Node("m").Runtime().(runtime.Host)
	host.System().Root.Send(host.Local(messages.GatewayPath), &messages.Commit{
		Header: &messages.Header{}, Commands: []*messages.Command{
			remove(1, "/first"), unknownAction, remove(3, strings.Repeat("x", model.MaxCommandBytes)),
			{Proposal: 4}, ofMaster, remove(6, "/last"),
		},
	})
	r.World.Run(10 * time.Millisecond)

	const invalid = string(model.CodeInvalidArgument)
	assert.Equal(t, map[uint64]string{2: invalid, 3: invalid, 4: invalid, 5: invalid}, rejected)
	require.Len(t, r.Logged, 2)
	assert.Equal(t, "/first", r.Logged[0].GetDeleteFile().GetPath())
	assert.Equal(t, "/last", r.Logged[1].GetDeleteFile().GetPath())
	assert.NotEqual(t, r.Logged[0].Proposal, r.Logged[1].Proposal)
}

func TestCoordinator_DropsACommitThatHasWaitedInASocket(t *testing.T) {
	r := newRig(t, 1)
	r.Start("m", messages.CoordinatorPath, func() runtime.Actor { return New(r.cfg) })
	var reply *messages.CommitReply
	r.Spawn("m", messages.GatewayPath, func(ctx *runtime.Context, msg any) {
		switch m := msg.(type) {
		case *messages.Commit:
			ctx.Request(ctx.Runtime().Local(messages.CoordinatorPath), m)
		case *messages.CommitReply:
			reply = m
		}
	})
	logged := func(heardMs int64) bool {
		r.Logged = nil
		host := r.World.Node("m").Runtime().(runtime.Host)
		host.System().Root.Send(host.Local(messages.GatewayPath), &messages.Commit{
			Header: &messages.Header{}, HeardMs: heardMs, Commands: []*messages.Command{
				{Proposal: 1, Kind: &messages.Command_DeleteFile{DeleteFile: &messages.DeleteFile{Path: "/a"}}},
			},
		})
		r.World.Run(10 * time.Millisecond)
		return slices.ContainsFunc(r.Logged, func(c *messages.Command) bool { return c.GetDeleteFile() != nil })
	}
	r.World.Run(maxCommitAge + time.Second)

	require.False(t, logged(1))
	require.True(t, reply.Outcomes[0].Dropped)
	assert.True(t, logged(reply.MasterMs), "the repetition")
	assert.False(t, logged(time.Hour.Milliseconds()), "sent to an earlier coordinator")
	assert.True(t, logged(0), "a gateway of release 0.1.0")
}
