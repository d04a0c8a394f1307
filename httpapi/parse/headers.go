package parse

import (
	"bytes"

	"tiercel/cluster/model"
)

// Headers are the fields of a request that the API uses, as slices of the raw header block; nil when a field was not
// sent.
type Headers struct {
	ContentLength, TransferEncoding    []byte
	ContentType, ContentRange, Expect  []byte
	contentMD5, contentDigest          []byte
	reprDigest, digest, trailer        []byte
	Authorization                      []byte
	Tenant, Tier, Checksum             []byte
	IdempotencyKey, RequestID          []byte
	IfMatch, IfNoneMatch, IfRange      []byte
	IfModifiedSince, IfUnmodifiedSince []byte
	Range                              []byte
	kept                               [len(model.HeaderNames)][]byte // by model.Header
	Meta                               []metaField
}

// metaField is one X-Meta-* header: its name after the prefix, as sent, and its value.
type metaField struct{ name, value []byte }

// Encoding is the Content-Encoding.
func (h *Headers) Encoding() []byte { return h.kept[model.ContentEncoding] }

// Reset clears h for the next request.
func (h *Headers) Reset() { *h = Headers{Meta: h.Meta[:0]} }

// Scan reads a raw header block (from after the request line to the empty line) more strictly than fasthttp does: a
// bare LF or CR, a folded line, a space in a name, a control character in a value, or framing that two readers could
// understand differently is refused. This prevents request smuggling. h keeps slices of raw; with framingOnly,
// only those that frame the body.
func (h *Headers) Scan(raw []byte, framingOnly bool) error {
	h.Reset()
	for len(raw) > 0 {
		end := bytes.IndexByte(raw, '\n')
		if end < 1 || raw[end-1] != '\r' {
			return BadHeader("a header line does not end with CR LF")
		}
		line := raw[:end-1]
		raw = raw[end+1:]
		if len(line) == 0 {
			break
		}
		name, value, err := cutField(line)
		if err != nil {
			return err
		}
		if framingOnly && !EqualFold(name, "content-length") && !EqualFold(name, "transfer-encoding") {
			continue
		}
		if err := h.take(name, value); err != nil {
			return err
		}
	}
	return h.checkFraming()
}

// cutField splits one header line into a name of token characters and a value
// without control characters, its outer white space removed.
func cutField(line []byte) (name, value []byte, err error) {
	if line[0] == ' ' || line[0] == '\t' {
		return nil, nil, BadHeader("a header is folded over several lines; send it on one")
	}
	colon := bytes.IndexByte(line, ':')
	if colon < 1 {
		return nil, nil, BadHeader("a header line has no name or no colon")
	}
	name = line[:colon]
	value = TrimOWS(line[colon+1:])
	for _, c := range name {
		if !isTokenByte[c] {
			return nil, nil, BadHeader("the header name %q has a character that is not allowed (0x%02X)",
				Clip(string(name)), c)
		}
	}
	for _, c := range value {
		if (c < ' ' && c != '\t') || c == 0x7f {
			return nil, nil, BadHeader("the header %s has a control character (0x%02X)", Clip(string(name)), c)
		}
	}
	return name, value, nil
}

// take stores one field under its name. Fields that are lists are joined when they come on several lines; the others
// may come once.
func (h *Headers) take(name, value []byte) error {
	var buf [32]byte
	lower := appendLower(buf[:0], name)
	if len(lower) > 7 && string(lower[:7]) == "x-meta-" {
		h.Meta = append(h.Meta, metaField{name[7:], value})
		return nil
	}
	slot, list := h.slot(lower)
	switch {
	case slot == nil:
	case *slot == nil:
		// nil means that the header was not sent, so an empty value must not be nil.
		if value == nil {
			value = []byte{}
		}
		*slot = value
	case list:
		// Join them in a new slice. Appending to the first value would overwrite the raw header block.
		*slot = append(append(append([]byte(nil), *slot...), ", "...), value...)
	default:
		return BadHeader("the header %s is given more than once", Clip(string(name)))
	}
	return nil
}

