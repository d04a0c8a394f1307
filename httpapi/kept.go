package httpapi

import (
	"bytes"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// keptHeaders are the headers of a PUT that describe its content, beside its Content-Type. GET and HEAD give them back
// as they were sent. They are stored among the file's metadata, under their name in lower case with a leading colon,
// which no X-Meta-* header can have.
var keptHeaders = [...]struct {
	name string // in lower case
	list bool   // may be sent on several lines
}{
	{"cache-control", true},
	{"content-disposition", false},
	{"content-encoding", true},
	{"content-language", true},
	{"expires", false},
}

const keptEncoding = 2 // index of content-encoding

// keptMark begins the key of a kept header in the metadata of a file.
const keptMark = ":"

// readKept adds the kept headers of a request to the metadata of a file.
func readKept(h *headers, meta map[string]string) (map[string]string, error) {
	total := 0
	for name, value := range meta {
		total += len(name) + len(value)
	}
	for i, value := range h.kept {
		name := keptHeaders[i].name
		if len(value) == 0 || name == "content-encoding" && equalFold(value, "identity") {
			continue
		}
		if !isCleanText(value) {
			return nil, badHeader("the header %s must be UTF-8 without control characters", name)
		}
		if meta == nil {
			meta = make(map[string]string)
		}
		meta[keptMark+name] = string(value)
		total += len(keptMark) + len(name) + len(value)
	}
	if len(meta) > model.MaxMetaEntries || total > model.MaxMetaBytes {
		return nil, badHeader("the X-Meta headers and those that are kept with the file, such as Cache-Control, are "+
			"limited to %d headers and %d bytes; the request has %d with %d",
			model.MaxMetaEntries, model.MaxMetaBytes, len(meta), total)
	}
	return meta, nil
}

// metaHeaders calls set with each header that a file's metadata stands for.
func metaHeaders(row *messages.FileRow, set func(name, value string)) {
	for key, value := range row.Meta {
		if name, kept := strings.CutPrefix(key, keptMark); kept {
			set(name, value)
		} else if !strings.HasPrefix(key, model.MetaHidden) {
			set("X-Meta-"+key, value)
		}
	}
}

// checkEncoding refuses a Content-Encoding that frames the content. The others are kept with the file, which is stored
// as it was sent, and are in the header when it is read.
func checkEncoding(value []byte) error {
	for coding := range bytes.SplitSeq(value, []byte(",")) {
		switch coding = trimOWS(coding); {
		case equalFold(coding, "aws-chunked"):
			return badHeader(
				"the Content-Encoding aws-chunked is not supported; send the content without signatures in it")
		case len(value) > 0 && !isToken(coding):
			return badHeader("the Content-Encoding %q is malformed", clip(string(value)))
		}
	}
	return nil
}
