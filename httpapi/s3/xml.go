package s3

import (
	"bytes"
	"encoding/xml"
	"net/http"
	"time"

	"tiercel/cluster/dates"
	"tiercel/httpapi/s3/s3err"
	"tiercel/messages"
	"tiercel/messages/decode"
)

const namespace = "http://s3.amazonaws.com/doc/2006-03-01/"

// decode reads the body, an XML document whose root has this name.
func (r *request) decode(root string, into any) error { return decodeXML(r.document, root, into) }

// xmlLimits keeps the decoded form of a document from being many times its size.
var xmlLimits = decode.Limits{Depth: 16, Items: 16_000}

func decodeXML(text []byte, root string, into any) error {
	limits := xmlLimits
	if root == "CompleteMultipartUpload" {
		// It lists up to maxParts parts, with several elements for each.
		limits.Items = 6 * maxParts
	}
	d, err := limits.XMLDecoder(text)
	if err != nil {
		return s3err.MalformedXML
	}
	for {
		token, err := d.Token()
		start, isRoot := token.(xml.StartElement)
		if err != nil || (isRoot && (start.Name.Local != root || d.DecodeElement(into, &start) != nil)) {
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
	text := bytes.NewBufferString(xml.Header)
	start := xml.StartElement{Name: xml.Name{Local: root}}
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

// modified returns the date that responses show for a row. Conditions must be evaluated by package dates instead.
func modified(row *messages.FileRow) time.Time { return dates.Of(row).Shown(time.Now()) }

// timestamp formats a time for XML.
func timestamp(at time.Time) string { return at.UTC().Format("2006-01-02T15:04:05.000Z") }
