package vfs

import (
	"bytes"
	"unsafe"
)

const (
	// DirectAlignment divides the address, offset and length of direct I/O. It suits sectors of up to 4 KiB.
	DirectAlignment = 4 << 10
	// HugePageBytes is the size of a huge page on most machines.
	HugePageBytes = 2 << 20
)

// Pieces is a sequence of bytes that is in several places in memory.
type Pieces [][]byte

// Len returns the number of bytes.
func (p Pieces) Len() (n int) {
	for _, piece := range p {
		n += len(piece)
	}
	return n
}

// Joined returns the bytes. It copies them only if they are in several pieces.
func (p Pieces) Joined() []byte {
	if len(p) == 1 {
		return p[0]
	}
	return bytes.Join(p, nil)
}

// slice returns the bytes [from, to), in pieces that are not empty.
func (p Pieces) slice(from, to int) (part Pieces) {
	for _, piece := range p {
		if start, end := max(from, 0), min(to, len(piece)); start < end {
			part = append(part, piece[start:end])
		}
		from -= len(piece)
		to -= len(piece)
	}
	return part
}

// NewHugeBuffer returns an empty buffer with exactly that capacity, which begins at the boundary of a huge page. The
// kernel is asked for huge pages, because a direct write from small ones reaches the device in hundreds of segments.
// The garbage collector frees the buffer, and counts one huge page more for it.
func NewHugeBuffer(capacity int) []byte {
	allocated := make([]byte, capacity+HugePageBytes)
	buffer := aligned(allocated, HugePageBytes)
	// If the allocator has used this memory before, it is in small pages, and the unused part is resident.
	discardZeros(allocated)
	preferHugePages(buffer[:capacity/HugePageBytes*HugePageBytes])
	return buffer[:0:capacity]
}

// aligned returns p from its first address that is a multiple of alignment.
func aligned(p []byte, alignment uintptr) []byte { return p[toAlignment(p, alignment):] }

// toAlignment returns the distance from the start of p, which must not be empty, to the next multiple of alignment.
func toAlignment(p []byte, alignment uintptr) int {
	// The negated address, modulo a power of two, is the distance to the next multiple of it.
	return int(-uintptr(unsafe.Pointer(&p[0])) % alignment) //nolint:gosec // only the address is used
}
