//go:build !amd64

package wire

import "encoding/binary"

// interleave fills most of dst from the groups, and returns how many bytes.
func interleave(dst []byte, groups *[4][]byte) int {
	le := binary.LittleEndian
	whole := len(dst) / 32 * 8
	g0 := groups[0][:whole]
	g1 := groups[1][:whole]
	g2 := groups[2][:whole]
	g3 := groups[3][:whole]
	for i := 0; i <= whole-8; i += 8 { // transposes two squares of 4 × 4 bytes
		a, b := exchange(le.Uint64(g0[i:i+8]), le.Uint64(g1[i:i+8]), 8, 0x00ff00ff00ff00ff)
		c, d := exchange(le.Uint64(g2[i:i+8]), le.Uint64(g3[i:i+8]), 8, 0x00ff00ff00ff00ff)
		a, c = exchange(a, c, 16, 0x0000ffff0000ffff)
		b, d = exchange(b, d, 16, 0x0000ffff0000ffff)
		a, b = exchange(a, b, 32, 0x00000000ffffffff)
		c, d = exchange(c, d, 32, 0x00000000ffffffff)
		out := dst[4*i : 4*i+32 : 4*i+32]
		le.PutUint64(out, a)
		le.PutUint64(out[8:], c)
		le.PutUint64(out[16:], b)
		le.PutUint64(out[24:], d)
	}
	return 4 * whole
}

// exchange swaps the bits mask<<shift of a with the bits mask of b.
func exchange(a, b uint64, shift uint, mask uint64) (uint64, uint64) {
	differ := (a>>shift ^ b) & mask
	return a ^ differ<<shift, b ^ differ
}
