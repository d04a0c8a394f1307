package parse

import (
	"bytes"

	"tiercel/cluster/model"
)

// Limits on the repeated items of a request, in every protocol. The size of the header block alone would allow about
// 12,000 of them, and a handler may do work for each.
const (
	// MaxHeaderLines bounds the header fields. S3's 2 KiB of metadata can have a few hundred names.
	MaxHeaderLines = 5 * model.MaxMetaEntries
	// MaxListItems bounds the items of all lists in headers together, such as digests, ranges, entity tags, signed
	// headers and cookies. It is enough to sign every header.
	MaxListItems = 512
	// MaxParameters bounds the parameters of a query.
	MaxParameters = 256
)

// CheckRepeats rejects a request with too many repeated items. target is its request target, and raw its header block.
func CheckRepeats(target, raw []byte) error {
	// A shorter target cannot have too many parameters, and is not scanned.
	if len(target) >= MaxParameters {
		if _, query, _ := bytes.Cut(target, []byte("?")); bytes.Count(query, []byte("&")) >= MaxParameters {
			return BadQuery("the query has more than %d parameters", MaxParameters)
		}
	}
	if bytes.Count(raw, []byte("\n")) > MaxHeaderLines+1 { // an empty line ends the block
		return BadHeader("the request has more than %d header fields", MaxHeaderLines)
	}
	// An ordinary request passes this count over the whole block. Only the others are split into lines, to leave out
	// the separators in user metadata.
	if countSeparators(raw) <= MaxListItems {
		return nil
	}
	items := 0
	for line := range bytes.Lines(raw) {
		name, value, _ := bytes.Cut(line, []byte(":"))
		if isMetadata(name) {
			continue
		}
		items += countSeparators(value)
		if items > MaxListItems {
			return BadHeader("the lists in %s and the headers before it have more than %d items",
				Clip(string(name)), MaxListItems)
		}
	}
	return nil
}

func countSeparators(text []byte) int {
	return bytes.Count(text, []byte(",")) + bytes.Count(text, []byte(";"))
}

// isMetadata reports whether a header has user metadata, which is text and never parsed as a list.
func isMetadata(name []byte) bool {
	for _, prefix := range [...]string{"x-meta-", "x-amz-meta-"} {
		if len(name) > len(prefix) && EqualFold(name[:len(prefix)], prefix) {
			return true
		}
	}
	return false
}
