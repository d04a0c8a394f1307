package s3

import (
	"bytes"
	"encoding/xml"
	"io"
	"net/http"
	"time"

	"tiercel/httpapi/s3/s3err"
	"tiercel/messages"
)

const namespace = "http://s3.amazonaws.com/doc/2006-03-01/"

// decode reads the body, an XML document whose root has this name.
func (r *request) decode(root string, into any) error { return decodeXML(r.document, root, into) }

// Limits on a document, so that its decoded form is not many times its size.
const (
	maxElements   = 16_000
	maxDepth      = 16
	maxAttributes = 8
	maxTagBytes   = 32 << 10 // of a tag and the text after it
)

// checkShape rejects a document that is malformed or beyond the limits.
func checkShape(text []byte, elements int) error {
	for tag := range bytes.SplitSeq(text, []byte("<")) {
		if len(tag) > maxTagBytes {
			return s3err.MalformedXML
		}
	}
	for d, depth := xml.NewDecoder(bytes.NewReader(text)), 0; ; {
		token, err := d.RawToken()
		if err == io.EOF {
			return nil
		}
		start, opens := token.(xml.StartElement)
		if _, closes := token.(xml.EndElement); closes {
			depth = max(depth-1, 0)
		} else if opens {
			depth, elements = depth+1, elements-1
		}
		if err != nil || depth > maxDepth || elements < 0 || len(start.Attr) > maxAttributes {
			return s3err.MalformedXML
		}
	}
}

func decodeXML(text []byte, root string, into any) error {
	elements := maxElements
	if root == "CompleteMultipartUpload" {
		elements = 6 * maxParts
	}
	if err := checkShape(text, elements); err != nil {
		return err
	}
	for d := xml.NewDecoder(bytes.NewReader(text)); ; {
		token, err := d.Token()
		start, isRoot := token.(xml.StartElement)
		if err != nil || isRoot && (start.Name.Local != root || d.DecodeElement(into, &start) != nil) {
			return s3err.MalformedXML
		}
		if isRoot {
			return nil
		}
	}
}

// reply responds with an XML document.
func (r *request) reply(root string, value any) error {
	text, err := encodeXML(root, value)
	if err != nil {
		return err
	}
	return r.replyRaw("application/xml", text)
}

// encodeXML writes the namespace as a plain attribute. As a part of the name, encoding/xml would cancel it in children.
func encodeXML(root string, value any) ([]byte, error) {
	text, start := bytes.NewBufferString(xml.Header), xml.StartElement{Name: xml.Name{Local: root}}
	start.Attr = []xml.Attr{{Name: xml.Name{Local: "xmlns"}, Value: namespace}}
	err := xml.NewEncoder(text).EncodeElement(value, start)
	return text.Bytes(), err
}

func (r *request) replyRaw(contentType string, body []byte) error {
	r.http.SetContentType(contentType)
	r.http.Response.SetBodyRaw(body)
	return nil
}

// noContent responds with 204 if err is nil, and returns err.
func (r *request) noContent(err error) error {
	if err == nil {
		r.http.SetStatusCode(http.StatusNoContent)
	}
	return err
}

// setHeader sets a header of the response, unless the value is empty.
func (r *request) setHeader(name, value string) {
	if value != "" { // no client chooses name, so it need not be cleaned
		r.http.Response.Header.SetCanonical([]byte(name), []byte(value))
	}
}

// owner is the owner of a bucket, an object or an upload: always the tenant.
type owner struct{ ID, DisplayName string }

func (r *request) owner() *owner { return &owner{r.Tenant, r.Tenant} }

// modified returns the time of a row, in whole seconds like an HTTP date.
func modified(row *messages.FileRow) time.Time {
	return time.UnixMilli(row.ModifiedUnixMs).UTC().Truncate(time.Second)
}

// timestamp formats a time for XML.
func timestamp(at time.Time) string { return at.UTC().Format("2006-01-02T15:04:05.000Z") }
