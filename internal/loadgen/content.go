package loadgen

import (
	"encoding/binary"
	"io"
	"math/rand/v2"
	"sync"
)

// Sizes of the block that all files share, and of the stamp at its start.
const (
	blockBytes = 1 << 20
	stampBytes = 16
)

// Random returns bytes that do not compress. They are the same in each run.
func Random(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return b
}

var block = sync.OnceValue(func() []byte { return Random(blockBytes) })

// Content returns the bytes of a numbered file: one random block over and over, each time stamped with the number and
// the offset, so that no two files are alike. They are generated while they are read.
func Content(number uint64, size int64) io.Reader { return &content{number: number, size: size} }

type content struct {
	number   uint64
	at, size int64
}

// Read implements io.Reader.
func (c *content) Read(p []byte) (int, error) {
	if c.at == c.size {
		return 0, io.EOF
	}
	p = p[:min(int64(len(p)), c.size-c.at)]
	within := c.at % blockBytes
	n := 0
	if within < stampBytes {
		var stamp [stampBytes]byte
		binary.LittleEndian.PutUint64(stamp[:], c.number)
		binary.LittleEndian.PutUint64(stamp[8:], uint64(c.at-within))
		n = copy(p, stamp[within:])
		within += int64(n)
	}
	n += copy(p[n:], block()[within:])
	c.at += int64(n)
	return n, nil
}
