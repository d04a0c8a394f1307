package signature

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
)

// dialect is a client's deviation from the canonical request of Version 4. Each dialect covers the whole request.
type dialect struct {
	rawPath, rawQuery bool // signed as sent, as curl does
	unsignedPayload   bool // a presigned URL has x-amz-content-sha256 only among its signed headers or parameters
}

var dialects = [...]dialect{{}, {rawPath: true}, {rawPath: true, rawQuery: true}, {unsignedPayload: true}}

// dialectsFor returns the dialects, the likeliest first. Most clients send their query in canonical form, and the raw
// form costs less.
func dialectsFor(query []Param) [len(dialects)]dialect {
	// A query that is not sorted is not in canonical form. Clients append the signature last, out of order.
	for i := 1; i < len(query); i++ {
		if query[i].Name < query[i-1].Name && query[i].Name != signatureParam {
			return dialects
		}
	}
	// The query is sorted, so try the raw path and the raw query first. The order affects only the cost.
	return [...]dialect{dialects[2], dialects[0], dialects[1], dialects[3]}
}

// canonicalize sets s.text to the canonical request and s.toSign to the string to sign.
func (s *scratch) canonicalize(r *Request, c *claim, d dialect) {
	s.text = appendStrings(s.text[:0], r.Method, "\n")
	if d.rawPath {
		s.text = append(s.text, r.RawPath...)
	} else {
		s.text = appendEscaped(s.text, r.Path, true)
	}
	s.text = append(s.text, '\n')
	if d.rawQuery {
		_, query, _ := bytes.Cut(r.Header.RequestURI(), []byte("?"))
		// A presigned URL is signed without its signature. Cut that off if it is the last parameter. Anywhere else it
		// stays, and this dialect does not match.
		const name = "&" + signatureParam + "="
		at := len(query) - len(name) - len(c.signature)
		if at >= 0 && string(query[at:at+len(name)]) == name && string(query[at+len(name):]) == c.signature {
			query = query[:at]
		}
		s.text = append(s.text, query...)
	} else {
		s.appendQuery(r.Query, c.presigned)
	}
	s.text = append(s.text, '\n')
	for name := range strings.SplitSeq(c.headers, ";") {
		s.appendHeader(name)
	}
	payloadHash := c.payloadHash
	if d.unsignedPayload && c.presigned {
		payloadHash = unsignedPayload
	}
	s.text = appendStrings(s.text, "\n", c.headers, "\n", payloadHash)
	sum := sha256.Sum256(s.text)
	s.toSign = hex.AppendEncode(appendStrings(s.toSign[:0], algorithm, "\n", c.timestamp, "\n", c.scope, "\n"), sum[:])
}

func (s *scratch) appendQuery(query []Param, presigned bool) {
	s.query = s.query[:0]
	for _, p := range query {
		if !presigned || p.Name != signatureParam {
			s.query = append(s.query, p)
		}
	}
	slices.SortFunc(s.query, func(a, b Param) int {
		return cmp.Or(compareEscaped(a.Name, b.Name), compareEscaped(a.Value, b.Value))
	})
	for i, p := range s.query {
		if i > 0 {
			s.text = append(s.text, '&')
		}
		s.text = appendEscaped(append(appendEscaped(s.text, p.Name, false), '='), p.Value, false)
	}
}

func (s *scratch) appendHeader(name string) {
	text := appendStrings(s.text, name, ":")
	found := s.named(name)
	if name == "expect" && len(found) == 0 { // proxies drop it, and it has only one value
		text = append(text, "100-continue"...)
	}
	for i, h := range found {
		if i > 0 {
			text = append(text, ',')
		}
		text = appendCollapsed(text, h.value)
	}
	s.text = append(text, '\n')
}

// appendCollapsed appends a value without outer spaces and tabs, and with each inner run of them as one space.
func appendCollapsed(text []byte, value string) []byte {
	if strings.IndexByte(value, ' ') < 0 && strings.IndexByte(value, '\t') < 0 {
		return append(text, value...)
	}
	for value = strings.Trim(value, " \t"); ; {
		end := strings.IndexAny(value, " \t")
		if end < 0 {
			return append(text, value...)
		}
		text = appendStrings(text, value[:end], " ")
		value = strings.TrimLeft(value[end:], " \t")
	}
}

// unreserved has the characters that a canonical request does not escape.
var unreserved = func() (set [256]bool) {
	for _, c := range "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~" {
		set[c] = true
	}
	return set
}()

func appendEscaped(text []byte, value string, keepSlash bool) []byte {
	const digits = "0123456789ABCDEF"
	plain := 0 // where the characters begin that are not appended yet
	for i := range len(value) {
		if c := value[i]; !unreserved[c] && (!keepSlash || c != '/') {
			text = append(append(text, value[plain:i]...), '%', digits[c>>4], digits[c&15])
			plain = i + 1
		}
	}
	return append(text, value[plain:]...)
}

// compareEscaped orders two strings as their escaped forms. A percent sign sorts before each unreserved character.
func compareEscaped(a, b string) int {
	for i := range min(len(a), len(b)) {
		switch x, y := a[i], b[i]; {
		case x == y:
		case unreserved[x] == unreserved[y]:
			return cmp.Compare(x, y)
		case unreserved[x]:
			return 1
		default:
			return -1
		}
	}
	return cmp.Compare(len(a), len(b))
}
