package model

import (
	"hash/crc32"
	"math/bits"
)

// JoinChecksums returns the crc32c of two pieces of content, one behind the other, from the crc32c of each.
//
// Appending n bytes multiplies the first checksum by x^(8n) modulo the CRC polynomial.
func JoinChecksums(first, second uint32, secondBytes uint64) uint32 {
	for ; secondBytes > 0; secondBytes &= secondBytes - 1 {
		first = multiplyPolynomials(first, bytePowers[bits.TrailingZeros64(secondBytes)])
	}
	return first ^ second
}

// bytePowers has x^8, x^16, x^32, … modulo the CRC polynomial.
var bytePowers = func() (powers [64]uint32) {
	powers[0] = 1 << (31 - 8)
	for i := 1; i < len(powers); i++ {
		powers[i] = multiplyPolynomials(powers[i-1], powers[i-1])
	}
	return powers
}()

// multiplyPolynomials multiplies modulo the CRC polynomial. The highest bit is the coefficient of x^0.
func multiplyPolynomials(a, b uint32) (product uint32) {
	for ; a != 0; a <<= 1 {
		product ^= b * (a >> 31)
		b = b>>1 ^ crc32.Castagnoli*(b&1)
	}
	return product
}
