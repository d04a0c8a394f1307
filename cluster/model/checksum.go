package model

import "hash/crc32"

// JoinChecksums returns the crc32c of two pieces of content, one behind the other, from the crc32c of each.
//
// Appending n bytes multiplies the first checksum by x^(8n) modulo the CRC polynomial.
func JoinChecksums(first, second uint32, secondBytes uint64) uint32 {
	for power := uint32(1 << (31 - 8)); secondBytes > 0; secondBytes >>= 1 { // x^8, x^16, x^32, …
		if secondBytes&1 != 0 {
			first = multiplyPolynomials(first, power)
		}
		power = multiplyPolynomials(power, power)
	}
	return first ^ second
}

// multiplyPolynomials multiplies modulo the CRC polynomial. The highest bit is the coefficient of x^0.
func multiplyPolynomials(a, b uint32) (product uint32) {
	for ; a != 0; a <<= 1 {
		product ^= b * (a >> 31)
		b = b>>1 ^ crc32.Castagnoli*(b&1)
	}
	return product
}
