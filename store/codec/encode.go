package codec

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"slices"

	"tiercel/cluster/model"
	"tiercel/store/checksum"
)

// BlockBytes is the content of each block but the last.
const BlockBytes = 64 << 10

const (
	version    = 1
	fixedBytes = 5
	saltBytes  = 24
	entryBytes = 3
	tagBytes   = 16
)

var le = binary.LittleEndian

// Options say how content is encoded.
type Options struct {
	Compress bool
	Key      model.Key // without an ID, content is not encrypted
	Salts    io.Reader // nil: crypto/rand. Only tests may set it, because a repeated salt reveals content
	CRC      *uint32   // the CRC-32C of the content, if the caller has computed it
}

func (o Options) crcOf(content []byte) uint32 {
	if o.CRC != nil {
		return *o.CRC
	}
	return checksum.Of(content)
}

// Plain reports whether the options leave all content as it is.
func (o Options) Plain() bool { return !o.Compress && o.Key.ID == 0 }

// Blocks returns how many blocks cover the first bytes of a record's content.
func Blocks(contentBytes int) int { return (contentBytes + BlockBytes - 1) / BlockBytes }

// Bound returns the greatest length of a body with this much content.
func Bound(contentBytes int) int {
	return fixedBytes + saltBytes + Blocks(contentBytes)*(entryBytes+tagBytes) + contentBytes
}

// PreambleBytes returns the length of a body's preamble.
func PreambleBytes(e model.Encoding) int {
	size := fixedBytes + Blocks(int(e.ContentBytes))*entryBytes
	if e.Key != 0 {
		size += saltBytes
	}
	return size
}

// Encode overwrites content with its body. It needs no other buffer if content has the capacity Bound.
//
// Empty content, and incompressible content without a key, is returned unchanged with the zero Encoding.
func Encode(content []byte, o Options) ([]byte, model.Encoding, error) {
	if o.Plain() || len(content) == 0 {
		return content, model.Encoding{}, nil
	}
	b, err := newBody(len(content), o)
	if err != nil {
		return nil, model.Encoding{}, err
	}
	w := workspaces.Get().(*workspace)
	defer workspaces.Put(w)
	packed := b.pack(w, content, o)
	// No block was compressed, so content is unchanged, and pack has not set the checksum.
	if packed == len(content) {
		if b.aead == nil {
			return content, model.Encoding{}, nil
		}
		b.encoding.CRC = o.crcOf(content)
	}
	size := b.Offset(b.blocks())
	body := slices.Grow(content[:packed], size-packed)[:size]
	// Blocks move towards the end, to make room for the preamble and the tags. So the last one moves first.
	for i, end := b.blocks()-1, size; i >= 0; i-- {
		_, n := b.entry(i)
		packed -= n
		end -= b.StoredBytes(i)
		copy(body[end:], body[packed:packed+n])
		if b.aead != nil {
			b.aead.Seal(body[end:end], b.nonceOf(i), body[end:end+n], b.preamble)
		}
	}
	copy(body, b.preamble)
	return body, b.encoding, nil
}

// newBody returns a body with a new salt and an empty table.
func newBody(contentBytes int, o Options) (*Body, error) {
	if contentBytes > model.MaxExtentBytes {
		return nil, model.Errorf(model.CodeTooLarge, "encode", "a record has at most %d bytes", model.MaxExtentBytes)
	}
	b := &Body{encoding: model.Encoding{ContentBytes: uint32(contentBytes), Key: o.Key.ID}}
	b.setPreamble(make([]byte, PreambleBytes(b.encoding)))
	b.preamble[0] = version
	le.PutUint32(b.preamble[1:], b.encoding.ContentBytes)
	if o.Key.ID == 0 {
		return b, nil
	}
	if o.Salts == nil {
		o.Salts = rand.Reader
	}
	if _, err := io.ReadFull(o.Salts, b.salt()); err != nil {
		return nil, model.Errorf(model.CodeInternal, "encode", "no salt could be drawn: %w", err)
	}
	return b, b.deriveKey(o.Key.Secret)
}

// pack compresses the blocks in place, fills the table, and returns their total length. If it changes content, it sets
// the checksum first. A block is compressed only if that saves at least 5 %.
func (b *Body) pack(w *workspace, content []byte, o Options) (packed int) {
	changed := false
	for i := range b.blocks() {
		codec := raw
		block := content[i*BlockBytes:][:b.ContentBytes(i)]
		if o.Compress { // any one block must pay for the preamble, so that compression never enlarges a record
			codec, block = w.compress(block, len(block)-max(len(block)/20, len(b.preamble)+1))
		}
		if codec != raw && !changed {
			b.encoding.CRC = o.crcOf(content)
			changed = true
		}
		// Until a block has shrunk, each is already in its place.
		if changed {
			copy(content[packed:], block)
		}
		b.table[i*entryBytes] = byte(codec)
		le.PutUint16(b.table[i*entryBytes+1:], uint16(len(block)-1))
		packed += len(block)
	}
	return packed
}

func (b *Body) deriveKey(secret *[32]byte) error {
	if secret == nil {
		return ErrKey
	}
	key, err := hkdf.Key(sha256.New, secret[:], b.salt(), "tiercel record", len(secret))
	if err != nil {
		return err
	}
	block, err := aes.NewCipher(key)
	if err == nil {
		b.aead, err = cipher.NewGCM(block)
	}
	return err
}
