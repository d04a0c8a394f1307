package quotas

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// verifying is a pending VerifyQuotas request.
type verifying struct {
	to     *actor.PID
	header *messages.Header
}

const (
	// surveyRows is the number of rows counted in one step. The catalog applies no entries during a step.
	surveyRows = 2000
	// surveyTimeout is how long one step may go without an answer.
	surveyTimeout = 10 * time.Second
)

// onVerify has the catalog add up every file. Requests that arrive meanwhile get the same result, which is valid as of
// the end of the count.
func (q *Quotas) onVerify(ctx *runtime.Context, m *messages.VerifyQuotas) {
	if len(q.verifying) >= maxWaitingRequests {
		ctx.Reply(&messages.VerifyQuotasReply{Header: messages.ReplyHeader(m.Header), Error: messages.FromError(
			model.Errorf(model.CodeOverloaded, "verify quotas",
				"%d such requests are already waiting; try again", len(q.verifying)))})
	} else {
		q.verifying = append(q.verifying, verifying{to: ctx.Sender(), header: messages.ReplyHeader(m.Header)})
	}
	// The first request starts the survey. No timer watches it: if a reply of the catalog was lost, only a later
	// request starts it over, even a rejected one.
	if len(q.verifying) == 1 || ctx.Now().Sub(q.surveyed) > surveyTimeout {
		q.survey(ctx, true)
	}
}

// survey processes the next rows until none are left.
func (q *Quotas) survey(ctx *runtime.Context, begin bool) {
	q.surveyed = ctx.Now()
	q.sendLookup(ctx, &messages.LookupItem{Kind: &messages.LookupItem_SurveyUsage{
		SurveyUsage: &messages.SurveyUsage{Begin: begin, Rows: surveyRows},
	}}, func(ctx *runtime.Context, a *messages.LookupAnswer) {
		s := a.GetSurveyUsage()
		switch {
		case s.GetError() == nil && s.GetGone():
			q.survey(ctx, true) // the catalog has been loaded anew meanwhile
			return
		case s.GetError() == nil && !s.GetDone():
			q.survey(ctx, false)
			return
		}
		asked := q.verifying
		q.verifying = nil
		for _, v := range asked {
			ctx.SendBulk(v.to, &messages.VerifyQuotasReply{
				Header: v.header, Error: s.GetError(), Tenants: s.GetTenants(), Files: s.GetFiles(),
				Applied: s.GetApplied(), Differences: s.GetDifferences(),
			})
		}
	})
}
