package xet

import (
	"bytes"
	"context"
	"hash/crc32"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/commit"
	"tiercel/internal/data/multipart"
	"tiercel/internal/data/pending"
	"tiercel/internal/data/xet/wire"
	"tiercel/messages"
)

func (c client) requireStored(files ...file) {
	for _, f := range files {
		row, content := c.read(c.objects.Path(f.id()))
		require.True(c.t, bytes.Equal(f.content, content))
		require.True(c.t, f.id().Describes(row))
		require.Equal(c.t, crc32.Checksum(content, castagnoli), row.Crc32C)
	}
}

func TestFilesShareWholeRecordsAndSurviveRepeatsOfTheirShard(t *testing.T) {
	n := startNode(t)
	c := n.client(t, "ann", repo, "1")
	a, b := c.sendXorb(32), c.sendXorb(5)
	tied, small := file{}.with(b, 1, 2).with(a, 0, 32).with(a, 0, 32).with(b, 4, 5), file{}.with(b, 2, 4)
	shard := shardOf([]xorb{a, b}, tied, small)
	n.written.Store(0)
	n.failOnce("compose", errNoMaster)
	for range 2 { // the first response is lost
		require.NoError(t, c.sendShard(shard))
		c.requireStored(tied, small)
		assert.True(t, c.isEmpty(c.scratch.Area))
	}
	assert.Less(t, n.written.Load(), int64(9*chunkBytes))
}

func TestASessionLastsUntilShardsHaveDescribedAllXorbs(t *testing.T) {
	c := startNode(t).client(t, "ann", repo, "1")
	a, b := c.sendXorb(16), c.sendXorb(1)
	f := file{}.with(a, 0, 16).with(b, 0, 1)
	require.NoError(t, c.sendShard(shardOf([]xorb{a})))
	require.NoError(t, c.sendShard(shardOf([]xorb{b}, f)))
	c.requireStored(f)
	assert.True(t, c.isEmpty(c.scratch.Area))
	assert.Len(t, termsOf(c.query(commit.Repo{}, f.firstChunk())), 2, "the list combines both shards")
}

func TestASessionLastsUntilAllItsShardsAreFinished(t *testing.T) {
	c := startNode(t).client(t, "ann", repo, "1")
	x := c.sendXorb(2)
	slow, fast := file{}.with(x, 0, 1), file{}.with(x, 1, 2)
	shard := shardOf(nil, slow)
	name, err := c.PutShard(t.Context(), int64(len(shard)), bytes.NewReader(shard))
	require.NoError(t, err)
	require.NoError(t, c.sendShard(shardOf([]xorb{x}, fast)))
	require.NoError(t, c.StoreFiles(t.Context(), name, unlimited, slog.New(slog.DiscardHandler)))
	c.requireStored(slow, fast)
	assert.True(t, c.isEmpty(c.scratch.Area))
}

func TestAFalseShardStoresNothingAndEndsItsSession(t *testing.T) {
	c := startNode(t).client(t, "ann", repo, "1")
	for _, test := range []struct {
		chunks  uint32
		falsify func(*file)
		want    string
	}{
		{2, func(f *file) { f.content[0]++ }, "has the SHA-256"},
		{16, func(f *file) { f.content[0]++ }, "has the SHA-256"},
		{2, func(f *file) { f.terms[0].Bytes++ }, "beyond the end"},
		{2, func(f *file) { f.terms[0].First, f.terms[0].End = 2, 3 }, "does not have"},
		{16, func(f *file) { f.terms = slices.Repeat(f.terms, 20_000) }, "repeat their content"},
	} {
		f := file{}.with(c.sendXorb(int(test.chunks)), 0, test.chunks)
		test.falsify(&f)
		assert.ErrorContains(t, c.sendShard(shardOf(nil, f)), test.want)
		assert.True(t, c.isEmpty(c.objects.Area) && c.isEmpty(c.scratch.Area))
	}
}

func TestKnowingHashesAndTheSessionGivesNothing(t *testing.T) {
	n := startNode(t)
	ann := n.client(t, "ann", repo, "1")
	others := []client{n.client(t, "bob", repo, "1"), n.client(t, "ann", "/models/o/other/", "1")}
	x := ann.sendXorb(16)
	f := file{}.with(x, 0, 16)
	shard := shardOf([]xorb{x}, f)
	for _, c := range others {
		assert.ErrorContains(t, c.sendShard(shard), "has not sent")
	}
	require.NoError(t, ann.sendShard(shard))
	published := n.publish(t, true, map[string][]byte{"f": f.content})
	for _, c := range others {
		assert.Nil(t, c.query(published, f.firstChunk()))
		forged := file{}.with(xorb{runName(wire.Hash(f.id()), 0, 0), x.content}, 0, 16)
		assert.ErrorContains(t, c.sendShard(shardOf(nil, forged)), "has not sent")
	}
}

func TestAnOfferedFileIsNotSentAgainEvenIfItIsDeleted(t *testing.T) {
	n, ctx := startNode(t), t.Context()
	c := n.client(t, "ann", repo, "1")
	x := c.sendXorb(20)
	old := file{}.with(x, 2, 20)
	require.NoError(t, c.sendShard(shardOf([]xorb{x}, old)))
	published := n.publish(t, true, map[string][]byte{"f": old.content})
	_, err := n.Delete(ctx, model.DefaultTenant, c.objects.Path(old.id()), nil)
	require.NoError(t, err)

	c = n.client(t, "ann", repo, "2")
	offered := termsOf(c.query(published, old.firstChunk()))
	unreadable := published
	unreadable.Readable = nil
	require.Nil(t, c.query(unreadable, old.firstChunk()))
	n.publish(t, true, map[string][]byte{"f": {1}})
	_, err = n.ChangeRelease(ctx, &messages.ChangeRelease{
		Tenant: model.DefaultTenant, Action: messages.ChangeRelease_DELETE, Directory: repo,
		Name: published.Current.Name,
	})
	require.NoError(t, err)
	base, added := xorb{offered[0].Xorb, old.content}, c.sendXorb(1)
	edited := file{}.with(base, 0, 3).with(added, 0, 1).with(base, 4, 18)
	require.NoError(t, c.sendShard(shardOf([]xorb{added}, file{}.with(base, 0, 18), edited)))
	c.requireStored(old, edited)
}

