package readindex

import (
	"context"
	"testing"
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

// rig is a request on the node "here", and its clock.
type rig struct {
	env.Live
	ctx     context.Context
	elapsed time.Duration
}

func newRig(t *testing.T) *rig { return &rig{ctx: new(Scope).Attach(t.Context())} }

func (r *rig) Now() time.Time { return time.Unix(1, 0).Add(r.elapsed) }

// exchange sends a message, and reports whether it has reused an index.
func (r *rig) exchange(request messages.Headed, reply proto.Message) bool {
	Begin(r.ctx, r, request).End(reply, "here")
	return request.GetHeader().EpochTerm != 0
}

func TestScope_KeepsItsIndexUntilTheRequestMayKnowOfANewerWrite(t *testing.T) {
	confirmed := confirmedBy("here")
	unchecked := &messages.StatReply{Header: confirmed.Header, Unchecked: true}
	replies := func(request messages.Headed, reply proto.Message) func(*rig) {
		return func(r *rig) { r.exchange(request, reply) }
	}
	write := &messages.Delete{Header: &messages.Header{}}
	cases := map[string]struct {
		event func(*rig)
		keeps bool
	}{
		"another lookup":    {replies(newStat(), confirmed), true},
		"a short pause":     {func(r *rig) { r.elapsed += MaxAge - 1 }, true},
		"a long pause":      {func(r *rig) { r.elapsed += MaxAge }, false},
		"an expiry":         {func(r *rig) { Of(r.ctx).Expire() }, false},
		"a write":           {replies(write, &messages.MutationReply{Header: confirmed.Header}), false},
		"no reply":          {replies(newStat(), nil), false},
		"a refusal":         {replies(newStat(), &messages.StatReply{Header: &messages.Header{}}), false},
		"an unchecked read": {replies(newStat(), unchecked), false},
		"polling": {func(r *rig) {
			r.elapsed += MaxAge / 2
			r.exchange(newStat(), confirmed)
			r.elapsed += MaxAge / 2
		}, false},
		"an expiry while an index is requested": {func(r *rig) {
			Of(r.ctx).Expire()
			pending := Begin(r.ctx, r, newStat())
			Of(r.ctx).Expire()
			pending.End(confirmed, "here")
		}, false},
	}
	for name, c := range cases {
		r := newRig(t)
		assert.False(t, r.exchange(newStat(), confirmed), "the first lookup")
		c.event(r)
		assert.Equal(t, c.keeps, r.exchange(newStat(), confirmed), name)
		assert.True(t, r.exchange(newStat(), confirmed), "the second lookup after %s", name)
	}
}

func TestScope_SomeReadsAlwaysTakeANewIndex(t *testing.T) {
	r, confirmed := newRig(t), confirmedBy("here")
	r.exchange(newStat(), confirmed)
	for _, request := range []messages.Headed{
		&messages.DescribeVolumes{Header: &messages.Header{}},
		messages.NewQuery("", &messages.AccessQuery{}),
		messages.NewQuery("t", &messages.BucketsQuery{}),
		messages.NewQuery("t", &messages.UploadLeaseQuery{}),
		messages.NewQuery("t", &messages.ChangesQuery{}),
	} {
		assert.False(t, r.exchange(request, confirmed), "%v", request)
	}
	release := messages.NewQuery("t", &messages.ReleaseQuery{})
	assert.True(t, r.exchange(release, confirmed))
	r.ctx = t.Context()
	assert.False(t, r.exchange(release, confirmed), "the same message outside of the request")
}

func TestScope_KnowsWhetherAnotherNodeAnswersItsLookups(t *testing.T) {
	r := newRig(t)
	for node, remote := range map[string]bool{"here": false, "there": true} {
		r.exchange(newStat(), confirmedBy(node))
		assert.Equal(t, remote, Of(r.ctx).Remote())
	}
}
