package checksum

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"sync/atomic"

	"tiercel/cluster/model"
)

// BlockBytes is the size of each block but the last.
const BlockBytes = 64 << 10

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	total      atomic.Int64
)

// TotalBytes returns how many bytes this package has read in this process. Tests hold a write to a budget with it.
func TotalBytes() int64 { return total.Load() }

// Update returns the checksum of the bytes that crc covers, followed by p.
func Update(crc uint32, p []byte) uint32 {
	total.Add(int64(len(p)))
	return crc32.Update(crc, castagnoli, p)
}

// Of returns the checksum of p.
func Of(p []byte) uint32 { return Update(0, p) }

// ListBytes returns the length of the list for content of a size.
func ListBytes(contentBytes int) int { return 4 * ((contentBytes + BlockBytes - 1) / BlockBytes) }

// AppendBlocks appends the checksums of the blocks of content to a list.
func AppendBlocks(list, content []byte) []byte {
	for block := range slices.Chunk(content, BlockBytes) {
		list = binary.LittleEndian.AppendUint32(list, Of(block))
	}
	return list
}

// Match reports whether a list is that of content.
func Match(list, content []byte) bool { return bytes.Equal(list, AppendBlocks(nil, content)) }

// Join returns the checksum of a whole content from its list, which must have the length ListBytes(contentBytes).
func Join(list []byte, contentBytes int) (crc uint32) {
	for ; contentBytes > 0; contentBytes -= BlockBytes {
		crc = model.JoinChecksums(crc, binary.LittleEndian.Uint32(list), uint64(min(contentBytes, BlockBytes)))
		list = list[4:]
	}
	return crc
}

// Stream computes the checksums of content that arrives in pieces of any size. The zero value has no content.
type Stream struct {
	complete  []byte // the list of the complete blocks
	last      uint32 // of the bytes after them
	lastBytes int
}

// Add adds the next piece.
func (s *Stream) Add(p []byte) {
	for len(p) > 0 {
		n := min(len(p), BlockBytes-s.lastBytes)
		s.last = Update(s.last, p[:n])
		s.lastBytes += n
		p = p[n:]
		if s.lastBytes == BlockBytes {
			*s = Stream{complete: binary.LittleEndian.AppendUint32(s.complete, s.last)}
		}
	}
}

// List returns the checksums of the blocks so far. Further pieces do not change the result.
func (s *Stream) List() []byte {
	list := slices.Clip(s.complete)
	if s.lastBytes > 0 {
		list = binary.LittleEndian.AppendUint32(list, s.last)
	}
	return list
}

// After returns the checksum of the bytes that crc covers, followed by the content so far.
func (s *Stream) After(crc uint32) uint32 {
	completeBytes := len(s.complete) / 4 * BlockBytes
	crc = model.JoinChecksums(crc, Join(s.complete, completeBytes), uint64(completeBytes))
	return model.JoinChecksums(crc, s.last, uint64(s.lastBytes))
}
