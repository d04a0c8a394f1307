package signature

import (
	"slices"
	"strings"
	"sync"

	"github.com/valyala/fasthttp"

	"tiercel/httpapi/s3/s3err"
)

const (
	amzPrefix   = "x-amz-"
	tokenHeader = "x-amz-security-token"
)

// scratch is the reusable memory of one verification.
type scratch struct {
	headers      []header // sorted by name; repeated headers keep their order
	query        []Param
	ends         []int
	text, toSign []byte
	token        string // of a session, or empty
}

type header struct {
	name, value string // the name is in lower case
	signed      bool
}

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// AppendHeaders appends copies of the headers of a request, with names in lower case. They share one allocation.
func AppendHeaders(to []Param, from *fasthttp.RequestHeader) []Param {
	s, _ := scratches.Get().(*scratch)
	defer s.release()
	s.text = s.text[:0]
	s.ends = s.ends[:0]
	for name, value := range from.All() {
		for _, c := range name {
			if 'A' <= c && c <= 'Z' {
				c += 'a' - 'A'
			}
			s.text = append(s.text, c)
		}
		s.ends = append(s.ends, len(s.text), len(s.text)+len(value))
		s.text = append(s.text, value...)
	}
	all := string(s.text)
	start := 0
	for i := 0; i < len(s.ends); i += 2 {
		to = append(to, Param{all[start:s.ends[i]], all[s.ends[i]:s.ends[i+1]]})
		start = s.ends[i+1]
	}
	return to
}

// newScratch sorts the headers of a request, so that a lookup does not scan all of them.
func newScratch(r *Request) *scratch {
	s, _ := scratches.Get().(*scratch)
	// The signature is checked against r.Host, from which the caller has taken the bucket. Any other host header is
	// ignored.
	s.headers = append(s.headers[:0], header{name: "host", value: r.Host})
	for _, h := range r.Headers {
		if h.Name != "host" {
			s.headers = append(s.headers, header{name: h.Name, value: h.Value})
		}
	}
	s.sortHeaders()
	return s
}

func (s *scratch) release() { scratches.Put(s) }

func (s *scratch) sortHeaders() {
	slices.SortStableFunc(s.headers, func(a, b header) int { return strings.Compare(a.name, b.name) })
}

// named returns all headers that have a name.
func (s *scratch) named(name string) []header {
	first := 0
	for past := len(s.headers); past-first > 8; { // a binary search, until a scan is faster
		if middle := (first + past) / 2; s.headers[middle].name < name {
			first = middle + 1
		} else {
			past = middle
		}
	}
	// If the name is there, its first header is one of the next eight, or the one right after them.
	for past := min(first+8, len(s.headers)); first < past && s.headers[first].name != name; {
		first++
	}
	end := first
	for end < len(s.headers) && s.headers[end].name == name {
		end++
	}
	return s.headers[first:end]
}

// header returns the first value of a header, or "".
func (s *scratch) header(name string) string {
	if found := s.named(name); len(found) > 0 {
		return found[0].value
	}
	return ""
}

// checkRepeats rejects a repeated x-amz-* header, except for user metadata and the *-object-attributes headers, whose
// values are lists. A signature joins repeats with commas, so an attacker could otherwise shorten a signed value, such
// as the source of a copy, by splitting it at a comma.
func (s *scratch) checkRepeats() error {
	for i, h := range s.headers[1:] {
		// i counts from the second header, so s.headers[i] is the one before h. There is always one header: host.
		if h.name == s.headers[i].name && strings.HasPrefix(h.name, amzPrefix) &&
			!strings.HasPrefix(h.name, "x-amz-meta-") && !strings.HasSuffix(h.name, "-object-attributes") {
			return s3err.InvalidArgument(h.name, h.value, "The header must not be repeated.")
		}
	}
	return nil
}

func appendStrings(text []byte, parts ...string) []byte {
	for _, part := range parts {
		text = append(text, part...)
	}
	return text
}
