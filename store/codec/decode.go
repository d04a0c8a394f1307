package codec

import (
	"bytes"
	"crypto/cipher"
	"slices"

	"tiercel/cluster/model"
	"tiercel/store/checksum"
)

// ErrKey means that a body cannot be decrypted. It is not corrupt, because the body has passed its record's checksums.
var ErrKey error = model.Errorf(model.CodeUnavailable, "decode",
	"the content was encrypted with another key; check the keyring of this node").
	With(model.DetailReason, model.ReasonKeyMissing)

func malformed(what string) error {
	return model.Errorf(model.CodeCorrupt, "decode", "the %s of an encoded record is malformed", what)
}

// Body locates and decodes the blocks of one record. It is not safe for concurrent use.
type Body struct {
	encoding model.Encoding
	preamble []byte
	table    []byte      // the end of preamble
	aead     cipher.AEAD // nil without a key
	nonce    [12]byte
}

// Open checks the preamble at the start of head, which it does not retain. secret may be nil if e has no key.
func Open(head []byte, e model.Encoding, bodyBytes int, secret *[32]byte) (*Body, error) {
	if e.ContentBytes == 0 || e.ContentBytes > model.MaxExtentBytes || len(head) < PreambleBytes(e) ||
		head[0] != version || le.Uint32(head[1:]) != e.ContentBytes {
		return nil, malformed("preamble")
	}
	b := &Body{encoding: e}
	b.setPreamble(bytes.Clone(head[:PreambleBytes(e)]))
	for i := range b.blocks() {
		codec, n := b.entry(i)
		// The encoder stores a block raw unless compression shortens it, so only raw blocks have their full length.
		if codec > text || n > b.ContentBytes(i) || (codec == raw) != (n == b.ContentBytes(i)) {
			return nil, malformed("table")
		}
	}
	if b.Offset(b.blocks()) != bodyBytes {
		return nil, malformed("length")
	}
	if e.Key != 0 {
		if err := b.deriveKey(secret); err != nil {
			return nil, err
		}
	}
	return b, nil
}

func (b *Body) setPreamble(p []byte) {
	b.preamble = p
	b.table = p[len(p)-b.blocks()*entryBytes:]
}

func (b *Body) blocks() int  { return Blocks(int(b.encoding.ContentBytes)) }
func (b *Body) salt() []byte { return b.preamble[fixedBytes:][:saltBytes] }

// entry reads the table. The length is stored minus one, so that a full block of 64 KiB fits into two bytes.
func (b *Body) entry(block int) (codec blockCodec, compressedBytes int) {
	e := b.table[block*entryBytes:]
	return blockCodec(e[0]), int(le.Uint16(e[1:])) + 1
}

// nonceOf returns the nonce of a block. The number is unique enough, because each record has its own key.
func (b *Body) nonceOf(block int) []byte {
	le.PutUint32(b.nonce[:], uint32(block))
	return b.nonce[:]
}

// ContentBytes returns the length of a block's content.
func (b *Body) ContentBytes(block int) int {
	return min(BlockBytes, int(b.encoding.ContentBytes)-block*BlockBytes)
}

// StoredBytes returns the length of a block in the body.
func (b *Body) StoredBytes(block int) int {
	_, n := b.entry(block)
	if b.encoding.Key != 0 {
		n += tagBytes
	}
	return n
}

// Offset returns where a block begins in the body. For the number of blocks, that is the body's length.
func (b *Body) Offset(block int) int {
	offset := len(b.preamble)
	for i := range block {
		offset += b.StoredBytes(i)
	}
	return offset
}

// DecodeBlock decodes the block at the start of stored into the start of dst. It returns ErrKey or corrupt.
func (b *Body) DecodeBlock(dst, stored []byte, block int) (err error) {
	dst = dst[:b.ContentBytes(block)]
	stored = stored[:b.StoredBytes(block)]
	codec, _ := b.entry(block)
	if codec == raw {
		if b.aead == nil {
			copy(dst, stored)
			return nil
		}
		_, err = b.decrypt(dst, stored, block)
		return err
	}
	// A compressed block is decrypted into the workspace, because stored must not change and dst receives the output.
	w := workspaces.Get().(*workspace)
	defer workspaces.Put(w)
	if b.aead != nil {
		if stored, err = b.decrypt(w.block[:], stored, block); err != nil {
			return err
		}
	}
	if !w.decompress(codec, dst, stored) {
		return malformed("block")
	}
	return nil
}

func (b *Body) decrypt(dst, stored []byte, block int) ([]byte, error) {
	out, err := b.aead.Open(dst[:0], b.nonceOf(block), stored, b.preamble)
	if err != nil {
		return nil, ErrKey
	}
	return out, nil
}

// Decode appends the content of a whole body to dst. It is the inverse of Encode, also for the zero Encoding.
func Decode(dst, body []byte, e model.Encoding, secret *[32]byte) ([]byte, error) {
	if e == (model.Encoding{}) {
		return append(dst, body...), nil
	}
	b, err := Open(body, e, len(body), secret)
	if err != nil {
		return dst, err
	}
	out := slices.Grow(dst, int(e.ContentBytes))[:len(dst)+int(e.ContentBytes)]
	content := out[len(dst):]
	stored := body[len(b.preamble):]
	for i := range b.blocks() {
		if err := b.DecodeBlock(content[i*BlockBytes:], stored, i); err != nil {
			return dst, err
		}
		stored = stored[b.StoredBytes(i):]
	}
	// The checksums of the record cover only the encoded body. This one covers the content, and so also the decoder.
	if checksum.Of(content) != e.CRC {
		return dst, malformed("content")
	}
	return out, nil
}
