package s3

import (
	"bytes"
	"io"
	"mime"
	"mime/multipart"
	"strings"

	"github.com/valyala/fasthttp"
	"github.com/versity/versitygw/s3err"

	"tiercel/cluster/model"
)

const (
	maxFormBytes   = 5 << 30   // S3's limit on an HTML form
	maxFieldsBytes = 256 << 10 // before the file, in a form of more than maxRequestBytes
)

// serveForm passes an HTML form to the library. The library streams the file, but holds the fields before it in memory
// whatever their size. So it gets a body that ends after maxFieldsBytes unless it has reached the file.
func (r *request) serveForm(library fasthttp.RequestHandler) {
	outer, left := r.http, maxFieldsBytes
	if outer.Request.Header.ContentLength() <= maxRequestBytes {
		library(outer)
		return
	}
	r.http = &fasthttp.RequestCtx{} // the body of the server's own request cannot be wrapped
	r.http.Init2(outer.Conn(), outer.Logger(), true)
	r.http.SetUserValue(requestKey{}, r)
	outer.Request.Header.CopyTo(&r.http.Request.Header)
	r.http.Request.SetBodyStream(readFunc(func(p []byte) (int, error) {
		if left <= 0 && r.form() == nil {
			return 0, io.ErrUnexpectedEOF
		}
		n, err := outer.RequestBodyStream().Read(p)
		left = max(left-n, 0)
		return n, err
	}), outer.Request.Header.ContentLength())
	library(r.http)
	r.http.Response.CopyTo(&outer.Response)
	if left <= 0 && r.form() == nil && bytes.Contains(outer.Response.Body(), []byte("MalformedPOSTRequest")) {
		Refuse(&outer.Response, model.Errorf(model.CodeTooLarge, "read form",
			"the fields before the file have more than %d bytes", maxFieldsBytes))
	}
}

// formFile ends the file of a form at the next boundary. The library reads on to the last one, and would make the
// fields after the file, such as a submit button, a part of the object.
func (r *request) formFile(rest io.Reader) (io.Reader, error) {
	_, parameters, err := mime.ParseMediaType(r.header("Content-Type"))
	if err != nil {
		return nil, s3err.GetAPIError(s3err.ErrMalformedPOSTRequest)
	}
	boundary := strings.TrimSpace(parameters["boundary"])
	framed := io.MultiReader(strings.NewReader("--"+boundary+"\r\n\r\n"), rest,
		strings.NewReader("\r\n--"+boundary+"--"))
	return multipart.NewReader(framed, boundary).NextRawPart()
}
