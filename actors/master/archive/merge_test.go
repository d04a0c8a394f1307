package archive

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/master/mastertest"
	"tiercel/actors/runtime"
	rules "tiercel/cluster/archive"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func segmentPath(from, to uint64) string {
	return rules.Item{Kind: rules.Journal, Generation: mastertest.Generation, From: from, To: to}.Path()
}

// tinySegments lists a large checkpoint at log index 100, and segments of two entries each up to 140.
func tinySegments() *messages.ListReply {
	checkpoint := rules.Item{Kind: rules.Checkpoint, Generation: mastertest.Generation, Index: 100, Of: 1}
	files := []*messages.ListedFile{{Path: checkpoint.Path(), Row: &messages.FileRow{SizeBytes: 1 << 30}}}
	for from := uint64(101); from < 140; from += 2 {
		files = append(files,
			&messages.ListedFile{Path: segmentPath(from, from+1), Row: &messages.FileRow{SizeBytes: 100}})
	}
	return &messages.ListReply{Files: files}
}

// mergeOnce journals entry 141, which makes a merge due. For the merge the log returns the entries up to last, or err.
// It returns the paths that the archive has written, and how often it has listed its files.
func mergeOnce(t *testing.T, last uint64, err error) (written []string, listings int) {
	r := mastertest.New(t, 0)
	visible, encodeErr := messages.MarshalDeterministic(
		&messages.Command{Kind: &messages.Command_DeleteFile{DeleteFile: &messages.DeleteFile{Tenant: "t"}}})
	require.NoError(t, encodeErr)
	fake := func(ctx *runtime.Context, msg any) {
		switch m := msg.(type) {
		case *messages.Lookup:
			listings++
			ctx.Reply(&messages.LookupReply{Header: messages.ReplyHeader(m.Header), Answers: []*messages.LookupAnswer{
				{Kind: &messages.LookupAnswer_Status{Status: r.Status}},
				{Kind: &messages.LookupAnswer_List{List: tinySegments()}},
			}})
		case *messages.ReadLog:
			reply, to := &messages.ReadLogReply{Header: messages.ReplyHeader(m.Header), Applied: 141}, uint64(141)
			if m.From < 141 {
				reply.Error, to = messages.FromError(err), last
			}
			for index := m.From; index <= to; index++ {
				reply.Entries = append(reply.Entries, &messages.LogEntry{Index: index, Data: visible})
			}
			ctx.Reply(reply)
		case *messages.Begin:
			ctx.Reply(&messages.BeginReply{
				Header: messages.ReplyHeader(m.Header), Grants: []*messages.BeginGrant{{Primary: "a", Volume: 1}},
			})
		case *messages.AppendRecords:
			written = append(written, m.Items[0].Path)
			ctx.Reply(&messages.AppendRecordsReply{
				Header: messages.ReplyHeader(m.Header), Items: []*messages.AppendedItem{{Durable: true}},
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
	r.Start("a", "archive", func() runtime.Actor {
		return New(Config{Term: mastertest.Term, Generation: mastertest.Generation, Every: time.Second})
	})
	r.World.Run(5 * time.Second)
	return written, listings
}

func TestMerge_WritesTheSegmentsThatTheLogReturnsCompletely(t *testing.T) {
	for name, c := range map[string]struct {
		last uint64
		err  error
		want []string
	}{
		"all":                     {141, nil, []string{segmentPath(101, 141)}},
		"up to a segment's end":   {110, nil, []string{segmentPath(101, 110)}},
		"up to a segment's start": {109, nil, []string{segmentPath(101, 108)}},
		"only one":                {103, nil, nil},
		"the log is truncated":    {0, model.Errorf(model.CodeNotFound, "read log", "it is in a snapshot"), nil},
		"the log is damaged":      {0, model.Errorf(model.CodeCorrupt, "read log", "wrong checksum"), nil},
	} {
		written, listings := mergeOnce(t, c.last, c.err)
		assert.Equal(t, append([]string{segmentPath(141, 141)}, c.want...), written, name)
		assert.Equal(t, 1, listings, "%s: the archive has failed although it is up to date", name)
	}
}

func TestMerge_KeepsTheSourcesOfAnUnreadableSegmentIfAListingFails(t *testing.T) {
	r, page := mastertest.New(t, 0), tinySegments()
	page.Files = append(page.Files, &messages.ListedFile{Path: segmentPath(101, 140), Unreadable: true})
	deletions, listings := 0, 0
	fake := func(ctx *runtime.Context, msg any) {
		switch m := msg.(type) {
		case *messages.Lookup:
			answer := page
			listings++
			if listings == 2 {
				answer = &messages.ListReply{Error: &messages.Error{Message: "it is busy"}}
			}
			ctx.Reply(&messages.LookupReply{Header: messages.ReplyHeader(m.Header), Answers: []*messages.LookupAnswer{
				{Kind: &messages.LookupAnswer_Status{Status: r.Status}},
				{Kind: &messages.LookupAnswer_List{List: answer}},
			}})
		case *messages.ReadLog:
			ctx.Reply(&messages.ReadLogReply{Header: messages.ReplyHeader(m.Header), Applied: 140})
		case *messages.Commit:
			deletions++
		}
	}
	for _, path := range []string{messages.CatalogPath, messages.LogPath, messages.CoordinatorPath} {
		r.Spawn("a", path, fake)
	}
	a, relisted := New(Config{Term: mastertest.Term, Generation: mastertest.Generation, Every: time.Second}), false
	r.Spawn("a", "archive", func(ctx *runtime.Context, msg any) {
		a.Receive(ctx, msg)
		if a.listed && a.journalOp == nil && !relisted {
			relisted = true
			a.list(ctx, "") // as after mergesPerListing merges
		}
	})
	r.World.Run(5 * time.Second)
	assert.Greater(t, listings, 2)
	assert.Zero(t, deletions)
}
