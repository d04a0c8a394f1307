package request

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"reflect"

	"github.com/valyala/fasthttp"

	"tiercel/httpapi/connection"
)

// Limits of the trailer section, whose fields are validated and then ignored.
const (
	maxTrailerFields = 32
	maxTrailerBytes  = 8 << 10
)

// chunkedBody is a body in the chunked transfer coding. It returns io.EOF only after it has read the last chunk and the
// empty line that ends the trailer section (RFC 9112, section 7.1).
//
// fasthttp's decoder returns io.EOF in three cases: for a complete body, if the input ends between two chunks, and if
// it ends in the trailer section. Its interface cannot tell them apart. However, it hands its input to the request's
// header exactly when it has read the last chunk, so chunkedBody takes the place of that header.
type chunkedBody struct {
	decoder  io.Reader
	complete bool
}

// newChunkedBody attaches to fasthttp's decoder through an unexported field. If a release of fasthttp changes that
// field, no chunked body is ever complete, and every test that sends one fails.
func newChunkedBody(decoder io.Reader) *chunkedBody {
	b := &chunkedBody{decoder: decoder}
	if v := reflect.Indirect(reflect.ValueOf(decoder)); v.Kind() == reflect.Struct {
		if field := v.FieldByName("header"); field.CanAddr() && reflect.TypeOf(b).AssignableTo(field.Type()) {
			reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Set(reflect.ValueOf(b))
		}
	}
	return b
}

// Read implements io.Reader.
func (b *chunkedBody) Read(p []byte) (int, error) {
	n, err := b.decoder.Read(p)
	if errors.Is(err, io.EOF) && !b.complete {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// ContentLength is part of the decoder's interface to the header.
func (b *chunkedBody) ContentLength() int { return -1 }

// ReadTrailer is called by the decoder after the last chunk.
func (b *chunkedBody) ReadTrailer(in *bufio.Reader) error {
	var section []byte
	for range maxTrailerFields + 1 {
		line, err := in.ReadSlice('\n')
		switch {
		case errors.Is(err, bufio.ErrBufferFull), len(section)+len(line) > maxTrailerBytes:
			return connection.ErrLargeTrailer
		case errors.Is(err, io.EOF):
			return io.ErrUnexpectedEOF
		case err != nil:
			return err
		case !bytes.HasSuffix(line, []byte("\r\n")):
			return connection.ErrTrailerLine
		case len(line) > len("\r\n"):
			section = append(section, line...)
			continue
		case section != nil:
			// A separate header receives the fields, so that they cannot add to headers that were already checked.
			var ignored fasthttp.RequestHeader
			err = ignored.ReadTrailer(bufio.NewReaderSize(bytes.NewReader(append(section, line...)), maxTrailerBytes))
		}
		b.complete = err == nil
		return err
	}
	return connection.ErrLargeTrailer
}
