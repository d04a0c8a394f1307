package wire

// ungroup reverses byte grouping, in which group k holds the bytes at the offsets k, k+4, k+8 and so on.
func ungroup(dst, grouped []byte) {
	var groups [4][]byte
	for k := range groups {
		n := (len(dst) + 3 - k) / 4
		groups[k] = grouped[:n]
		grouped = grouped[n:]
	}
	for i := interleave(dst, &groups); i < len(dst); i++ {
		dst[i] = groups[i%4][i/4]
	}
}
