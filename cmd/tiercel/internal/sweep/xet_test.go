package sweep

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/internal/data/xet/wire"
)

// The file gets a new end. The server offers the old chunks, shares their records, and copies the rest.
func TestSweep_Xet(t *testing.T) {
	data, end := content(1, 2*largeBytes), 0
	for _, chunk := range chunksOf(data) {
		if end < largeBytes {
			end += int(chunk.Bytes)
		}
	}
	old, pushed := files{"a": data[:end]}, files{"a": data[:end+100]}
	chunks, reused := chunksOf(pushed["a"]), false
	sweep(t, operation{
		prepare: withRelease(old, false), want: published(pushed, old), costly: true,
		do: func(r *run) error {
			return r.push(pushed, func(content string) error {
				var session struct{ CasURL string }
				if err := r.exchange("GET", r.hubAPI("xet-write-token/main"), "", &session); err != nil {
					return err
				}
				known := r.knownPrefix(session.CasURL, chunks)
				reused = reused || known.End > 0
				return r.sendByXet(session.CasURL, content, known, chunks[known.End:])
			})
		},
	})
	require.True(t, reused, "the server never offered stored chunks")
}

func chunksOf(content string) (chunks []wire.Chunk) {
	for rest := []byte(content); len(rest) > 0; {
		n, chunk, _ := wire.SplitChunks(rest, true)
		chunks, rest = append(chunks, wire.Chunk{Hash: wire.NewChunkHasher().Sum(chunk), Bytes: uint32(n)}), rest[n:]
	}
	return chunks
}

// knownPrefix returns the term for the first chunks that the server has. It is empty after an error.
func (r *run) knownPrefix(session string, chunks []wire.Chunk) (term wire.Term) {
	shard, _, _ := r.send(r.request("GET", session+"/v1/chunks/default/"+chunks[0].Hash.String(), ""))
	for ; len(shard) >= wire.EntryBytes && int(term.End) < len(chunks); shard = shard[wire.EntryBytes:] {
		switch entry := wire.ParseChunk([wire.EntryBytes]byte(shard)); {
		case entry.Hash == chunks[term.End].Hash:
			term.Bytes, term.End = term.Bytes+entry.Bytes, term.End+1
		case term.End > 0:
			return term
		default:
			term.Xorb = entry.Hash // the entry of a xorb precedes those of its chunks
		}
	}
	return term
}

// sendByXet sends the chunks after a known prefix as one xorb, and then the shard.
func (r *run) sendByXet(session, content string, known wire.Term, chunks []wire.Chunk) error {
	rest := content[known.Bytes:]
	sent := wire.Term{Xorb: wire.Hash{1}, Bytes: uint32(len(rest)), End: uint32(len(chunks))}
	xorb := make([]byte, 0, len(rest)+8*len(chunks))
	for _, c := range chunks {
		xorb = binary.LittleEndian.AppendUint64(xorb, uint64(c.Bytes)<<40|uint64(c.Bytes)<<8)
		xorb, rest = append(xorb, rest[:c.Bytes]...), rest[c.Bytes:]
	}
	terms := slices.DeleteFunc([]wire.Term{known, sent}, func(t wire.Term) bool { return t.End == 0 })
	shard, bookend := wire.AppendHead(nil)[:wire.EntryBytes], wire.AppendHead(nil)[wire.EntryBytes:]
	shard = appendEntry(shard, wire.Hash{}, [4]uint32{1 << 30, uint32(len(terms))})
	for _, t := range terms {
		shard = appendEntry(shard, t.Xorb, [4]uint32{0, t.Bytes, t.First, t.End})
	}
	shard = append(appendEntry(shard, sumOf(content), [4]uint32{}), bookend...)
	if len(chunks) > 0 {
		if err := r.exchange("POST", session+"/v1/xorbs/default/"+sent.Xorb.String(), string(xorb), nil); err != nil {
			return err
		}
		shard = wire.AppendXorb(shard, sent.Xorb, chunks)
	}
	return r.sendShard(session, append(shard, bookend...))
}

func appendEntry(to []byte, h wire.Hash, fields [4]uint32) []byte {
	for word := range slices.Chunk(h[:], 8) {
		slices.Reverse(word)
	}
	to, _ = binary.Append(append(to, h[:]...), binary.LittleEndian, fields) // it has a fixed size
	return to
}

func (r *run) sendShard(session string, shard []byte) error {
	events, _, err := r.send(r.request("POST", session+"/v2/shards", string(shard)))
	var last struct {
		Type, Message string
		Retryable     bool
	}
	for event := range bytes.Lines(events) {
		require.NoError(r.t, json.Unmarshal(event, &last))
	}
	switch {
	case err != nil || last.Type == "result":
		return err
	case last.Retryable:
		return statusError{503, last.Message}
	}
	return statusError{400, last.Message}
}
