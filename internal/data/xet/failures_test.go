package xet

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/internal/data/commit"
	"tiercel/internal/data/pending"
	"tiercel/internal/data/xet/wire"
	"tiercel/messages"
)

// announce publishes files, and returns a client that is about to push them again.
func (n *node) announce(t *testing.T, contents ...[]byte) (client, commit.Repo) {
	files := map[string][]byte{}
	for i, content := range contents {
		files[strconv.Itoa(i)] = content
	}
	r, c := n.publish(t, false, files), n.client(t, "ann", repo, "1")
	c.preupload(r, files)
	return c, r
}

func (c client) bases(r commit.Repo, content []byte) []Base {
	bases, err := c.FindBases(c.t.Context(), firstChunkOf(content), func() (commit.Repo, error) { return r, nil })
	require.NoError(c.t, err)
	return bases
}

func (c client) entries() []*entry {
	all, err := c.index.find(c.t.Context(), c.index.owner)
	require.NoError(c.t, err)
	return all
}

func TestAShardFailsIfAnUnchangedFileCannotBeCopied(t *testing.T) {
	n, content := startNode(t), randomBytes(minListedBytes)
	c, r := n.announce(t, content)
	f := file{termsOf(c.query(r, firstChunkOf(content))), content}
	for call, reason := range map[string]string{"STAGE": "stagings_full", "copy": model.ReasonStagingEnded} {
		require.NoError(t, c.objects.CloseIfEmpty(t.Context()))
		n.failOnce(call, refusal.New(refusal.Reason(reason)).Err(call))
		require.Equal(t, reason, model.ReasonOf(c.sendShard(shardOf(nil, f))))
	}
	require.NoError(t, c.sendShard(shardOf(nil, f)))
	c.requireStored(f)
}

func TestOfferAll_OffersEachContentOnceAndSkipsFailures(t *testing.T) {
	n, ctx, a := startNode(t), t.Context(), randomBytes(minListedBytes)
	c, r := n.announce(t, a, slices.Concat(a, []byte("b")))
	n.failOnce("read", errNoMaster)
	lists, err := c.OfferAll(ctx, c.bases(r, a), c.may, unlimited)
	assert.ErrorIs(t, err, errNoMaster)
	assert.Len(t, lists, 1)

	lists, err = c.OfferAll(ctx, slices.Repeat(c.bases(r, a), 2), c.may, unlimited)
	assert.NoError(t, err, "the session may have the copies already")
	assert.Len(t, lists, 2)

	lists, err = c.OfferAll(ctx, c.bases(r, a), c.may, func(int64) error { return assert.AnError })
	assert.ErrorIs(t, err, assert.AnError)
	assert.Empty(t, lists)

	bases := c.bases(r, a)
	bases[0].name = bases[1].name
	_, err = n.client(t, "ann", repo, "2").offer(ctx, bases[0], unlimited)
	assert.ErrorIs(t, err, ErrUnknownChunk, "the list is that of another file")
}

func TestScan_StoresNothingWithoutATurnMemoryOrTheSameVersion(t *testing.T) {
	n, ctx, content := startNode(t), t.Context(), randomBytes(minListedBytes)
	c, r := n.announce(t, content)
	b := c.bases(r, content)[0]

	require.True(t, c.may.Turns.Try(model.DefaultTenant, 1))
	gone, cancel := context.WithCancel(ctx)
	cancel()
	assert.Equal(t, context.Canceled, c.index.scan(gone, b, c.may))
	c.may.Turns.Release(model.DefaultTenant, 1)

	others := c.may.Memory()
	require.NoError(t, others.Take(64<<20))
	assert.Equal(t, model.CodeOverloaded, model.CodeOf(c.index.scan(ctx, b, c.may)))
	others.Close()

	b.file.Row = &messages.FileRow{Version: 1}
	assert.Equal(t, model.CodeUnavailable, model.CodeOf(c.index.scan(ctx, b, c.may)))
	assert.Equal(t, model.CodeUnavailable, model.CodeOf(shareBase(ctx, c.objects, "copy", b)))
	assert.False(t, c.entries()[0].listed)
}

func TestAListAlwaysHasTheEntryThatMakesItExpire(t *testing.T) {
	n := startNode(t)
	c := n.client(t, "ann", repo, "1")
	e := &entry{name: c.index.nameOf(wire.Hash{}, "")}
	n.faults.Store("put ", func() error {
		assert.Len(t, c.entries(), 1)
		return c.index.set(t.Context(), e.name, nil)
	})
	require.NoError(t, c.index.saveWithList(t.Context(), e, bytes.NewReader(nil)))
	assert.Len(t, c.entries(), 1)
}

// unlistable fails all listings.
type unlistable struct{ *node }

func (unlistable) List(context.Context, *messages.List) (*messages.ListReply, error) {
	return nil, errNoMaster
}

func TestLocate_LimitsItsWorkAndDeletesNothingAfterAnError(t *testing.T) {
	n, ctx, id := startNode(t), t.Context(), file{}.id()
	c, r := n.announce(t, randomBytes(512))
	require.NoError(t, c.objects.Put(ctx, id, 0, bytes.NewReader(nil)))
	plain, gone := &entry{id: id}, &entry{id: pending.OID{1}}
	bases, err := c.index.locate(ctx, r, append(slices.Repeat([]*entry{plain}, maxLocated), gone))
	require.NoError(t, err)
	assert.Len(t, bases, maxTwins)

	r.Releases.Store = unlistable{n}
	_, err = c.index.locate(ctx, r, []*entry{gone})
	assert.ErrorIs(t, err, errNoMaster)
	c.index.objects.Store = unlistable{n}
	_, err = c.index.locate(ctx, commit.Repo{}, []*entry{plain})
	assert.ErrorIs(t, err, errNoMaster)
	assert.Zero(t, n.savedEntries.Load())
}

