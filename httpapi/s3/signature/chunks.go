package signature

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash"
	"strconv"
	"strings"

	"tiercel/httpapi/s3/s3err"
)

const (
	maxLineBytes  = 4 << 10 // of a chunk header or a trailer
	minChunkBytes = 8 << 10 // except for the last chunk; this bounds the signatures per byte of content
	crlf          = "\r\n"
)

// chunks decodes the aws-chunked encoding. It passes on the bytes of a chunk before it has verified the chunk.
type chunks struct {
	in                        *bufio.Reader
	number                    int
	size, left                int64 // of the current chunk
	trailerName, trailerValue string

	// Only for signed chunks.
	signed            *Signed
	previous, claimed string // the last verified signature, and that of the current chunk
	hash              hash.Hash
	toSign            []byte
}

// read reads from one chunk. contentLeft is the number of bytes that the client still owes. If the call reaches the
// last of them, it also reads the final chunk and the trailer.
func (c *chunks) read(b []byte, contentLeft int64) (n int, err error) {
	if contentLeft == 0 {
		return 0, c.finish()
	}
	if c.left == 0 {
		if err := c.begin(contentLeft); err != nil {
			return 0, err
		}
	}
	n, err = c.in.Read(b[:min(int64(len(b)), c.left)])
	if err != nil {
		return 0, cutOff(err)
	}
	if c.signed != nil {
		c.hash.Write(b[:n])
	}
	c.left -= int64(n)
	if c.left > 0 {
		return n, nil
	}
	if err := c.emptyLine(); err != nil {
		return 0, err
	}
	if err := c.verifyChunk(); err != nil || int64(n) < contentLeft {
		return n, err
	}
	return n, c.finish()
}

// begin reads the header of a chunk.
func (c *chunks) begin(contentLeft int64) error {
	line, err := c.line()
	if err != nil {
		return err
	}
	line, ok := strings.CutSuffix(line, crlf)
	if c.signed != nil {
		line, c.claimed, _ = strings.Cut(line, ";chunk-signature=")
		ok = ok && len(c.claimed) == 2*sha256.Size
	}
	parsed, err := strconv.ParseUint(line, 16, 63)
	switch size := int64(parsed); {
	case !ok || err != nil:
		return s3err.IncompleteBody
	// c.size is still that of the previous chunk. Only now is it known that it was not the last one with content.
	case size > 0 && c.number > 0 && c.size < minChunkBytes:
		return errSmallChunk.With("Chunk", c.number+1).With("BadChunkSize", c.size)
	case size > contentLeft:
		return c.oversized(size)
	// An empty chunk ends the body, here before x-amz-decoded-content-length is reached.
	case size == 0 && contentLeft > 0:
		return errWrongLength
	default:
		c.number++
		c.size = size
		c.left = size
		return nil
	}
}

// oversized returns the error for a chunk that exceeds the declared length. Like S3, it reports bad framing first, but
// it reads no further than the buffer to find out.
func (c *chunks) oversized(size int64) error {
	if size <= int64(maxLineBytes-len(crlf)) {
		if data, err := c.in.Peek(int(size) + len(crlf)); err != nil {
			return cutOff(err)
		} else if string(data[size:]) != crlf {
			return s3err.IncompleteBody
		}
	}
	return errWrongLength
}

// finish reads the final, empty chunk and the trailer.
func (c *chunks) finish() error {
	if err := c.begin(0); err != nil {
		return err
	}
	if err := c.verifyChunk(); err != nil {
		return err
	}
	line, err := c.line()
	switch name, value, found := strings.Cut(line, ":"); {
	case err != nil:
		return err
	// trailerName is the one trailer that x-amz-trailer has announced. It must follow, and no other may.
	case c.trailerName == "" && line == crlf:
		return nil
	case c.trailerName == "" || !found || !strings.EqualFold(name, c.trailerName):
		return errTrailer
	default:
		c.trailerValue = strings.TrimSpace(value)
	}
	if !strings.HasSuffix(line, crlf) { // minio-go sends a line feed before the end of the line
		if err := c.emptyLine(); err != nil {
			return err
		}
	}
	if c.signed != nil {
		if err := c.verifyTrailer(); err != nil {
			return err
		}
	}
	return c.emptyLine()
}

func (c *chunks) verifyTrailer() error {
	line, err := c.line()
	if err != nil {
		return err
	}
	line, named := strings.CutPrefix(line, "x-amz-trailer-signature:")
	line, ended := strings.CutSuffix(line, crlf)
	if c.claimed = line; !named || !ended || len(line) != 2*sha256.Size {
		return s3err.IncompleteBody
	}
	c.hash.Write([]byte(c.trailerName + ":" + c.trailerValue + "\n"))
	return c.verify(algorithm+"-TRAILER\n", "\n")
}

func (c *chunks) verifyChunk() error {
	if c.signed == nil {
		return nil
	}
	return c.verify(algorithm+"-PAYLOAD\n", "\n"+emptyHash+"\n")
}

// verify checks the claimed signature of the bytes in c.hash, and resets c.hash. Each signature covers the previous
// one, beginning with that of the request, so chunks cannot be dropped or reordered. kind and beforeHash are the fixed
// lines of AWS's string to sign, which differ between a chunk and a trailer.
func (c *chunks) verify(kind, beforeHash string) error {
	s := c.signed
	c.toSign = appendStrings(c.toSign[:0], kind, s.timestamp, "\n", s.key.scope, "\n", c.previous, beforeHash)
	c.toSign = hex.AppendEncode(c.toSign, c.hash.Sum(nil))
	if !s.key.signs(c.toSign, c.claimed) {
		return mismatch(s.AccessKey, c.claimed, c.toSign)
	}
	c.previous = c.claimed
	c.hash.Reset()
	return nil
}

// line returns the next line with its line feed.
func (c *chunks) line() (string, error) {
	line, err := c.in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return "", s3err.IncompleteBody
	}
	return string(line), cutOff(err)
}

func (c *chunks) emptyLine() error {
	line, err := c.line()
	if err == nil && line != crlf {
		return s3err.IncompleteBody
	}
	return err
}
