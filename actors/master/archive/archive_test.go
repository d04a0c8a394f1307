package archive

import (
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

// The lag is what a person looks at before voters are given up. That of a new master counted
// from its own start, whatever the master before it had left.
func TestArchive_CountsTheLagFromWhatAnEarlierMasterHasWritten(t *testing.T) {
	r := mastertest.New(t, 0)
	cfg := Config{
		Term: mastertest.Term, Generation: mastertest.Generation,
		Every: time.Minute,
	}
	const behind = 40 * time.Second
	written := r.World.Now().Add(-behind).UnixMilli()
	item := rules.Item{Kind: rules.Checkpoint, Generation: 1, Index: 5, Of: 1}
	r.Spawn("a", messages.CatalogPath, func(ctx *runtime.Context, msg any) {
		if m, ok := msg.(*messages.Lookup); ok && len(m.Items) == 2 {
			ctx.Reply(&messages.LookupReply{Header: messages.ReplyHeader(m.Header), Answers: []*messages.LookupAnswer{
				{Kind: &messages.LookupAnswer_Status{Status: r.Status}},
				{Kind: &messages.LookupAnswer_List{List: &messages.ListReply{Files: []*messages.ListedFile{
					{Path: item.Path(), Row: &messages.FileRow{Version: 5, SizeBytes: 10, ModifiedUnixMs: written}},
				}}}},
			}})
		}
	})
	r.Start("a", "archive", func() runtime.Actor { return New(cfg) })
	r.World.Run(2 * time.Second) // its first look; the log says nothing, so nothing is written

	var reply *messages.DescribeArchiveReply
	r.Spawn("a", "asker", func(ctx *runtime.Context, msg any) {
		switch m := msg.(type) {
		case *actor.Started:
			ctx.Request(ctx.Runtime().Local("archive"), &messages.DescribeArchive{Header: &messages.Header{}})
		case *messages.DescribeArchiveReply:
			reply = m
		}
	})
	r.World.Run(time.Second)
	require.NotNil(t, reply)
	assert.Equal(t, item.Index, reply.CheckpointIndex)
	assert.GreaterOrEqual(t, time.Duration(reply.LagMs)*time.Millisecond, behind)
}
