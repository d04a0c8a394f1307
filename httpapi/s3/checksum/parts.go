package checksum

import (
	"encoding/base64"
	"encoding/binary"

	"tiercel/httpapi/s3/s3err"
)

// Part is the checksum and the size in bytes of one part of an object.
type Part struct {
	Sum  string
	Size uint64
}

// Composite returns the checksum of the parts' checksums, without the suffix "-N".
func (a Algorithm) Composite(parts []Part) (string, error) {
	if _, known := algorithms[a]; !known {
		return "", s3err.InvalidRequest("The checksum algorithm %q is not supported.", a)
	}
	h := a.New()
	for _, part := range parts {
		raw, valid := a.decode(part.Sum)
		if !valid {
			return "", a.invalidPart(part)
		}
		h.Write(raw)
	}
	return Encode(h), nil
}

// Combine returns the CRC of the concatenated parts.
//
// For a CRC whose initial value equals its final mask, crc(A+B) = crc(A) * x^(8*len(B)) + crc(B), in the arithmetic of
// polynomials modulo the CRC's own.
func (a Algorithm) Combine(parts []Part) (string, error) {
	if !a.Combinable() {
		return "", s3err.InvalidRequest(
			"The FULL_OBJECT checksum type cannot be used with the %s checksum algorithm.", a)
	}
	size := algorithms[a].bytes
	m := modulus{polynomial: algorithms[a].polynomial, one: 1 << (8*size - 1)}
	var shifts [64]uint64 // shifts[i] is x^(8 * 2^i)
	shifts[0] = m.one >> 8
	for i := 1; i < len(shifts); i++ {
		shifts[i] = m.multiply(shifts[i-1], shifts[i-1])
	}
	var crc uint64
	for _, part := range parts {
		raw, valid := a.decode(part.Sum)
		if !valid {
			return "", a.invalidPart(part)
		}
		// Multiply by x^(8*Size), with one factor for each bit of the size.
		for i, rest := 0, part.Size; rest != 0; i, rest = i+1, rest>>1 {
			if rest&1 != 0 {
				crc = m.multiply(crc, shifts[i])
			}
		}
		var padded [8]byte
		copy(padded[8-size:], raw)
		crc ^= binary.BigEndian.Uint64(padded[:])
	}
	return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint64(nil, crc)[8-size:]), nil
}

func (a Algorithm) invalidPart(part Part) error {
	return s3err.InvalidRequest("The %s checksum %q of a part is invalid.", a, part.Sum)
}

// modulus is the polynomial of a CRC. Bits are reversed: the highest, one, is the coefficient of x^0.
type modulus struct{ polynomial, one uint64 }

func (m modulus) multiply(a, b uint64) (product uint64) {
	for bit := m.one; bit != 0; bit >>= 1 {
		if a&bit != 0 {
			product ^= b
		}
		// Multiply b by x, and reduce it if its highest coefficient overflows.
		b = b>>1 ^ m.polynomial*(b&1)
	}
	return product
}
