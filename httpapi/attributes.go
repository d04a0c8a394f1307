package httpapi

import (
	"bytes"

	"tiercel/cluster/model"
)

// The readers of single headers. Each takes the raw value, nil when the header
// was not sent, and refuses with invalid_argument.

func readTenant(value []byte) (string, error) {
	if value == nil || string(value) == model.DefaultTenant {
		return model.DefaultTenant, nil
	}
	tenant := string(value)
	return tenant, model.CheckTenant(tenant)
}

func readTier(value []byte) (model.Tier, error) {
	if value == nil {
		return model.TierUnset, nil
	}
	if tier, ok := model.ParseTier(string(value)); ok {
		return tier, nil
	}
	return 0, badHeader("the X-Storage-Tier %q is unknown; it is 1 (critical), 2 (important) or 3 (rebuildable)",
		clip(string(value)))
}

func readIdempotencyKey(value []byte) (string, error) {
	switch {
	case value == nil:
		return "", nil
	case len(value) == 0 || len(value) > model.MaxIdempotencyKeyBytes:
		return "", badHeader("the Idempotency-Key must have 1 to %d bytes, not %d",
			model.MaxIdempotencyKeyBytes, len(value))
	case !isVisibleASCII(value):
		return "", badHeader("the Idempotency-Key must be printable ASCII without spaces")
	}
	return string(value), nil
}

// readMeta returns the metadata in the headers of a request. encodeMeta validates it.
func readMeta(h *headers) (meta model.Meta, err error) {
	for i, value := range h.kept {
		if model.Header(i) != model.ContentEncoding || !equalFold(value, "identity") {
			meta.Headers[i] = string(value)
		}
	}
	for _, f := range h.meta {
		if err := addUserMeta(&meta, f.name, string(f.value)); err != nil {
			return meta, err
		}
	}
	return meta, checkEncoding(h.encoding())
}

// addUserMeta adds an entry under its name in lower case. It rejects a name that is there already.
func addUserMeta(meta *model.Meta, name []byte, value string) error {
	lower := string(appendLower(nil, name))
	if _, twice := meta.User[lower]; twice {
		return badHeader("the metadata %q is given more than once", clip(lower))
	}
	if meta.User == nil {
		meta.User = make(map[string]string)
	}
	meta.User[lower] = value
	return nil
}

// encodeMeta returns the stored form of metadata. Every error is invalid_argument: too_large is about the content.
func encodeMeta(meta *model.Meta) (map[string]string, error) {
	stored, err := meta.Encode()
	if err != nil {
		return nil, badHeader("%s", messageOf(err))
	}
	return stored, nil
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

// maxRequestIDBytes bounds a request id that a client may choose.
const maxRequestIDBytes = 128

// saneRequestID reports whether a client's request id can go into logs and
// answers as it is.
func saneRequestID(id []byte) bool {
	if len(id) == 0 || len(id) > maxRequestIDBytes {
		return false
	}
	for _, c := range id {
		if !isTokenByte[c] && c != ':' && c != '/' && c != '=' && c != '@' {
			return false
		}
	}
	return true
}

func isVisibleASCII(s []byte) bool {
	for _, c := range s {
		if c <= ' ' || c >= 0x7f {
			return false
		}
	}
	return true
}
