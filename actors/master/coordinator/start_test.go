package coordinator

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// A gateway knows the node as master from an earlier term, and keeps sending to it.
func TestCoordinator_ChangesFilesOnlyOnceItsStartIsInTheLog(t *testing.T) {
	r := newRig(t, 1)
	r.Status.Cluster.Term = 6
	r.Start("m", messages.CoordinatorPath, func() runtime.Actor { return New(r.cfg) })
	var dropped []bool
	r.Spawn("m", messages.GatewayPath, func(ctx *runtime.Context, msg any) {
		switch m := msg.(type) {
		case *messages.DeleteFile:
			ctx.Request(ctx.Runtime().Local(messages.CoordinatorPath), &messages.Commit{Header: &messages.Header{},
				Commands: []*messages.Command{
					{Proposal: 1, Kind: &messages.Command_DeleteFile{DeleteFile: m}},
				}})
		case *messages.CommitReply:
			dropped = append(dropped, m.Outcomes[0].Dropped)
		}
	})
	remove := func() (logged bool) {
		r.Logged = nil
		host := r.World.Node("m").Runtime().(runtime.Host)
		host.System().Root.Send(host.Local(messages.GatewayPath),
			&messages.DeleteFile{Path: "/a"})
		r.World.Run(10 * time.Millisecond)
		return slices.ContainsFunc(r.Logged, func(c *messages.Command) bool { return c.GetDeleteFile() != nil })
	}
	r.World.Run(time.Second)
	assert.False(t, remove())
	assert.Equal(t, []bool{true}, dropped)

	r.Status.Cluster.Term = r.cfg.Term // the start is applied
	r.World.Run(2 * r.cfg.ReconcileTick)
	assert.True(t, remove())
}
