package wire

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"os"
	"slices"
	"testing"

	"github.com/pierrec/lz4/v4"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var policies = []string{"lz4", "bg4-lz4"}

func recorded(t testing.TB, name string) []byte {
	raw, err := os.ReadFile("testdata/" + name)
	require.NoError(t, err)
	return raw
}

func unlimited(int64) error { return nil }

func chunk(scheme, size uint32, stored []byte) []byte {
	header := binary.LittleEndian.AppendUint32(nil, uint32(len(stored))<<8)
	return append(binary.LittleEndian.AppendUint32(header, size<<8|scheme), stored...)
}

func frame(t *testing.T, content []byte, options ...lz4.Option) []byte {
	var out bytes.Buffer
	w := lz4.NewWriter(&out)
	require.NoError(t, w.Apply(options...))
	_, err := w.Write(content)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return out.Bytes()
}

func TestRecordedUploadsGiveTheFilesThatTheClientHashed(t *testing.T) {
	for _, policy := range policies {
		xorb := NewXorbReader(bytes.NewReader(recorded(t, policy+".xorb")))
		content, err := io.ReadAll(xorb)
		require.NoError(t, err)
		raw := recorded(t, policy+".shard")
		shard, err := ReadShard(bytes.NewReader(raw), unlimited)
		require.NoError(t, err)
		require.Len(t, shard.Files, 3)
		for _, f := range shard.Files {
			var file []byte
			for _, term := range f.Terms {
				offset := xorb.Chunks()[term.First].Offset
				file = append(file, content[offset:offset+term.Bytes]...)
				entry := raw[shard.Xorbs[term.Xorb]+EntryBytes*int64(term.First):]
				assert.Equal(t, offset, ParseChunk([EntryBytes]byte(entry)).Offset)
			}
			assert.Equal(t, f.SHA256, Hash(sha256.Sum256(file)), policy)
		}
	}
}

func TestXorbReader_ReadsFramesWithAllOptionsAndSkipsTheFooter(t *testing.T) {
	want := bytes.Repeat([]byte("0123456"), 15_000)
	packed := frame(t, want, lz4.BlockSizeOption(lz4.Block64Kb), lz4.BlockChecksumOption(true), lz4.SizeOption(105_000))
	xorb := slices.Concat(chunk(schemeLZ4, 105_000, packed), chunk(schemeLZ4, 1, frame(t, []byte("x"))),
		[]byte(footerTag+"\x01index"))
	got, err := io.ReadAll(NewXorbReader(bytes.NewReader(xorb)))
	require.NoError(t, err)
	assert.True(t, bytes.Equal(append(want, 'x'), got))
}

func TestXorbReader_RejectsMalformedAndOversizedXorbs(t *testing.T) {
	zeros, one := frame(t, make([]byte, MaxChunkBytes)), chunk(schemeNone, 1, []byte("x"))
	for name, xorb := range map[string][]byte{
		"half a header":       one[:4],
		"only a header":       one[:8],
		"an unknown scheme":   chunk(3, MaxChunkBytes, zeros),
		"an empty chunk":      chunk(schemeNone, 0, nil),
		"a large chunk":       chunk(schemeLZ4, MaxChunkBytes+1, zeros),
		"more than it states": chunk(schemeLZ4, 100, zeros),
		"less than it states": chunk(schemeGroupedLZ4, 100, frame(t, make([]byte, 99))),
		"too many chunks":     bytes.Repeat(one, MaxXorbChunks+1),
		"too much content":    bytes.Repeat(chunk(schemeLZ4, MaxChunkBytes, zeros), MaxXorbBytes/MaxChunkBytes+1),
		"an endless footer":   append([]byte(footerTag), make([]byte, 2*maxFooterBytes)...),
	} {
		_, err := io.Copy(io.Discard, NewXorbReader(bytes.NewReader(xorb)))
		assert.Error(t, err, name)
	}
}

func TestUngroup_RestoresEveryLength(t *testing.T) {
	var want []byte
	for n := range 256 {
		want = append(want, byte(n))
		grouped, got := slices.Clone(want), make([]byte, n+1)
		slices.SortStableFunc(grouped, func(a, b byte) int { return int(a%4) - int(b%4) })
		ungroup(got, grouped)
		require.Equal(t, want, got)
	}
}

func TestReadShard_FailsIfTruncatedOrOutOfMemory(t *testing.T) {
	raw := recorded(t, "lz4.shard")
	for n := 0; n < len(raw); n += EntryBytes / 2 {
		_, err := ReadShard(bytes.NewReader(raw[:n]), unlimited)
		require.ErrorContains(t, err, "truncated")
	}
	_, err := ReadShard(bytes.NewReader(raw), func(int64) error { return assert.AnError })
	assert.Equal(t, assert.AnError, err)
}

func FuzzXorbReader(f *testing.F) {
	for _, policy := range policies {
		f.Add(recorded(f, policy+".xorb"))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		buffered, err := io.ReadAll(NewXorbReader(bytes.NewReader(raw)))
		direct := bytes.NewBuffer(bytes.Repeat([]byte{0xaa}, len(buffered)+MaxChunkBytes)[:0])
		_, directErr := direct.ReadFrom(NewXorbReader(bytes.NewReader(raw)))
		require.Equal(t, err == nil, directErr == nil)
		require.True(t, bytes.Equal(buffered, direct.Bytes()), "the result depends on the buffer")
	})
}

func FuzzReadShard(f *testing.F) {
	f.Add(recorded(f, "lz4.shard"))
	f.Fuzz(func(t *testing.T, raw []byte) {
		var held int64
		_, _ = ReadShard(bytes.NewReader(raw), func(n int64) error { held += n; return nil })
		require.LessOrEqual(t, held, int64(2*(len(raw)+EntryBytes)))
	})
}