// slot returns the field for a lower-case header name, or nil if the API does not use it.
func (h *Headers) slot(lower []byte) (field *[]byte, list bool) {
	switch string(lower) {
	case "content-length":
		return &h.ContentLength, false
	case "transfer-encoding":
		return &h.TransferEncoding, false
	case "content-type":
		return &h.ContentType, false
	case "content-range":
		return &h.ContentRange, false
	case "content-md5":
		return &h.contentMD5, false
	case "content-digest":
		return &h.contentDigest, true
	case "repr-digest":
		return &h.reprDigest, true
	case "digest":
		return &h.digest, true
	case "trailer":
		return &h.trailer, true
	case "expect":
		return &h.Expect, false
	case "authorization":
		return &h.Authorization, false
	case "x-tenant-id":
		return &h.Tenant, false
	case "x-storage-tier":
		return &h.Tier, false
	case "x-checksum-crc32c":
		return &h.Checksum, false
	case "idempotency-key":
		return &h.IdempotencyKey, false
	case "x-request-id":
		return &h.RequestID, false
	case "if-match":
		return &h.IfMatch, true
	case "if-none-match":
		return &h.IfNoneMatch, true
	case "if-range":
		return &h.IfRange, false
	case "if-modified-since":
		return &h.IfModifiedSince, false
	case "if-unmodified-since":
		return &h.IfUnmodifiedSince, false
	case "range":
		return &h.Range, false
	}
	// The remaining headers are those that are stored with a file. All but two of them are lists.
	for i, name := range model.HeaderNames {
		if kept := model.Header(i); string(lower) == name {
			return &h.kept[i], kept != model.ContentDisposition && kept != model.Expires
		}
	}
	return nil, false
}

// checkFraming refuses requests whose body length is ambiguous.
func (h *Headers) checkFraming() error {
	if h.TransferEncoding != nil {
		if h.ContentLength != nil {
			return BadHeader("Content-Length and Transfer-Encoding are both given; send one")
		}
		if !EqualFold(h.TransferEncoding, "chunked") {
			return BadHeader("the Transfer-Encoding %q is not supported; send \"chunked\" or a Content-Length",
				Clip(string(h.TransferEncoding)))
		}
	}
	for _, c := range h.ContentLength {
		if c < '0' || c > '9' {
			return BadHeader("the Content-Length %q is not a number", Clip(string(h.ContentLength)))
		}
	}
	if h.ContentLength != nil && len(h.ContentLength) == 0 {
		return BadHeader("the Content-Length is empty")
	}
	if h.Expect != nil && !EqualFold(h.Expect, "100-continue") {
		return BadHeader("the expectation %q is not supported; the only one is 100-continue", Clip(string(h.Expect)))
	}
	return nil
}

// CheckVersion refuses chunked bodies in HTTP/1.0. An HTTP/1.0 proxy could take the chunks for a second request (RFC
// 9112, 6.1).
func (h *Headers) CheckVersion(protocol []byte) error {
	if string(protocol) == "HTTP/1.0" && h.TransferEncoding != nil {
		return BadHeader("HTTP/1.0 has no Transfer-Encoding; send a Content-Length, or speak HTTP/1.1")
	}
	if string(protocol) != "HTTP/1.1" && string(protocol) != "HTTP/1.0" {
		return BadHeader("the protocol %q is not supported; speak HTTP/1.1", Clip(string(protocol)))
	}
	return nil
}

// BadHeader returns the error for an invalid header.
func BadHeader(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "read headers", format, args...)
}

// isTokenByte holds the characters of an HTTP token (RFC 9110, 5.6.2).
var isTokenByte = func() (t [256]bool) {
	for c := range t {
		t[c] = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
			bytes.IndexByte([]byte("!#$%&'*+-.^_`|~"), byte(c)) >= 0
	}
	return t
}()

// TrimOWS removes spaces and tabs at both ends.
func TrimOWS(s []byte) []byte {
	for len(s) > 0 && (s[0] == ' ' || s[0] == '\t') {
		s = s[1:]
	}
	for len(s) > 0 && (s[len(s)-1] == ' ' || s[len(s)-1] == '\t') {
		s = s[:len(s)-1]
	}
	return s
}

// appendLower appends s with A-Z made lower case.
func appendLower(dst, s []byte) []byte {
	for _, c := range s {
		if c >= 'A' && c <= 'Z' {
			c += 'a' - 'A'
		}
		dst = append(dst, c)
	}
	return dst
}

// EqualFold compares s with a lower-case text, ignoring the case of A-Z.
func EqualFold(s []byte, lower string) bool {
	if len(s) != len(lower) {
		return false
	}
	for i, c := range s {
		if c >= 'A' && c <= 'Z' {
			c += 'a' - 'A'
		}
		if c != lower[i] {
			return false
		}
	}
	return true
}

// Conditional reports whether the request has a precondition of a write.
func (h *Headers) Conditional() bool {
	return h.IfMatch != nil || h.IfNoneMatch != nil || h.IfUnmodifiedSince != nil
}
