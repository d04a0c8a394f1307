package wire

import (
	"bytes"
	"encoding/binary"
	"io"

	"github.com/pierrec/lz4/v4"

	"tiercel/cluster/model"
)

// Limits of the protocol.
const (
	MaxChunkBytes = 128 << 10
	MaxXorbChunks = 8 << 10
	MaxXorbBytes  = 64 << 20 // decoded
)

// The compression schemes of a chunk.
const (
	schemeNone = iota
	schemeLZ4
	schemeGroupedLZ4
)

const (
	// maxFrameBytes leaves room for the framing of a chunk that does not compress.
	maxFrameBytes = MaxChunkBytes + 1<<10
	// XorbReaderBytes is the most memory that a XorbReader and a list of its chunks hold.
	XorbReaderBytes = maxFrameBytes + 2*MaxChunkBytes + 2*EntryBytes*MaxXorbChunks
	// Older clients append an index, which repeats the chunk headers.
	footerTag      = "XETBLOB"
	maxFooterBytes = 64 * MaxXorbChunks
)

func malformed(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "read Xet upload",
		format+"; set HF_HUB_DISABLE_XET=1 to upload without Xet", args...)
}

// fill is io.ReadFull for input that must not end here.
func fill(r io.Reader, p []byte) error {
	_, err := io.ReadFull(r, p)
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return malformed("the upload is truncated")
	}
	return err
}

// XorbReader reads the decoded content of a xorb.
type XorbReader struct {
	from   io.Reader
	hasher ChunkHasher
	chunks []Chunk
	size   int
	unread []byte // of spare
	err    error

	frame          [maxFrameBytes]byte
	grouped, spare [MaxChunkBytes]byte
}

// NewXorbReader returns a reader of the xorb that r contains.
func NewXorbReader(r io.Reader) *XorbReader { return &XorbReader{from: r, hasher: NewChunkHasher()} }

// Chunks describes the chunks that were read so far.
func (x *XorbReader) Chunks() []Chunk { return x.chunks }

// Read implements io.Reader. It decodes directly into p if any chunk fits.
func (x *XorbReader) Read(p []byte) (n int, _ error) {
	if len(x.unread) == 0 && x.err == nil {
		if len(p) >= MaxChunkBytes {
			n, x.err = x.readChunk(p)
			return n, x.err
		}
		n, x.err = x.readChunk(x.spare[:])
		x.unread = x.spare[:n]
	}
	n = copy(p, x.unread)
	x.unread = x.unread[n:]
	return n, x.err
}

// readChunk decodes the next chunk into p, which must have MaxChunkBytes. It returns io.EOF after the last one.
func (x *XorbReader) readChunk(p []byte) (int, error) {
	header := x.frame[:8]
	if _, err := io.ReadFull(x.from, header); err != nil {
		return 0, err
	}
	if bytes.HasPrefix(header, []byte(footerTag)) {
		// A valid footer is shorter than the limit, so the copy returns io.EOF, which is the end of the xorb.
		if _, err := io.CopyN(io.Discard, x.from, maxFooterBytes); err != nil {
			return 0, err
		}
		return 0, malformed("the footer of the xorb is too long")
	}
	// The header has two words. Each is one byte, followed by a size of three bytes.
	version := header[0]
	stored := int(binary.LittleEndian.Uint32(header) >> 8)
	scheme := header[4]
	size := int(binary.LittleEndian.Uint32(header[4:]) >> 8)
	switch {
	case version != 0 || scheme > schemeGroupedLZ4:
		return 0, malformed("a chunk has the unknown version %d or compression %d", version, scheme)
	case size == 0 || size > MaxChunkBytes || stored > maxFrameBytes || (scheme == schemeNone && stored != size):
		return 0, malformed("a chunk has invalid sizes: %d bytes, sent as %d", size, stored)
	case x.size+size > MaxXorbBytes || len(x.chunks) == MaxXorbChunks:
		return 0, malformed("a xorb may have at most %d bytes in %d chunks", MaxXorbBytes, MaxXorbChunks)
	}
	if err := x.decode(p[:size], scheme, x.frame[:stored]); err != nil {
		return 0, err
	}
	x.chunks = append(x.chunks, Chunk{Hash: x.hasher.Sum(p[:size]), Offset: uint32(x.size), Bytes: uint32(size)})
	x.size += size
	return size, nil
}

func (x *XorbReader) decode(chunk []byte, scheme byte, frame []byte) error {
	if scheme == schemeNone {
		return fill(x.from, chunk)
	}
	if err := fill(x.from, frame); err != nil {
		return err
	}
	plain := chunk
	if scheme == schemeGroupedLZ4 {
		plain = x.grouped[:len(chunk)]
	}
	if !decompress(plain, frame) {
		return malformed("a chunk is not an LZ4 frame of its stated size")
	}
	if scheme == schemeGroupedLZ4 {
		// The sender has grouped the bytes by their offset modulo 4 before compressing them. This restores their order.
		ungroup(chunk, plain)
	}
	return nil
}

// decompress reports whether an LZ4 frame has exactly filled dst. lz4.Reader would copy each block twice, through
// buffers of up to 8 MiB whose size the sender chooses. Checksums are skipped: the file's SHA-256 is verified.
func decompress(dst, frame []byte) bool {
	const magic, withSize, withBlockSums, rawBlock = "\x04\x22\x4d\x18", 1 << 3, 1 << 4, 1 << 31
	if len(frame) <= len(magic) || string(frame[:len(magic)]) != magic {
		return false
	}
	flags := frame[len(magic)]
	// Skip the frame descriptor: the flags, the block size and a checksum, and the content size if there is one.
	at := len(magic) + 3
	filled := 0
	if flags&withSize != 0 {
		at += 8
	}
	for at+4 <= len(frame) {
		header := binary.LittleEndian.Uint32(frame[at:])
		rest := frame[at+4:]
		size := int(header &^ rawBlock)
		// A header of 0 is the end mark of the frame.
		if header == 0 || size > len(rest) {
			return header == 0 && filled == len(dst)
		}
		n := size
		err := error(nil)
		if header&rawBlock != 0 {
			copy(dst[filled:], rest[:size])
		} else {
			// A block may refer to the output of the earlier ones, which is therefore its dictionary.
			n, err = lz4.UncompressBlockWithDict(rest[:size], dst[filled:len(dst):len(dst)], dst[:filled])
		}
		at = at + 4 + size
		filled += n
		if err != nil || filled > len(dst) {
			return false
		}
		if flags&withBlockSums != 0 {
			at += 4
		}
	}
	return false
}
