package model

import (
	"bytes"
	"hash/crc32"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestJoinChecksums_GivesTheChecksumOfTheWhole(t *testing.T) {
	sum := func(p []byte) uint32 { return crc32.Checksum(p, crc32.MakeTable(crc32.Castagnoli)) }
	whole := bytes.Repeat([]byte("tiercel"), 100_000)
	for _, cut := range []int{0, 1, 4096, 333_333, len(whole) - 1, len(whole)} {
		assert.Equal(t, sum(whole), JoinChecksums(sum(whole[:cut]), sum(whole[cut:]), uint64(len(whole)-cut)), cut)
	}
}
