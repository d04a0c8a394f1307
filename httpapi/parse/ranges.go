package parse

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"

	"tiercel/cluster/model"
)

// Limits of a Range header.
const (
	// MaxRanges bounds the ranges of one request.
	MaxRanges = 100
	// rangeGapBytes is about the size of one part's header. When ranges are coalesced, smaller gaps are filled.
	rangeGapBytes = 80
)

// Span is the bytes [From, To) of a file.
type Span struct{ From, To int64 }

// Bytes returns the length of s.
func (s Span) Bytes() int64 { return s.To - s.From }

// Range reads a Range header against a file of size bytes. It returns no spans if the whole file should be sent:
// there is no header, the unit is not bytes, or the file is empty. A malformed header is invalid_argument, though RFC
// 9110 would ignore it and send the whole file. No range within the file is range_not_satisfiable.
func Range(value []byte, size int64) ([]Span, error) {
	unit, list, found := bytes.Cut(value, []byte("="))
	if value == nil || (found && isToken(unit) && !EqualFold(unit, "bytes")) {
		return nil, nil
	}
	if !found || !EqualFold(unit, "bytes") {
		return nil, badRange()
	}
	var spans []Span
	count := 0
	for len(list) > 0 {
		var spec []byte
		spec, list, _ = bytes.Cut(list, []byte(","))
		if spec = TrimOWS(spec); len(spec) == 0 {
			continue
		}
		count++
		if count > MaxRanges {
			return nil, model.Errorf(model.CodeInvalidArgument, "read range",
				"the Range header has more than %d ranges", MaxRanges)
		}
		s, within, ok := parseRangeSpec(spec, size)
		if !ok {
			return nil, badRange()
		}
		if within {
			spans = append(spans, s)
		}
	}
	switch {
	case count == 0:
		return nil, badRange()
	case size == 0:
		return nil, nil
	case len(spans) == 0:
		return nil, model.Errorf(model.CodeRangeNotSatisfiable, "read range",
			"no byte of the range is within the file, which has %d", size).
			With("size_bytes", strconv.FormatInt(size, 10))
	}
	return coalesce(spans), nil
}

// parseRangeSpec reads first-last, first- or -suffix. within is false for a
// range that is well formed and outside the file.
func parseRangeSpec(spec []byte, size int64) (s Span, within, ok bool) {
	first, last, found := bytes.Cut(spec, []byte("-"))
	if !found {
		return s, false, false
	}
	// "-n" means the last n bytes, or the whole file if that is shorter.
	if len(first) == 0 {
		n, ok := parseOffset(last)
		n = min(n, size)
		return Span{size - n, size}, n > 0, ok
	}
	from, ok := parseOffset(first)
	if !ok {
		return s, false, false
	}
	to := size
	if len(last) > 0 {
		end, ok := parseOffset(last)
		if !ok || end < from {
			return s, false, false
		}
		// end is inclusive. An end beyond the file is allowed, and means the end of the file.
		if end < size {
			to = end + 1
		}
	}
	return Span{from, to}, from < size, true
}

// parseOffset reads decimal digits, and saturates at the largest int64.
func parseOffset(s []byte) (int64, bool) {
	v, _ := strconv.ParseUint(string(s), 10, 63) // out of range, it returns the largest value
	return int64(v), len(s) > 0 && len(bytes.Trim(s, "0123456789")) == 0
}

// coalesce leaves spans in the order asked for unless some overlap; then they
// are sorted and those that overlap or nearly touch are joined, so that no
// request makes us send a byte twice.
func coalesce(spans []Span) []Span {
	sorted := slices.Clone(spans)
	slices.SortFunc(sorted, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
	overlap := false
	for i := 1; i < len(sorted); i++ {
		overlap = overlap || sorted[i].From < sorted[i-1].To
	}
	if !overlap {
		return spans
	}
	out := sorted[:1]
	for _, s := range sorted[1:] {
		if last := &out[len(out)-1]; s.From <= last.To+rangeGapBytes {
			last.To = max(last.To, s.To)
		} else {
			out = append(out, s)
		}
	}
	return out
}

func isToken(s []byte) bool {
	return len(s) > 0 && !slices.ContainsFunc(s, func(c byte) bool { return !isTokenByte[c] })
}

func badRange() error {
	return model.Errorf(model.CodeInvalidArgument, "read range",
		"the Range header is malformed; write bytes=first-last, bytes=first- or bytes=-last_n, separated by commas")
}
