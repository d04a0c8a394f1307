package signature

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"tiercel/httpapi/s3/s3err"
)

// hashHeader and its special values.
const (
	hashHeader          = "x-amz-content-sha256"
	emptyHash           = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
	unsignedPayload     = "UNSIGNED-PAYLOAD"
	unsignedWithTrailer = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
	signedChunks        = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
	signedWithTrailer   = signedChunks + "-TRAILER"
	ecdsaChunks         = "STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD"
	ecdsaWithTrailer    = ecdsaChunks + "-TRAILER"
)

// Payload is the decoded content of a request body.
type Payload struct {
	Size        int64  // the decoded length, or -1 if it is unknown
	TrailerName string // from x-amz-trailer, in lower case, or ""

	body     io.Reader
	left     int64     // content bytes not yet read, or -1
	hash     hash.Hash // of a plain body, if wantHash is set
	wantHash string
	chunks   *chunks // nil for a plain body
	err      error
}

func checkPayloadHash(value string) error {
	switch value {
	case unsignedPayload, unsignedWithTrailer, signedChunks, signedWithTrailer, ecdsaChunks, ecdsaWithTrailer:
		return nil
	}
	if len(value) == len(emptyHash) && strings.Trim(value, "0123456789abcdefABCDEF") == "" {
		return nil
	}
	return s3err.InvalidArgument(hashHeader, value, "%s must be %s, %s, %s, %s, %s, %s or a valid sha256 value.",
		hashHeader, unsignedPayload, unsignedWithTrailer, signedChunks, signedWithTrailer, ecdsaChunks,
		ecdsaWithTrailer)
}

// OpenPayload returns the content of a body without reading it. s is nil for an anonymous request.
func OpenPayload(body io.Reader, header *fasthttp.RequestHeader, s *Signed) (*Payload, error) {
	if body == nil {
		body = http.NoBody
	}
	p := &Payload{body: body, TrailerName: strings.ToLower(string(header.Peek("X-Amz-Trailer")))}
	if p.Size = int64(header.ContentLength()); p.Size < -1 { // neither a length nor HTTP chunks
		p.Size = 0
	}
	mode := unsignedPayload
	// s.key is set only after a Version 4 signature. Then use the value that was verified, which a presigned URL may
	// have in its query. Anonymous and Version 2 requests can state it only in the header.
	if s != nil && s.key != nil {
		mode = s.payloadHash
	} else if value := header.Peek("X-Amz-Content-Sha256"); len(value) > 0 {
		mode = string(value)
	}
	switch err := checkPayloadHash(mode); {
	case err != nil:
		return nil, err
	case strings.HasPrefix(mode, "STREAMING-"):
		if err := p.openChunks(mode, header, s); err != nil {
			return nil, err
		}
	case mode != unsignedPayload:
		p.hash = sha256.New()
		p.wantHash = mode
	}
	if p.TrailerName != "" && !strings.HasSuffix(mode, "-TRAILER") {
		return nil, errTrailer
	}
	p.left = p.Size
	return p, nil
}

func (p *Payload) openChunks(mode string, header *fasthttp.RequestHeader, s *Signed) error {
	c := &chunks{trailerName: p.TrailerName}
	switch {
	// These chunks have no signatures, so any caller may send them.
	case mode == unsignedWithTrailer:
	case s == nil:
		return s3err.InvalidRequest("Anonymous requests don't support this x-amz-content-sha256 value. " +
			"Please use UNSIGNED-PAYLOAD or STREAMING-UNSIGNED-PAYLOAD-TRAILER.")
	case mode == ecdsaChunks || mode == ecdsaWithTrailer:
		return s3err.Unsupported("The chunk encoding algorithm %s is not supported.", mode)
	case s.key == nil:
		return s3err.InvalidRequest("Signed chunks require Signature Version 4.")
	default:
		c.signed = s
		c.previous = s.seed
		c.hash = sha256.New()
	}
	size, err := strconv.ParseUint(string(header.Peek("X-Amz-Decoded-Content-Length")), 10, 63)
	if err != nil {
		return s3err.MissingContentLength
	}
	c.in = bufio.NewReaderSize(p.body, maxLineBytes)
	p.Size = int64(size)
	p.chunks = c
	p.body = c.in
	return nil
}

// Read implements io.Reader. It returns io.EOF only after the whole body was verified, and repeats its first error.
// If Size is known, the call that reaches the last byte completes the verification: it returns those bytes with io.EOF,
// or no bytes and the error. Empty content is verified by the first call.
func (p *Payload) Read(b []byte) (n int, err error) {
	if p.err != nil {
		return 0, p.err
	}
	if p.left >= 0 {
		b = b[:min(int64(len(b)), p.left)]
	}
	if p.chunks != nil {
		n, err = p.chunks.read(b, p.left)
	} else {
		n, err = p.readPlain(b)
	}
	if p.left > 0 {
		p.left -= int64(n)
	}
	// A caller that knows the size may never read again, so the end of the body and its hash are checked now.
	if err == nil && p.left == 0 {
		err = p.readEnd()
	}
	if err == io.EOF && p.hash != nil {
		if got := hex.EncodeToString(p.hash.Sum(nil)); !strings.EqualFold(got, p.wantHash) {
			err = errWrongHash.With("ClientComputedContentSHA256", p.wantHash).With("S3ComputedContentSHA256", got)
		}
	}
	if p.err = err; err != nil && err != io.EOF {
		return 0, err // io.ReadFull drops an error that comes with enough bytes
	}
	return n, err
}

func (p *Payload) readPlain(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	n, err := p.body.Read(b)
	if p.hash != nil {
		p.hash.Write(b[:n])
	}
	// The body may end once it has delivered its declared length, or anywhere if that is unknown (-1).
	if err == io.EOF && int64(n) >= p.left {
		return n, io.EOF
	}
	return n, cutOff(err)
}

// readEnd returns io.EOF if the body has no more bytes.
func (p *Payload) readEnd() error {
	switch _, err := io.ReadFull(p.body, make([]byte, 1)); err {
	case nil:
		return errWrongLength
	case io.EOF:
		return io.EOF
	default:
		return cutOff(err)
	}
}

// TrailerValue returns the value of the trailer after Read has returned io.EOF. The caller validates it.
func (p *Payload) TrailerValue() string {
	if p.chunks == nil || p.err != io.EOF {
		return ""
	}
	return p.chunks.trailerValue
}

// cutOff replaces the end of a body by IncompleteBody. Other errors pass unchanged.
func cutOff(err error) error {
	if err == io.EOF || errors.Is(err, io.ErrUnexpectedEOF) {
		return s3err.IncompleteBody
	}
	return err
}
