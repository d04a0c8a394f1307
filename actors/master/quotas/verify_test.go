package quotas

import (
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"

	"tiercel/actors/master/mastertest"
	"tiercel/actors/runtime"
	"tiercel/messages"
)

func TestVerify_ARejectedRequestRestartsAStalledSurvey(t *testing.T) {
	r := mastertest.New(t, 0)
	surveys := 0
	r.Lookups = func(ctx *runtime.Context, msg any) {
		m, ok := msg.(*messages.Lookup)
		if !ok || m.Items[0].GetSurveyUsage() == nil {
			return
		}
		surveys++
		if surveys == 1 {
			return // the reply is lost
		}
		done := &messages.LookupAnswer_SurveyUsage{SurveyUsage: &messages.SurveyUsageReply{Done: true}}
		ctx.Reply(&messages.LookupReply{
			Header: messages.ReplyHeader(m.Header), Answers: []*messages.LookupAnswer{{Kind: done}},
		})
	}
	r.Start("m", "quotas", func() runtime.Actor { return New() })

	type later struct{}
	answered, rejected := 0, 0
	r.Spawn("m", "client", func(ctx *runtime.Context, msg any) {
		verify := func() {
			ctx.Request(ctx.Runtime().Local("quotas"), &messages.VerifyQuotas{Header: &messages.Header{}})
		}
		switch m := msg.(type) {
		case *actor.Started:
			for range maxWaitingRequests {
				verify()
			}
			ctx.After(2*surveyTimeout, later{})
		case later:
			verify()
		case *messages.VerifyQuotasReply:
			if m.Error == nil {
				answered++
			} else {
				rejected++
			}
		}
	})
	r.World.Run(time.Minute)
	assert.Equal(t, 1, rejected)
	assert.Equal(t, maxWaitingRequests, answered)
}
