package codec

import (
	"bytes"
	"math/bits"
	"sync"

	"github.com/klauspost/compress/huff0"
	"github.com/klauspost/compress/s2"
)

// blockCodec says how a block is compressed. The values are stored.
type blockCodec byte

const (
	raw    blockCodec = iota
	tensor            // see tensor.go
	text              // an s2 block
)

// workspace has the buffers for one block, about 300 KiB. It is held only while a core computes.
type workspace struct {
	block, planes    [BlockBytes]byte
	tensor, text     []byte
	encoder, decoder huff0.Scratch
}

var workspaces = sync.Pool{New: func() any { return new(workspace) }}

// compress returns the shortest form of a block, or the block itself if that has more than limit bytes. The result is
// valid until the next call.
func (w *workspace) compress(block []byte, limit int) (blockCodec, []byte) {
	skewed := sample(block)
	// The block looks random, or is too small to sample.
	if skewed == [planes]bool{} {
		return raw, block
	}
	codec := raw
	best := block
	if skewed == [planes]bool{true, true, true, true} { // floating-point numbers have a random plane
		//lint:ignore SA1019 S2 is part of the stored format.
		w.text = s2.Encode(w.text[:cap(w.text)], block)
		codec = text
		best = w.text
	}
	// Try the tensor codec, unless s2 has already halved the block.
	if len(best) > len(block)/2 {
		if packed := w.encodeTensor(block, skewed); len(packed) < len(best) {
			codec = tensor
			best = packed
		}
	}
	if len(best) > limit || !w.restores(codec, best, block) {
		return raw, block
	}
	return codec, best
}

// restores reports whether packed decodes to block. A bug in an encoder would otherwise damage all replicas.
func (w *workspace) restores(codec blockCodec, packed, block []byte) bool {
	decoded := w.block[:len(block)]
	return w.decompress(codec, decoded, packed) && bytes.Equal(decoded, block)
}

// decompress fills dst, and reports whether packed is well-formed and has exactly that much content.
func (w *workspace) decompress(codec blockCodec, dst, packed []byte) bool {
	if codec == tensor {
		return w.decodeTensor(dst, packed)
	}
	if n, err := s2.DecodedLen(packed); err != nil || n != len(dst) {
		return false
	}
	_, err := s2.Decode(dst[:len(dst):len(dst)], packed)
	return err == nil
}

const (
	sampleRuns, runBytes = 16, 64
	// Among the 256 sampled bytes of a random plane, 128 pairs are equal, with a standard deviation of 11.
	skewedPairs = 180
)

// sample reports for each plane whether its bytes are distributed unevenly. It reads 1 KiB, and reports false for a
// smaller block. A plane is every fourth byte of the block (tensor.go).
func sample(block []byte) (skewed [planes]bool) {
	if len(block) < sampleRuns*runBytes {
		return skewed
	}
	var seen [planes][256]uint8
	var pairs [planes]int
	// A multiple of 8, so that each sampled byte counts for the plane in which encodeTensor would put it.
	stride := (len(block) - runBytes) / (sampleRuns - 1) &^ 7
	for run := range sampleRuns {
		for at := 0; at < runBytes; at += 8 {
			// Rotate as encodeTensor does. A byte forms one equal pair with each earlier byte of the same value.
			word := bits.RotateLeft64(le.Uint64(block[run*stride+at:]), 1)
			for i := range uint(8) {
				count := &seen[i%planes][byte(word>>(8*i))]
				pairs[i%planes] += int(*count)
				*count++
			}
		}
	}
	for plane, n := range pairs {
		skewed[plane] = n > skewedPairs
	}
	return skewed
}
