package readindex

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/proto"

	"tiercel/internal/env"
	"tiercel/messages"
)

func newStat() *messages.Stat { return &messages.Stat{Header: &messages.Header{}} }

func confirmedBy(node string) *messages.StatReply {
	return &messages.StatReply{Header: &messages.Header{EpochGeneration: 2, EpochTerm: 7, Origin: node}}
}

// exchange sends a request on the node "here", and reports whether it has reused an index.
func exchange(ctx context.Context, request messages.Headed, reply proto.Message) bool {
	Begin(ctx, env.Live{}, request).End(reply, "here")
	return request.GetHeader().EpochTerm != 0
}

func TestScope_KeepsItsIndexUntilTheRequestMayKnowOfANewerWrite(t *testing.T) {
	confirmed := confirmedBy("here")
	replies := func(request messages.Headed, reply proto.Message) func(context.Context) {
		return func(ctx context.Context) { exchange(ctx, request, reply) }
	}
	write := &messages.Delete{Header: &messages.Header{}}
	cases := map[string]struct {
		event func(context.Context)
		keeps bool
	}{
		"another lookup":    {replies(newStat(), confirmed), true},
		"a short pause":     {func(context.Context) { time.Sleep(MaxAge - 1) }, true},
		"a long pause":      {func(context.Context) { time.Sleep(MaxAge) }, false},
		"an expiry":         {func(ctx context.Context) { Of(ctx).Expire() }, false},
		"a write":           {replies(write, &messages.MutationReply{Header: confirmed.Header}), false},
		"no reply":          {replies(newStat(), nil), false},
		"a refusal":         {replies(newStat(), &messages.StatReply{Header: &messages.Header{}}), false},
		"an unchecked read": {replies(newStat(), &messages.StatReply{Header: confirmed.Header, Unchecked: true}), false},
		"polling": {func(ctx context.Context) {
			time.Sleep(MaxAge / 2)
			exchange(ctx, newStat(), confirmed)
			time.Sleep(MaxAge / 2)
		}, false},
		"an expiry while an index is requested": {func(ctx context.Context) {
			Of(ctx).Expire()
			pending := Begin(ctx, env.Live{}, newStat())
			Of(ctx).Expire()
			pending.End(confirmed, "here")
		}, false},
	}
	for name, c := range cases {
		synctest.Test(t, func(t *testing.T) {
			ctx := new(Scope).Attach(t.Context())
			assert.False(t, exchange(ctx, newStat(), confirmed), "the first lookup")
			c.event(ctx)
			assert.Equal(t, c.keeps, exchange(ctx, newStat(), confirmed), name)
			assert.True(t, exchange(ctx, newStat(), confirmed), "the second lookup after %s", name)
		})
	}
}

func TestScope_SomeReadsAlwaysTakeANewIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, confirmed := new(Scope).Attach(t.Context()), confirmedBy("here")
		exchange(ctx, newStat(), confirmed)
		for _, request := range []messages.Headed{
			&messages.DescribeVolumes{Header: &messages.Header{}},
			messages.NewQuery("", &messages.AccessQuery{}),
			messages.NewQuery("t", &messages.BucketsQuery{}),
			messages.NewQuery("t", &messages.UploadLeaseQuery{}),
			messages.NewQuery("t", &messages.ChangesQuery{}),
		} {
			assert.False(t, exchange(ctx, request, confirmed), "%v", request)
		}
		release := messages.NewQuery("t", &messages.ReleaseQuery{})
		assert.True(t, exchange(ctx, release, confirmed))
		assert.False(t, exchange(t.Context(), release, confirmed), "the same message outside of the request")
	})
}

func TestScope_KnowsWhetherAnotherNodeAnswersItsLookups(t *testing.T) {
	ctx := new(Scope).Attach(t.Context())
	for node, remote := range map[string]bool{"here": false, "there": true} {
		exchange(ctx, newStat(), confirmedBy(node))
		assert.Equal(t, remote, Of(ctx).Remote())
	}
}
