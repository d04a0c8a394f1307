package wire

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The shard is what hf_xet has sent for this content; see testdata/record.py.
func TestChunksEqualThoseOfTheClient(t *testing.T) {
	var content []byte
	for i := range uint32(1 << 16) {
		sum := sha256.Sum256(binary.LittleEndian.AppendUint32(nil, i))
		content = append(content, sum[:]...)
	}
	raw := recorded(t, "chunks.shard")
	shard, err := ReadShard(bytes.NewReader(raw), unlimited)
	require.NoError(t, err)
	term := shard.Files[0].Terms[0]
	require.Len(t, content, int(term.Bytes))

	chunks, hasher := bufio.NewScanner(iotest.HalfReader(bytes.NewReader(content))), NewChunkHasher()
	chunks.Buffer(nil, MaxChunkBytes)
	chunks.Split(SplitChunks)
	offset, longest := uint32(0), 0
	for entries := raw[shard.Xorbs[term.Xorb]:]; chunks.Scan(); entries = entries[EntryBytes:] {
		got := Chunk{Hash: hasher.Sum(chunks.Bytes()), Offset: offset, Bytes: uint32(len(chunks.Bytes()))}
		require.Equal(t, ParseChunk([EntryBytes]byte(entries)), got)
		offset, longest = offset+got.Bytes, max(longest, len(chunks.Bytes()))
	}
	assert.Equal(t, term.Bytes, offset)
	assert.Equal(t, MaxChunkBytes, longest)
}
