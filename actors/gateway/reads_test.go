package gateway

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/messages"
)

func TestReads_WithoutAMasterAreNoOlderThanAnyEarlierReply(t *testing.T) {
	r := &writeRig{t: t, world: sim.NewWorld(1, sim.Options{})}
	r.world.Client("here")
	var direct, asked uint64
	r.spawn("here", messages.GatewayPath, func() runtime.Actor {
		return New(Config{
			DefaultBudget: time.Minute,
			ShownDirectly: func() uint64 { return direct },
		})
	})
	r.spawn("here", messages.CatalogPath, func() runtime.Actor {
		return actorFunc(func(ctx *runtime.Context, msg any) {
			if m, ok := msg.(*messages.Lookup); ok {
				asked = m.MinApplied
				ctx.Reply(&messages.LookupReply{
					Header: messages.ReplyHeader(m.Header), Applied: asked + 1,
					Answers: []*messages.LookupAnswer{{Kind: &messages.LookupAnswer_Stat{Stat: &messages.StatReply{}}}},
				})
			}
		})
	})
	send := r.mouth("here", "client")
	for _, step := range []struct{ direct, want uint64 }{{10, 10}, {10, 11}, {20, 20}} {
		direct = step.direct
		send(&messages.Stat{Header: &messages.Header{}, Tenant: "t", Path: "/a"})
		r.world.Run(3 * uncheckedAfter.Default)
		require.Equal(t, step.want, asked, "it may go back in time")
	}
}

func TestReads_OfTheAccessTableOvertakeOthersAndAreNeverShed(t *testing.T) {
	r, g := &writeRig{t: t, world: sim.NewWorld(1, sim.Options{})}, New(Config{DefaultBudget: time.Minute})
	r.world.Client("here")
	r.spawn("here", messages.GatewayPath, func() runtime.Actor { return g })
	send := r.mouth("here", "client")
	send(&messages.Stat{Header: &messages.Header{}, Tenant: "t", Path: "/a"})
	r.world.Run(time.Second)
	g.reads.count = maxReads
	access := messages.NewQuery("", &messages.AccessQuery{})
	access.Header.CheckedOnly = true
	send(access)
	r.world.Run(time.Second)
	require.Len(t, g.reads.waiting, 2)
	require.True(t, g.reads.waiting[0].urgent())
}
