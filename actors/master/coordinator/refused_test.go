package coordinator

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

func TestCoordinator_DoesNotTakeARefusedLookupForAnEmptyCatalog(t *testing.T) {
	r, refusals := newRig(t, 1), 0
	r.Lookups = func(ctx *runtime.Context, msg any) {
		m, ok := msg.(*messages.Lookup)
		if !ok {
			r.Catalog(ctx, msg)
			return
		}
		refusals++
		ctx.Reply(&messages.LookupReply{Header: messages.ReplyHeader(m.Header), Answers: []*messages.LookupAnswer{
			messages.RefusedAnswer(m.Items[0], &messages.Error{Message: "it is catching up"}),
		}})
	}
	r.Start("m", messages.CoordinatorPath, func() runtime.Actor { return New(r.cfg) })
	r.World.Run(3 * time.Second)
	assert.Empty(t, r.Logged)
	assert.GreaterOrEqual(t, refusals, 3, "it asks again")
}