func TestAPublishedFileDoesNotBecomePending(t *testing.T) {
	n := startNode(t)
	c := n.client(t, "ann", repo, "1")
	x := c.sendXorb(20)
	same, added := file{}.with(x, 0, 18), file{}.with(x, 18, 20)
	c.Repo = n.publish(t, true, map[string][]byte{"f": same.content})
	require.NoError(t, c.sendShard(shardOf([]xorb{x}, same, added)))
	c.requireStored(added)
	assert.True(t, c.isEmpty(c.objects.Path(same.id())) && c.isEmpty(c.scratch.Area))

	c.Repo.Readable = nil
	assert.ErrorContains(t, c.sendShard(shardOf(nil, same)), "has not sent")
}

func TestAPushOverTheQuotaKeepsNoUnfinishedContent(t *testing.T) {
	n, ctx := startNode(t), t.Context()
	failed, other := n.client(t, "ann", repo, "1"), n.client(t, "ann", repo, "2")
	for _, result := range []error{errOverQuota, nil} { // the second xorb was in flight
		failed.sendXorb(1)
		assert.Equal(t, model.CodeTooLarge, model.CodeOf(failed.EndIfOverQuota(ctx, result)))
		assert.True(t, failed.isEmpty(failed.scratch.Area))
	}
	assert.NoError(t, other.EndIfOverQuota(ctx, nil))

	lfs, layout, part := other.objects, pending.Layout{SizeBytes: 128, PartBytes: 64}, make([]byte, 64)
	require.NoError(t, lfs.PutPart(ctx, layout, 1, bytes.NewReader(part)))
	n.overQuota.Store(true)
	require.ErrorIs(t, lfs.PutPart(ctx, layout, 2, bytes.NewReader(part)), errOverQuota)
	assert.ErrorIs(t, lfs.Abort(ctx, layout), multipart.ErrNoUpload)
}

func TestPlan_CoversTheFileWithinTheLimitAndSharesOnlyWholeExtents(t *testing.T) {
	const unit = minSharedBytes / 2
	random, like := rand.New(rand.NewPCG(1, 2)), &messages.FileRow{Tier: 1}
	var bounds []int64
	for i := range int64(101) {
		bounds = append(bounds, 3*unit*i)
	}
	rows := []*messages.FileRow{like, like, {Tier: 2}, {Tier: 1, Encryption: &messages.Encryption{KeyName: "k"}}}
	units := func(spans []span) (all []span) {
		for _, s := range spans {
			for at := s.from; at < s.to; at += unit {
				all = append(all, span{s.source, at, at + unit})
			}
		}
		return all
	}
	for range 300 {
		var spans, got []span
		for range 5 {
			s, from := &source{row: rows[random.IntN(len(rows))], bounds: bounds}, random.Int64N(300)
			spans = append(spans, span{s, from * unit, (from + 1 + random.Int64N(300-from)) * unit})
		}
		limit := 1 + random.IntN(12)
		parts := plan(spans, like, limit)
		require.LessOrEqual(t, len(parts), limit)
		for _, p := range parts {
			got = append(got, p.spans...)
			if s := p.spans[0]; p.extents > 0 {
				require.True(t, s.row == like && p.extents <= model.MaxSharedExtents)
				require.Equal(t, []span{{s.source, bounds[p.first], bounds[p.first+p.extents]}}, p.spans)
			}
		}
		require.True(t, slices.Equal(units(spans), units(got)))
	}
}

func TestASessionSurvivesALackOfMemoryAtAnyStep(t *testing.T) {
	c := startNode(t).client(t, "ann", repo, "1")
	x := c.sendXorb(2)
	f := file{}.with(x, 1, 2)
	shard := shardOf([]xorb{x}, f)
	name, err := c.PutShard(t.Context(), int64(len(shard)), bytes.NewReader(shard))
	require.NoError(t, err)
	for allowed := int64(0); c.isEmpty(c.objects.Area); allowed++ {
		var calls atomic.Int64
		err := c.StoreFiles(t.Context(), name, func(int64) error {
			if calls.Add(1) > allowed {
				return assert.AnError
			}
			return nil
		}, slog.New(slog.DiscardHandler))
		require.True(t, Retryable(err), "%v", err)
		require.Equal(t, err != nil, c.isEmpty(c.objects.Area))
	}
	c.requireStored(f)
}

// shortPages lists one file on each page.
type shortPages struct{ *node }

func (s shortPages) List(ctx context.Context, m *messages.List) (*messages.ListReply, error) {
	m.Limit = 1
	return s.node.List(ctx, m)
}

func TestASessionLastsForAXorbOnALaterPage(t *testing.T) {
	n := startNode(t)
	c := n.client(t, "ann", repo, "1")
	c.scratch.Store = shortPages{n}
	a, b := c.sendXorb(1), c.sendXorb(1)
	if a.name.String() > b.name.String() {
		a, b = b, a
	}
	require.NoError(t, c.sendShard(shardOf([]xorb{a})))
	require.NoError(t, c.sendShard(shardOf([]xorb{b}, file{}.with(b, 0, 1))))
	assert.True(t, c.isEmpty(c.scratch.Area))
}
