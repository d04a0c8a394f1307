package coordinator

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestCoordinator_RejectsAWriteWithOutdatedEncodingRules(t *testing.T) {
	r := newRig(t, 1)
	version, lookups, reason := uint64(0), 0, ""
	r.Lookups = func(ctx *runtime.Context, msg any) {
		m, ok := msg.(*messages.Lookup)
		if !ok || m.Items[0].GetQuotaStand() == nil {
			r.Catalog(ctx, msg)
			return
		}
		lookups += len(m.Items[0].GetQuotaStand().Writes)
		answer := &messages.QuotaStandReply{All: true, Writes: []*messages.QuotaAnswer{{RulesVersion: version}}}
		ctx.Reply(&messages.LookupReply{Header: messages.ReplyHeader(m.Header),
			Answers: []*messages.LookupAnswer{{Kind: &messages.LookupAnswer_QuotaStand{QuotaStand: answer}}}})
	}
	r.Start("m", messages.CoordinatorPath, func() runtime.Actor { return New(r.cfg) })
	r.Spawn("m", messages.GatewayPath, func(ctx *runtime.Context, msg any) {
		if m, ok := msg.(*messages.BeginReply); ok {
			reason = m.Grants[0].Error.GetDetails()[model.DetailReason]
		}
	})
	r.World.Run(time.Second)
	send := func(m any) {
		host := r.World.Node("m").Runtime().(runtime.Host)
		host.System().Root.RequestWithCustomSender(host.Local(messages.CoordinatorPath), m,
			host.Local(messages.GatewayPath))
		r.World.Run(10 * time.Millisecond)
	}
	begin := func(applied *uint64) string {
		reason = "no reply"
		send(&messages.Begin{Header: &messages.Header{}, Session: 1,
			Items: []*messages.BeginItem{{Tenant: "t", Tier: 1, ReserveOnly: true, RulesVersion: applied}}})
		return reason
	}
	assert.Empty(t, begin(new(version))+begin(new(version)))
	assert.Equal(t, 1, lookups, "the version is cached")

	r.Logged = nil
	send(&messages.Commit{Header: &messages.Header{}, Commands: []*messages.Command{
		{Kind: &messages.Command_SetEncoding{SetEncoding: &messages.SetEncoding{Tenant: "t"}}},
	}})
	for _, proposal := range []uint64{r.Logged[0].Proposal, 1} { // the second one has been forgotten
		version++
		send(&messages.CommandsApplied{Outcomes: []*messages.CommitOutcome{{Proposal: proposal}}})
		assert.Equal(t, model.ReasonRulesChanged, begin(new(version-1)))
		assert.Empty(t, begin(new(version))+begin(nil))
	}
}
