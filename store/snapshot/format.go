package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"strconv"
	"strings"

	"github.com/klauspost/compress/s2"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/kv"
)

// A snapshot file is a header, chunks of pairs in key order, and a trailer. Each
// begins with a magic, a length and a checksum; numbers are little-endian.
//
//	block   0  4 magic ("TCSH", "TCSC", "TCST")   4  4 payload length
//	        8  4 crc32c of magic, length, payload  12   payload
//	header  format version 4, cluster version 4, index 8, term 8, conf length 4, conf, state hash
//	chunk   pairs 4, length when unpacked 4, s2 block of (key length, key, value length, value)…, lengths as uvarint
//	trailer pairs 8, chunks 8, xxhash64 over the unpacked chunks 8
const (
	snapshotSuffix = ".snap"

	headerMagic  = 0x48534354 // "TCSH"
	chunkMagic   = 0x43534354 // "TCSC"
	trailerMagic = 0x54534354 // "TCST"

	blockHeader  = 12
	chunkHeader  = 8
	trailerBytes = 24

	// chunkTarget is the unpacked size at which WriteChunk begins another chunk.
	chunkTarget = 1 << 20
	// MaxPairBytes bounds key and value of one pair.
	MaxPairBytes  = 4 << 20
	maxChunkBytes = chunkTarget + MaxPairBytes + 2*binary.MaxVarintLen64
	maxHeader     = 1 << 20
)

var (
	le         = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// Meta says which state a snapshot holds.
type Meta struct {
	Index, Term    uint64 // of the last entry applied
	Conf           []byte // Raft's configuration
	StateHash      []byte
	ClusterVersion uint32
}

func fileName(index uint64) string {
	return path.Join(files.SnapshotsDir, fmt.Sprintf("%020d%s", index, snapshotSuffix))
}

func parseName(name string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, snapshotSuffix)
	index, err := strconv.ParseUint(digits, 10, 64)
	return index, ok && err == nil && len(digits) == 20
}

// appendBlock appends a block with the given payload. sealBlock fills in the header of a block whose payload is already
// in place.
func appendBlock(buf []byte, magic uint32, payload []byte) []byte {
	start := len(buf)
	buf = append(buf, make([]byte, blockHeader)...)
	buf = append(buf, payload...)
	sealBlock(buf[start:], magic)
	return buf
}

func sealBlock(block []byte, magic uint32) {
	le.PutUint32(block, magic)
	le.PutUint32(block[4:], uint32(len(block)-blockHeader))
	le.PutUint32(block[8:], blockCRC(block))
}

func blockCRC(block []byte) uint32 {
	return crc32.Update(crc32.Checksum(block[:8], castagnoli), castagnoli, block[blockHeader:])
}

var (
	errBlockShort  = errors.New("it is cut off")
	errBlockMagic  = errors.New("another kind of block is expected here")
	errBlockLength = errors.New("a block's length is beyond its limit")
	errBlockCRC    = errors.New("a block does not match its checksum")
	errChunkForm   = errors.New("a chunk is malformed")
	errChunkOrder  = errors.New("the keys are not in order")
)

// blockLength reads magic and payload length from a block's header.
func blockLength(p []byte) (magic uint32, payload int, err error) {
	if len(p) < blockHeader {
		return 0, 0, errBlockShort
	}
	magic = le.Uint32(p)
	n := le.Uint32(p[4:])
	limit := uint32(maxHeader)
	if magic == chunkMagic {
		limit = uint32(s2.MaxEncodedLen(maxChunkBytes)) + chunkHeader
	}
	if n > limit {
		return 0, 0, errBlockLength
	}
	return magic, int(n), nil
}

func (m *Meta) encode() []byte {
	// The first version is that of the file's layout. It is the oldest, so that the previous release can still read the
	// file during an upgrade. ClusterVersion is that of the rows, and has its own check in decodeMeta.
	buf := le.AppendUint32(nil, model.CatalogFormat.Oldest)
	buf = le.AppendUint32(buf, m.ClusterVersion)
	buf = le.AppendUint64(buf, m.Index)
	buf = le.AppendUint64(buf, m.Term)
	buf = le.AppendUint32(buf, uint32(len(m.Conf)))
	buf = append(buf, m.Conf...)
	return append(buf, m.StateHash...)
}

// decodeMeta reads the payload of an intact header. name is that of the snapshot, for the error about its version.
func decodeMeta(name string, p []byte) (Meta, error) {
	const fixed = 28
	// Check the version before the layout, so that a snapshot of another format is not reported as damaged.
	if len(p) >= 4 {
		if err := model.CatalogFormat.Check(opLoad, name, le.Uint32(p)); err != nil {
			return Meta{}, err
		}
	}
	if len(p) < fixed {
		return Meta{}, errBlockShort
	}
	m := Meta{ClusterVersion: le.Uint32(p[4:]), Index: le.Uint64(p[8:]), Term: le.Uint64(p[16:])}
	if m.ClusterVersion > model.CatalogFormat.Newest { // its rows may have fields that this program would ignore
		return Meta{}, model.CatalogFormat.Check(opLoad, name, m.ClusterVersion)
	}
	conf := le.Uint32(p[24:])
	if p = p[fixed:]; uint64(conf) > uint64(len(p)) {
		return Meta{}, errBlockShort
	}
	m.Conf = append([]byte(nil), p[:conf]...)
	m.StateHash = append([]byte(nil), p[conf:]...)
	return m, nil
}

// appendPair appends one pair to a chunk that is not yet packed.
func appendPair(buf []byte, p kv.Pair) []byte {
	buf = binary.AppendUvarint(buf, uint64(len(p.Key)))
	buf = append(buf, p.Key...)
	buf = binary.AppendUvarint(buf, uint64(len(p.Value)))
	return append(buf, p.Value...)
}

// unpackChunk verifies limits, calls visit for each pair of a chunk's payload, and returns the unpacked bytes. It
// reuses raw if it is large enough. Key and value point into the unpacked bytes.
func unpackChunk(payload, raw []byte, visit func(key, value []byte) error) ([]byte, error) {
	if len(payload) < chunkHeader {
		return nil, errChunkForm
	}
	count := le.Uint32(payload)
	size := le.Uint32(payload[4:])
	// Check the sizes before Decode allocates. A pair takes at least two bytes, those of its lengths.
	n, err := s2.DecodedLen(payload[chunkHeader:])
	if err != nil || n != int(size) || n > maxChunkBytes || uint64(count)*2 > uint64(n) {
		return nil, errChunkForm
	}
	unpacked, err := s2.Decode(raw, payload[chunkHeader:])
	if err != nil {
		return nil, errChunkForm
	}
	p := unpacked
	for range count {
		var key, value []byte
		if key, p, err = cutField(p); err != nil {
			return nil, err
		}
		if value, p, err = cutField(p); err != nil {
			return nil, err
		}
		if err := visit(key, value); err != nil {
			return nil, err
		}
	}
	if len(p) > 0 {
		return nil, errChunkForm
	}
	return unpacked, nil
}

// cutField takes a key or a value off the start of p.
func cutField(p []byte) (field, rest []byte, err error) {
	length, n := binary.Uvarint(p)
	if n <= 0 || length > uint64(len(p)-n) {
		return nil, nil, errChunkForm
	}
	return p[n:][:length], p[n:][length:], nil
}

// FirstIndex is the index of the bootstrap node's first snapshot, which is empty and lists it as the only voter.
const FirstIndex = 1