func TestTheListOfAnEditedFileServesTheNextEdit(t *testing.T) {
	n := startNode(t)
	c := n.client(t, "ann", repo, "1")
	x := c.sendXorb(24)
	f := file{}.with(x, 0, 1).with(x, 0, 1).with(x, 4, 24)
	require.NoError(t, c.sendShard(shardOf([]xorb{x}, f)))
	n.read.Store(0)
	runs := termsOf(c.query(commit.Repo{}, f.firstChunk()))
	require.Len(t, runs, 2, "a repeated term is listed once")
	assert.Less(t, n.read.Load(), int64(chunkBytes), "the list needs no scan")

	edited := file{}.with(xorb{runs[1].Xorb, f.content[2*chunkBytes:]}, 2, 20)
	require.NoError(t, c.sendShard(shardOf(nil, edited)))
	runs = termsOf(c.query(commit.Repo{}, edited.firstChunk()))
	require.Len(t, runs, 1)
	small := file{}.with(xorb{runs[0].Xorb, edited.content}, 3, 5)
	require.NoError(t, c.sendShard(shardOf(nil, small)))
	c.requireStored(f, edited, small)
	assert.Len(t, c.entries(), 2, "a small file gets no list")
}

func TestAFailedShardEndsItsSessionOnlyIfARepeatCannotSucceed(t *testing.T) {
	n := startNode(t)
	for code, ends := range map[model.Code]bool{
		model.CodeQuotaExceeded: true, model.CodeCorrupt: true, model.CodeDeadlineExceeded: false,
	} {
		c := n.client(t, "ann", repo, string(code))
		x := c.sendXorb(16)
		n.failOnce("compose", model.Errorf(code, "compose", "failed"))
		assert.Equal(t, code, model.CodeOf(c.sendShard(shardOf([]xorb{x}, file{}.with(x, 0, 16)))))
		assert.Equal(t, ends, c.isEmpty(c.scratch.Area), code)
		page, err := messages.Ask(t.Context(), n, model.DefaultTenant, &messages.UploadsQuery{})
		require.NoError(t, err)
		assert.Empty(t, page.GetUploads(), "the parts would use the quota of the repeat")
	}
}

func TestAPushSucceedsAndEndsWithoutQuotaForItsListOrItsMark(t *testing.T) {
	n := startNode(t)
	c := n.client(t, "ann", repo, "1")
	for _, path := range []string{c.index.lists.Area, doneDir} {
		x := c.sendXorb(16)
		n.failOnce(path, errOverQuota)
		require.NoError(t, c.sendShard(shardOf([]xorb{x}, file{}.with(x, 0, 16))))
		assert.True(t, c.isEmpty(c.scratch.Area), path)
	}
}

func TestASessionLastsForAShardThatArrivesDuringTheCleanup(t *testing.T) {
	n := startNode(t)
	c := n.client(t, "ann", repo, "1")
	x := c.sendXorb(1)
	late := shardOf(nil, file{}.with(x, 0, 1))
	n.faults.Store(doneDir, func() error {
		_, err := c.PutShard(t.Context(), int64(len(late)), bytes.NewReader(late))
		return err
	})
	require.NoError(t, c.sendShard(shardOf([]xorb{x})))
	assert.NoError(t, c.sendShard(late))
}

func TestASessionLastsAfterAFullShardAndLimitsItsShards(t *testing.T) {
	c, ctx := startNode(t).client(t, "ann", repo, "1"), t.Context()
	for _, size := range []int64{-1, maxShardBytes + 1} {
		_, err := c.PutShard(ctx, size, io.MultiReader())
		assert.ErrorContains(t, err, "Content-Length of at most")
	}
	name, err := c.PutShard(ctx, 0, io.MultiReader())
	require.NoError(t, err)
	j := &job{Session: c.Session, name: name, stored: &source{row: &messages.FileRow{SizeBytes: fullShardBytes}}}
	require.NoError(t, j.finish(ctx, wire.Shard{}))
	require.False(t, c.isEmpty(c.scratch.Area))

	v := &survey{shards: map[string]bool{}}
	for i := range maxShards {
		v.shards[strconv.Itoa(i)] = true
	}
	j.opening, j.reserve = make(chan struct{}, 1), func(int64) error { return assert.AnError }
	j.opening <- struct{}{}
	assert.ErrorContains(t, v.update(ctx, j), "more than 256 shards")
}

func TestParseRun_RejectsAnOffsetBeyondAnyFile(t *testing.T) {
	for offset, want := range map[int64]bool{model.MaxContentBytes: true, model.MaxContentBytes + 1: false, -1: false} {
		_, ok := parseRun(runName(wire.Hash{}, offset, 0))
		assert.Equal(t, want, ok, offset)
	}
}

// unlistableXorbs fails the listings of a session's xorbs.
type unlistableXorbs struct{ *node }

func (u unlistableXorbs) List(ctx context.Context, m *messages.List) (*messages.ListReply, error) {
	if strings.HasSuffix(m.Prefix, xorbsDir) {
		return nil, errNoMaster
	}
	return u.node.List(ctx, m)
}

func TestASessionLastsIfItsXorbsCannotBeListed(t *testing.T) {
	n := startNode(t)
	c := n.client(t, "ann", repo, "1")
	x, y := c.sendXorb(1), c.sendXorb(1)
	first, second := file{}.with(x, 0, 1), file{}.with(y, 0, 1)
	c.scratch.Store = unlistableXorbs{n}
	require.NoError(t, c.sendShard(shardOf([]xorb{x}, first)))
	c.scratch.Store = n
	require.NoError(t, c.sendShard(shardOf([]xorb{y}, second)))
	c.requireStored(first, second)
}
