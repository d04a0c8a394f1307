package coordinator

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestCoordinator_PausesOnlyAfterCompletionsThatCanBeRepeated(t *testing.T) {
	r := newRig(t, 1)
	r.Start("m", messages.CoordinatorPath, func() runtime.Actor { return New(r.cfg) })
	var paused []bool
	r.Spawn("m", messages.GatewayPath, func(ctx *runtime.Context, msg any) {
		switch m := msg.(type) {
		case *messages.Commit, *messages.CommandsApplied:
			ctx.Request(ctx.Runtime().Local(messages.CoordinatorPath), m.(proto.Message))
		case *messages.CommitReply:
			paused = append(paused, m.Outcomes[0].PauseUs > 0)
		}
	})
	r.World.Run(time.Second)
	send := func(msg any) {
		host := r.World.Node("m").Runtime().(runtime.Host)
		host.System().Root.Send(host.Local(messages.GatewayPath), msg)
		r.World.Run(10 * time.Millisecond)
	}
	complete := func(tenant string, code model.Code) {
		m := &messages.ComposeFile{File: &messages.FileAttributes{Tenant: tenant}}
		for range 600 {
			m.Parts = append(m.Parts, &messages.ComposePart{})
		}
		send(&messages.Commit{Header: &messages.Header{}, Commands: []*messages.Command{
			{Proposal: 1, Kind: &messages.Command_ComposeFile{ComposeFile: m}},
		}})
		send(&messages.CommandsApplied{Outcomes: []*messages.CommitOutcome{{
			Proposal: r.Logged[len(r.Logged)-1].Proposal, Result: &messages.CommandResult{Code: string(code)},
			WorkRows: 5000,
		}}})
	}
	complete("other", "")
	complete("a", "")
	complete("a", model.CodePreconditionFailed)
	assert.Equal(t, []bool{false, false, true}, paused)
}
