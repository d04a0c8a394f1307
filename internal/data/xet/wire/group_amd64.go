package wire

// interleave fills most of dst from the groups, and returns how many bytes. In Go it took 8 % of the CPU of a push.
func interleave(dst []byte, groups *[4][]byte) int {
	const blockBytes = 64
	blocks := len(dst) / blockBytes
	if blocks > 0 {
		interleaveSSE2(&dst[0], &groups[0][0], &groups[1][0], &groups[2][0], &groups[3][0], blocks)
	}
	return blocks * blockBytes
}

// interleaveSSE2 reads 16 bytes of each group, and writes 64, for each of at least one block.
//
//go:noescape
func interleaveSSE2(dst, g0, g1, g2, g3 *byte, blocks int)
