package batch

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"io"
	"strconv"

	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// maxVerifiedBytes bounds a batch with a checksum. It is held in memory until it is verified.
const maxVerifiedBytes = 8 << 20

// readBatchOptions reads the form of the answer, the idempotency key and the crc32c of the body.
func readBatchOptions(c *request.Call, q map[string]string, req *batchRequest) error {
	answer, given := q["answer"]
	if req.onlyFailures = answer == "failures"; given && !req.onlyFailures && answer != "all" {
		return parse.BadQuery("the answer %q is unknown; it is \"all\" or \"failures\"", parse.Clip(answer))
	}
	key, err := parse.IdempotencyKey(c.Headers.IdempotencyKey)
	if err != nil {
		return err
	}
	// The key is hashed to a fixed length, to which keyItem appends. The mark separates it from the keys of PUTs.
	if key != "" {
		sum := sha256.Sum256([]byte(key))
		req.key = model.BatchKeyMark + c.HeldKey(base64.RawStdEncoding.EncodeToString(sum[:16]))
	}
	if c.Headers.Checksum != nil {
		sum, err := parse.Checksum(c.Headers.Checksum)
		if err != nil {
			return err
		}
		want := binary.BigEndian.AppendUint32(nil, sum)
		c.Digests = append(c.Digests, parse.Digest{Header: "X-Checksum-Crc32c", Algorithm: "crc32c",
			Sum: crc32.New(parse.Castagnoli), Want: want})
	}
	if len(c.Digests) > 0 && (req.size < 0 || req.size > maxVerifiedBytes) {
		return model.Errorf(model.CodeTooLarge, "read batch",
			"a batch with a checksum needs a Content-Length of at most %d bytes; send several batches",
			maxVerifiedBytes)
	}
	return nil
}

// A batch remembers as many paths as the cluster remembers keys. Each takes about keyedPathBytes of memory.
const maxKeyedPaths, keyedPathBytes = 10_000, 64

// itemsPerKey is how many items have keys that differ only in the last byte. The catalog stores those in one row.
const itemsPerKey = 32

// keyItem gives an item its idempotency key. It refuses an item whose path an earlier one has: if that one failed, a
// repeat of the batch would store it over the later content. It returns overloaded if there is no memory for the path.
func (b *batchBody) keyItem(it *model.BatchItem) (err error) {
	// The key names the item's position: the number of its group, and one character for its place in the group.
	it.IdempotencyKey = b.batch.key + strconv.Itoa(b.items/itemsPerKey) + string(rune('A'+b.items%itemsPerKey))
	if b.paths == nil {
		b.paths = make(map[[sha256.Size]byte]bool)
	}
	switch hash := sha256.Sum256([]byte(it.Path)); {
	case it.Err == nil && b.paths[hash]:
		it.Err = badItem("a batch with an Idempotency-Key may name a path only once; send this item in another batch")
	case it.Err == nil && len(b.paths) < maxKeyedPaths:
		b.paths[hash] = true
		err = b.memory.Take(keyedPathBytes)
	}
	return err
}

// verified returns the body. One with a checksum is read to its end first, so that no damaged item is stored.
func (b *batchBody) verified() (io.Reader, error) {
	if len(b.body.Digests) == 0 {
		return b.body, nil
	}
	whole, err := readGrowing(b.body, maxVerifiedBytes, &growing{memory: &b.memory})
	return bytes.NewReader(whole), err
}

// Schema answers GET /batch.proto.
func Schema(c *request.Call) error {
	c.HTTP.Response.Header.SetContentType("text/plain; charset=utf-8")
	c.HTTP.Response.SetBodyString(messages.BatchSchema)
	return nil
}
