package codec

import (
	"errors"
	"math/bits"

	"github.com/klauspost/compress/huff0"
)

// The tensor codec rotates each 64-bit word left by one bit, which gives the exponent of a bf16 or fp32 number its own
// byte. It then splits the bytes into planes by their offset modulo 4.
//
// Each plane is stored after its length of two bytes: unchanged, as its only value, or else coded with huff0. The bytes
// after the last whole group follow unchanged.
const (
	planes     = 4
	groupBytes = planes * 8
)

// transpose returns the bytes 0 and 4 of four words in the first result, 1 and 5 in the second, and so on. It is its
// own inverse.
func transpose(a, b, c, d uint64) (_, _, _, _ uint64) {
	const bytes, pairs = 0x00ff00ff00ff00ff, 0x0000ffff0000ffff
	s := (a>>8 ^ b) & bytes
	t := (c>>8 ^ d) & bytes
	a = a ^ s<<8
	b = b ^ s
	c = c ^ t<<8
	d = d ^ t
	s = (a>>16 ^ c) & pairs
	t = (b>>16 ^ d) & pairs
	return a ^ s<<16, b ^ t<<16, c ^ s, d ^ t
}

// planesFor returns buffers for the planes of a block.
func (w *workspace) planesFor(block []byte) (p [planes][]byte) {
	n := len(block) / groupBytes * 8
	for i := range p {
		p[i] = w.planes[i*n:][:n:n]
	}
	return p
}

func (w *workspace) encodeTensor(block []byte, skewed [planes]bool) []byte {
	p := w.planesFor(block)
	for at := 0; len(block) >= groupBytes; at, block = at+8, block[groupBytes:] {
		a, b, c, d := transpose(bits.RotateLeft64(le.Uint64(block), 1), bits.RotateLeft64(le.Uint64(block[8:]), 1),
			bits.RotateLeft64(le.Uint64(block[16:]), 1), bits.RotateLeft64(le.Uint64(block[24:]), 1))
		le.PutUint64(p[0][at:at+8], a)
		le.PutUint64(p[1][at:at+8], b)
		le.PutUint64(p[2][at:at+8], c)
		le.PutUint64(p[3][at:at+8], d)
	}
	w.tensor = w.tensor[:0]
	// Each plane gets a Huffman table in its output, which decodePlane expects.
	w.encoder.Reuse = huff0.ReusePolicyNone
	for i, plane := range p {
		// After any other error, such as for an incompressible plane, the plane is stored unchanged.
		if skewed[i] {
			switch packed, _, err := huff0.Compress4X(plane, &w.encoder); {
			case err == nil:
				plane = packed
			case errors.Is(err, huff0.ErrUseRLE):
				plane = plane[:1]
			}
		}
		w.tensor = append(le.AppendUint16(w.tensor, uint16(len(plane))), plane...)
	}
	w.tensor = append(w.tensor, block...)
	return w.tensor
}

func (w *workspace) decodeTensor(dst, packed []byte) bool {
	// The encoder never compresses a block that is too small to sample.
	if len(dst) < sampleRuns*runBytes {
		return false
	}
	p := w.planesFor(dst)
	for i := range p {
		if len(packed) < 2 || len(packed)-2 < int(le.Uint16(packed)) {
			return false
		}
		plane := packed[2:][:le.Uint16(packed)]
		packed = packed[2+len(plane):]
		// The length identifies the form: the full length is unchanged, 1 is a single value, and any other is huff0.
		if len(plane) == len(p[i]) {
			p[i] = plane
		} else if !w.decodePlane(p[i], plane) {
			return false
		}
	}
	for at := 0; len(dst) >= groupBytes; at, dst = at+8, dst[groupBytes:] {
		a, b, c, d := transpose(le.Uint64(p[0][at:at+8]), le.Uint64(p[1][at:at+8]), le.Uint64(p[2][at:at+8]),
			le.Uint64(p[3][at:at+8]))
		le.PutUint64(dst, bits.RotateLeft64(a, -1))
		le.PutUint64(dst[8:], bits.RotateLeft64(b, -1))
		le.PutUint64(dst[16:], bits.RotateLeft64(c, -1))
		le.PutUint64(dst[24:], bits.RotateLeft64(d, -1))
	}
	copy(dst, packed)
	// dst is now the part after the last whole group. The rest of packed must be exactly these bytes.
	return len(packed) == len(dst)
}

// decodePlane fills dst, whose capacity must equal its length.
func (w *workspace) decodePlane(dst, packed []byte) bool {
	if len(packed) == 1 {
		for i := range dst {
			dst[i] = packed[0]
		}
		return true
	}
	_, streams, err := huff0.ReadTable(packed, &w.decoder)
	if err != nil {
		return false
	}
	out, err := w.decoder.Decoder().Decompress4X(dst[:0], streams)
	return err == nil && len(out) == len(dst)
}
