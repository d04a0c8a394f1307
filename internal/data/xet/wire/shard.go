package wire

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"io"
	"math"
	"slices"
)

// EntryBytes is the size of a shard's header and of each entry: a hash and four numbers.
const EntryBytes = 48

const (
	shardTag      = "HFRepoMetaData\x00\x55\x69\x67\x45\x6a\x7b\x81\x57\x83\xa5\xbd\xd9\x5c\xcd\xd1\x4a\xa9"
	shardVersion  = 2
	footerVersion = 1
	footerWords   = 25

	// Flags of a file.
	withVerification = 1 << 31
	withSHA256       = 1 << 30
)

// Hash is a hash in the byte order of its text. Shards store it as four little-endian words.
type Hash [32]byte

// bookend ends a section.
var bookend = Hash(bytes.Repeat([]byte{0xff}, len(Hash{})))

// ParseHash reads the text of a hash.
func ParseHash(text string) (Hash, error) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != len(Hash{}) {
		return Hash{}, malformed("a hash must have 64 hexadecimal digits")
	}
	return Hash(b), nil
}

func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// swapped converts between the byte order of a hash's text and that of a shard, in either direction.
func (h Hash) swapped() Hash {
	for i := 0; i < len(h); i += 8 {
		slices.Reverse(h[i : i+8])
	}
	return h
}

func parseEntry(entry []byte) (h Hash, fields [4]uint32) {
	for i := range fields {
		fields[i] = binary.LittleEndian.Uint32(entry[len(h)+4*i:])
	}
	return Hash(entry).swapped(), fields
}

func appendEntry(dst []byte, h Hash, fields [4]uint32) []byte {
	h = h.swapped()
	dst = append(dst, h[:]...)
	for _, f := range fields {
		dst = binary.LittleEndian.AppendUint32(dst, f)
	}
	return dst
}

// Term is the chunks [First, End) of a xorb.
type Term struct {
	Xorb              Hash
	Bytes, First, End uint32
}

// File is a file as its sender describes it.
type File struct {
	SHA256 Hash
	Bytes  int64
	Terms  []Term
}

// Chunk describes a chunk of a xorb.
type Chunk struct {
	Hash          Hash
	Offset, Bytes uint32
}

// ParseChunk reads the entry of a chunk.
func ParseChunk(entry [EntryBytes]byte) Chunk {
	h, fields := parseEntry(entry[:])
	return Chunk{Hash: h, Offset: fields[0], Bytes: fields[1]}
}

// Shard is a shard without the entries of its chunks, which are most of it.
type Shard struct {
	Files []File
	Xorbs map[Hash]int64 // where the entries of each xorb's chunks begin in the shard
}

// shardReader reads entries. After an error, each is a bookend.
type shardReader struct {
	from    *bufio.Reader
	reserve func(bytes int64) error
	entry   [EntryBytes]byte
	offset  int64
	err     error
}

func (r *shardReader) next() (Hash, [4]uint32) {
	if r.err == nil {
		r.err = fill(r.from, r.entry[:])
	}
	if r.err != nil {
		return bookend, [4]uint32{}
	}
	r.offset += EntryBytes
	return parseEntry(r.entry[:])
}

// keep is next for an entry that stays in memory, in a growing slice or map.
func (r *shardReader) keep() (Hash, [4]uint32) {
	if r.err == nil {
		r.err = r.reserve(2 * EntryBytes)
	}
	return r.next()
}

func (r *shardReader) skip(entries uint32) {
	for ; entries > 0 && r.err == nil; entries-- {
		r.next()
	}
}

func (r *shardReader) require(ok bool, problem string) {
	if !ok && r.err == nil {
		r.err = malformed("%s", problem)
	}
}

// ReadShard reads a shard up to its footer. It calls reserve before it uses more memory.
func ReadShard(from io.Reader, reserve func(bytes int64) error) (Shard, error) {
	r := &shardReader{from: bufio.NewReaderSize(from, 64<<10), reserve: reserve}
	_, header := r.next()
	r.require(string(r.entry[:len(shardTag)]) == shardTag && header[0] == shardVersion, "this is no shard of version 2")
	s := Shard{Xorbs: map[Hash]int64{}}
	for h, fields := r.keep(); h != bookend; h, fields = r.keep() {
		// The first section has the files. The header of each has its flags and its number of terms.
		s.Files = append(s.Files, r.readFile(fields[0], fields[1]))
	}
	for h, fields := r.keep(); h != bookend; h, fields = r.keep() {
		// The second section has the xorbs. The header of each has its number of chunks, which have one entry each.
		s.Xorbs[h] = r.offset
		r.skip(fields[1])
	}
	return s, r.err
}

func (r *shardReader) readFile(flags, terms uint32) (f File) {
	r.require(flags&withSHA256 != 0, "a file of the shard has no SHA-256")
	for i := uint32(0); i < terms && r.err == nil; i++ {
		h, fields := r.keep()
		t := Term{Xorb: h, Bytes: fields[1], First: fields[2], End: fields[3]}
		// The range is not empty, fits into a xorb, and has at least one byte for each chunk.
		r.require(t.First < t.End && t.End <= MaxXorbChunks && t.End-t.First <= t.Bytes && t.Bytes <= MaxXorbBytes,
			"a file of the shard has an invalid range of chunks")
		f.Terms = append(f.Terms, t)
		f.Bytes += int64(t.Bytes)
	}
	// Each term then has a verification entry. They are not needed, because the file's SHA-256 is verified.
	if flags&withVerification != 0 {
		r.skip(terms)
	}
	f.SHA256, _ = r.next()
	return f
}

// A response to a deduplication query is a shard without files and lookup tables. It consists of AppendHead, any number
// of AppendXorb, and AppendTail.

// The sizes of what AppendHead and AppendTail append.
const HeadBytes, TailBytes = 2 * EntryBytes, EntryBytes + 8*footerWords

// AppendHead appends what precedes the first xorb.
func AppendHead(dst []byte) []byte {
	// The tag is no hash, and is swapped here only because appendEntry swaps it back. The version and the size of the
	// footer follow as 64-bit numbers. The bookend ends the empty section of files.
	dst = appendEntry(dst, Hash([]byte(shardTag)).swapped(), [4]uint32{shardVersion, 0, 8 * footerWords})
	return appendEntry(dst, bookend, [4]uint32{})
}

// AppendXorb appends the description of a xorb, which has at least one chunk.
func AppendXorb(dst []byte, xorb Hash, chunks []Chunk) []byte {
	last := chunks[len(chunks)-1]
	dst = appendEntry(dst, xorb, [4]uint32{0, uint32(len(chunks)), last.Offset + last.Bytes})
	for _, c := range chunks {
		dst = appendEntry(dst, c.Hash, [4]uint32{c.Offset, c.Bytes})
	}
	return dst
}

// AppendTail appends the end of a shard that has size bytes so far.
func AppendTail(dst []byte, size int64) []byte {
	const expiry, ownOffset = 14, footerWords - 1
	end := uint64(size + EntryBytes)
	dst = appendEntry(dst, bookend, [4]uint32{})
	for _, word := range [footerWords]uint64{
		footerVersion, EntryBytes, 2 * EntryBytes, // where the files and the xorbs begin
		end, 0, end, 0, end, 0, // three empty lookup tables
		expiry: math.MaxUint64, ownOffset: end,
	} {
		dst = binary.LittleEndian.AppendUint64(dst, word)
	}
	return dst
}
