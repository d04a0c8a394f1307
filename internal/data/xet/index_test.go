package xet

import (
	"crypto/rand"
	"hash/crc32"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/data/commit"
	"tiercel/internal/data/xet/wire"
)

func randomBytes(n int) []byte {
	content := make([]byte, n)
	_, _ = rand.Read(content)
	return content
}

func firstChunkOf(content []byte) wire.Hash {
	_, chunk, _ := wire.SplitChunks(content, true)
	return wire.NewChunkHasher().Sum(chunk)
}

// preupload announces files, and returns how many entries that has stored.
func (c client) preupload(r commit.Repo, files map[string][]byte) int {
	saved := &c.objects.Store.(*node).savedEntries
	before := saved.Load()
	for path, content := range files {
		old, err := r.Stat(c.t.Context(), path)
		require.NoError(c.t, err)
		require.NoError(c.t, c.index.Note(c.t.Context(), path, old, content[:512]))
	}
	return int(saved.Load() - before)
}

func TestAStoredFileIsReadOnceAndNotSentByXet(t *testing.T) {
	n := startNode(t)
	for principal, hashed := range map[string]bool{"ann": false, "bob": true} {
		content := randomBytes(wire.MaxXorbBytes + 1<<20)
		files := map[string][]byte{"f": content}
		r, c := n.publish(t, hashed, files), n.client(t, principal, repo, "1")
		require.Nil(t, c.query(r, firstChunkOf(content)), "no push has named its path")
		require.Equal(t, 1, c.preupload(r, files))
		n.read.Store(0)
		n.written.Store(0)

		f := file{termsOf(c.query(r, firstChunkOf(content))), content}
		require.Len(t, f.terms, 2)
		require.Zero(t, c.preupload(r, files), "the list stays")
		require.NotNil(t, n.client(t, principal, repo, "2").query(r, firstChunkOf(content)))
		require.NoError(t, c.sendShard(shardOf(nil, f)))
		assert.InDelta(t, len(content), n.read.Load(), 1<<20)
		assert.Less(t, n.written.Load(), int64(1<<20))
		c.requireStored(f)
	}
}

func TestAComputedListLocatesEachChunk(t *testing.T) {
	n := startNode(t)
	content := randomBytes(2 << 20)
	files := map[string][]byte{"f": content}
	r, c := n.publish(t, false, files), n.client(t, "ann", repo, "1")
	c.preupload(r, files)
	xorbs := c.query(r, firstChunkOf(content))
	third := wire.ParseChunk([wire.EntryBytes]byte(xorbs[3*wire.EntryBytes:]))
	want := content[third.Offset:][:third.Bytes]
	assert.Equal(t, wire.NewChunkHasher().Sum(want), third.Hash)
	f := file{[]wire.Term{{Xorb: termsOf(xorbs)[0].Xorb, Bytes: third.Bytes, First: 2, End: 3}}, want}
	require.NoError(t, c.sendShard(shardOf(nil, f)))
	c.requireStored(f)
}

func TestFilesWithOneFirstChunkAreAllRecognized(t *testing.T) {
	n := startNode(t)
	head := randomBytes(1 << 20)
	a, b := slices.Concat(head, []byte("a")), slices.Concat(head, []byte("b"))
	files := map[string][]byte{"a": a, "b": b}
	r, c := n.publish(t, false, files), n.client(t, "ann", repo, "1")
	require.Equal(t, 2, c.preupload(r, files))
	assert.Len(t, termsOf(c.query(r, firstChunkOf(a))), 2)

	c = n.client(t, "bob", repo, "1")
	c.preupload(r, files)
	assert.Len(t, termsOf(c.query(n.publish(t, false, map[string][]byte{"a": {1}}), firstChunkOf(a))), 1)
	left, err := c.index.find(t.Context(), c.index.owner)
	require.NoError(t, err)
	assert.Len(t, left, 1, "the entry of the replaced file is gone")
}

func TestConcurrentQueriesShareAScan(t *testing.T) {
	n := startNode(t)
	content := randomBytes(4 << 20)
	files := map[string][]byte{"f": content}
	r := n.publish(t, false, files)
	n.client(t, "ann", repo, "").preupload(r, files)
	n.read.Store(0)
	var queries sync.WaitGroup
	for _, session := range []string{"1", "2", "3", "4"} {
		queries.Go(func() { assert.NotNil(t, n.client(t, "ann", repo, session).query(r, firstChunkOf(content))) })
	}
	queries.Wait()
	assert.InDelta(t, len(content), n.read.Load(), 1<<20)
}

func TestXetOffersNoBaseThatItWouldHaveToRewrite(t *testing.T) {
	n := startNode(t)
	content := randomBytes(2 << 20)
	files := map[string][]byte{"f": content}
	r, c := n.publish(t, true, files), n.client(t, "ann", repo, "1")
	c.preupload(r, files)
	n.cannotShare.Store(true)
	assert.Nil(t, c.query(r, firstChunkOf(content)))
	assert.True(t, c.isEmpty(c.scratch.Area))
}

// withOwnCRC returns content that ends with its CRC. All such files of one size have the same CRC.
func withOwnCRC(content []byte) []byte {
	sum := crc32.Checksum(content, castagnoli)
	return append(slices.Clip(content), byte(sum), byte(sum>>8), byte(sum>>16), byte(sum>>24))
}

func TestAnEntryGivesNothingOnceItsFileIsUnreadableOrReplaced(t *testing.T) {
	n := startNode(t)
	head := randomBytes(1 << 20)
	old, later := withOwnCRC(slices.Concat(head, []byte("old"))), withOwnCRC(slices.Concat(head, []byte("new")))
	files := map[string][]byte{"f": old}
	original, c := n.publish(t, false, files), n.client(t, "ann", repo, "1")
	unreadable := original
	unreadable.Readable = nil
	assert.Zero(t, n.client(t, "bob", repo, "1").preupload(unreadable, files))
	replaced := n.publish(t, false, map[string][]byte{"f": later})
	for _, r := range []commit.Repo{unreadable, replaced} {
		c = n.client(t, "ann", repo, "1")
		c.preupload(original, files)
		require.NotNil(t, c.query(original, firstChunkOf(old)))
		c = n.client(t, "ann", repo, "2")
		assert.Nil(t, c.query(r, firstChunkOf(old)))
		assert.True(t, c.isEmpty(c.objects.Area) && c.isEmpty(c.scratch.Area))
	}
	assert.Equal(t, 1, c.preupload(replaced, files))
}

func TestTermsThatWereNotVerifiedStoreNoChunkList(t *testing.T) {
	n := startNode(t)
	c := n.client(t, "ann", repo, "1")
	x := c.sendXorb(1)
	small := file{}.with(x, 0, 1)
	require.NoError(t, c.sendShard(shardOf([]xorb{x}, small)))

	// The file is pending, so nothing reads the xorb that this shard claims it consists of.
	unsent := xorb{wire.Hash{1}, randomBytes(32 * chunkBytes)}
	claim := file{file{}.with(unsent, 0, 32).terms, small.content}
	c = n.client(t, "ann", repo, "2")
	require.NoError(t, c.sendShard(shardOf([]xorb{unsent}, claim)))
	assert.True(t, c.isEmpty(c.index.lists.Area))
}
