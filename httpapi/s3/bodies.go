package s3

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/valyala/fasthttp"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
)

const (
	// maxRequestBytes bounds each body that is not the content of an object. The library holds such a body in memory.
	// The longest one completes an upload of 10,000 parts.
	maxRequestBytes = 4 << 20
	// maxFormsBytes bounds all HTML forms under way. The signature of a form is in its body, so anybody can make the
	// library read one.
	maxFormsBytes = 64 << 20
)

// checkBody refuses a body that would be held in memory, if it is too large or of unknown size.
func (r *request) checkBody() error {
	switch size := r.http.Request.Header.ContentLength(); {
	case r.putsContent() && r.header("X-Amz-Copy-Source") == "":
		return nil
	case size == -1:
		return s3err.GetAPIError(s3err.ErrMissingContentLength)
	case size > maxRequestBytes && !r.isForm(), int64(size) > maxFormBytes:
		return s3err.GetAPIError(s3err.ErrEntityTooLarge)
	}
	return nil
}

// guardSignedChunks makes a body of signed chunks fail if it ends before its last, empty chunk. The library verifies a
// chunk only when the next one begins, so it would accept any content that is cut off in time. After the last chunk it
// reports the end by itself, and endOnce keeps it from reading on.
func (r *request) guardSignedChunks() {
	if !strings.HasPrefix(r.header("X-Amz-Content-Sha256"), "STREAMING-AWS4-") {
		return
	}
	if r.http.Request.Header.ContentLength() == -1 {
		r.http.SetConnectionClose() // the end of the HTTP body may stay unread
	}
	body := endOnce(r.fixTrailer(cmp.Or[io.Reader](r.http.RequestBodyStream(), http.NoBody)))
	r.http.SetUserValue(string(utils.ContextKeyBodyReader), readFunc(func(p []byte) (int, error) {
		switch n, err := body.Read(p); {
		case err != io.EOF && !errors.Is(err, io.ErrUnexpectedEOF):
			return n, err
		case n > 0:
			return n, nil
		}
		return 0, s3err.GetAPIError(s3err.ErrIncompleteBody)
	}))
}

// endOnce repeats the first error of a body, or its end, without reading it again.
func endOnce(body io.Reader) io.Reader {
	var err error
	return readFunc(func(p []byte) (n int, _ error) {
		if err == nil {
			n, err = body.Read(p)
		}
		return n, err
	})
}

// fixTrailer removes the extra line feed that minio-go sends after the checksum in a signed trailer. S3 accepts it,
// but the library takes it for a part of the checksum.
func (r *request) fixTrailer(body io.Reader) io.Reader {
	const odd = "=\n\r\nx-amz-trailer-signature:" // every checksum ends with padding
	const tailBytes = len(odd) + 64 + len("\r\n\r\n")
	size := r.http.Request.Header.ContentLength()
	if size < tailBytes || r.header("X-Amz-Content-Sha256") != "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER" {
		return body
	}
	var tail bytes.Buffer
	loadTail := readFunc(func([]byte) (int, error) {
		if _, err := tail.ReadFrom(body); err != nil {
			return 0, err
		}
		if bytes.HasPrefix(tail.Bytes(), []byte(odd)) {
			tail.Next(1)
			tail.Bytes()[0] = '='
		}
		return 0, io.EOF
	})
	return io.MultiReader(io.LimitReader(body, int64(size-tailBytes)), loadTail, &tail)
}

// formMemory counts the bytes that the library may hold of the forms under way.
type formMemory struct{ bytes atomic.Int64 }

// hold passes r to the library, unless it is a form for which there is no room.
func (m *formMemory) hold(r *request, library fasthttp.RequestHandler) error {
	if r.isForm() {
		size := int64(max(r.http.Request.Header.ContentLength(), 0))
		if size > maxRequestBytes {
			size = maxFieldsBytes
		}
		defer m.bytes.Add(-size)
		if m.bytes.Add(size) > maxFormsBytes {
			return s3err.GetAPIError(s3err.ErrSlowDown)
		}
		r.serveForm(library)
		return nil
	}
	library(r.http)
	return nil
}
