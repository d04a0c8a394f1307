package archive

import (
	"slices"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/master/mastertest"
	"tiercel/actors/runtime"
	rules "tiercel/cluster/archive"
	"tiercel/messages"
)

// requestsOfCheckpoint writes a checkpoint of three parts, of which the second fails that many times. It returns the
// numbers of the parts that the archive has read, with -1 for each snapshot, and whether it has warned.
func requestsOfCheckpoint(t *testing.T, failures int) (requests []int, warned bool) {
	r, part := mastertest.New(t, 0), make([]byte, rules.PartBytes)
	fake := func(ctx *runtime.Context, msg any) {
		switch m := msg.(type) {
		case *messages.Lookup:
			ctx.Reply(&messages.LookupReply{Header: messages.ReplyHeader(m.Header), Answers: []*messages.LookupAnswer{
				{Kind: &messages.LookupAnswer_Status{Status: r.Status}},
				{Kind: &messages.LookupAnswer_List{List: &messages.ListReply{}}},
			}})
		case *messages.WantSnapshot:
			requests = append(requests, -1)
			ctx.Reply(&messages.SnapshotTaken{Index: 5})
		case *messages.FetchSnapshot:
			if requests = append(requests, int(m.Offset/rules.PartBytes)); m.Offset < 2*rules.PartBytes {
				ctx.Reply(&messages.FetchSnapshotReply{
					Header: messages.ReplyHeader(m.Header), Data: part, TotalBytes: 3 * rules.PartBytes,
				})
			}
		case *messages.Begin:
			ctx.Reply(&messages.BeginReply{
				Header: messages.ReplyHeader(m.Header), Grants: []*messages.BeginGrant{{Primary: "a", Volume: 1}},
			})
		case *messages.AppendRecords:
			done := &messages.AppendedItem{Durable: true}
			if m.Items[0].Part == 1 && failures > 0 {
				failures, done.Error = failures-1, &messages.Error{Message: "it is full"}
			}
			ctx.Reply(&messages.AppendRecordsReply{
				Header: messages.ReplyHeader(m.Header), Items: []*messages.AppendedItem{done},
			})
		default:
			r.Coordinator(ctx, msg)
		}
	}
	for _, path := range []string{
		messages.CatalogPath, messages.LogPath, messages.CoordinatorPath, messages.VolumePath("a", 1, 0),
	} {
		r.Spawn("a", path, fake)
	}
	a := New(Config{Term: mastertest.Term, Generation: mastertest.Generation, Every: time.Second})
	r.Start("a", "archive", func() runtime.Actor { return a })
	r.World.RunUntil(func() bool { return slices.Contains(requests, 2) }, time.Minute)
	assert.Equal(t, a.warned, a.checkpointFailure != "", "the status and the log agree")
	return requests, a.warned
}

func TestCheckpoint_ContinuesAtAPartThatFailed(t *testing.T) {
	requests, warned := requestsOfCheckpoint(t, 2)
	assert.Equal(t, []int{-1, 0, 1, 1, 1, 2}, requests)
	assert.True(t, warned)
	_, warned = requestsOfCheckpoint(t, 1)
	assert.False(t, warned, "one sealed volume is no reason to warn")
}

func TestCheckpoint_StartsOverIfAPartKeepsFailing(t *testing.T) {
	want := slices.Concat([]int{-1, 0}, slices.Repeat([]int{1}, maxPartFailures), []int{-1, 0, 1, 2})
	requests, _ := requestsOfCheckpoint(t, maxPartFailures)
	assert.Equal(t, want, requests)
}

func TestDescribe_AFailureIsRecentOnlyAtItsStart(t *testing.T) {
	r := mastertest.New(t, 0)
	var newest *messages.DescribeArchiveReply
	type probe struct{}
	r.Spawn("a", messages.CatalogPath, func(*runtime.Context, any) {}) // each listing times out
	r.Start("a", "archive", func() runtime.Actor {
		return New(Config{Term: mastertest.Term, Generation: mastertest.Generation, Every: time.Second})
	})
	r.Spawn("a", "status", func(ctx *runtime.Context, msg any) {
		switch m := msg.(type) {
		case *actor.Started, probe:
			ctx.Request(ctx.Runtime().Local("archive"), &messages.DescribeArchive{Header: &messages.Header{}})
			ctx.After(time.Second, probe{})
		case *messages.DescribeArchiveReply:
			newest = m
		}
	})
	r.World.RunUntil(func() bool { return newest.GetFailure() != "" }, 10*time.Minute)
	assert.True(t, newest.GetFailureIsRecent())
	r.World.Run(failureGrace + time.Second)
	for range 200 { // further attempts fail meanwhile
		require.NotEmpty(t, newest.Failure)
		require.False(t, newest.FailureIsRecent)
		r.World.Run(time.Second)
	}
}
