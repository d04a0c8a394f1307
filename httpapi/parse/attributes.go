package parse

import (
	"bytes"
	"slices"

	"tiercel/cluster/model"
)

// The readers of single headers. Each takes the raw value, nil when the header
// was not sent, and refuses with invalid_argument.

// Tenant validates the value of X-Tenant-ID. Without the header it returns the default tenant.
func Tenant(value []byte) (string, error) {
	if value == nil || string(value) == model.DefaultTenant {
		return model.DefaultTenant, nil
	}
	tenant := string(value)
	return tenant, model.CheckTenant(tenant)
}

// Tier parses the value of the tier header.
func Tier(value []byte) (model.Tier, error) {
	if value == nil {
		return model.TierUnset, nil
	}
	if tier, ok := model.ParseTier(string(value)); ok {
		return tier, nil
	}
	return 0, BadHeader("the X-Storage-Tier %q is unknown; it is 1 (critical), 2 (important) or 3 (rebuildable)",
		Clip(string(value)))
}

// IdempotencyKey validates the value of Idempotency-Key.
func IdempotencyKey(value []byte) (string, error) {
	switch {
	case value == nil:
		return "", nil
	case len(value) == 0 || len(value) > model.MaxIdempotencyKeyBytes:
		return "", BadHeader("the Idempotency-Key must have 1 to %d bytes, not %d",
			model.MaxIdempotencyKeyBytes, len(value))
	case !isVisibleASCII(value):
		return "", BadHeader("the Idempotency-Key must be printable ASCII without spaces")
	}
	return string(value), nil
}

// Meta returns the metadata in the headers of a request. EncodeMeta validates it.
func Meta(h *Headers) (meta model.Meta, err error) {
	for i, value := range h.kept {
		// The encoding "identity" means no encoding, and is not stored.
		if model.Header(i) != model.ContentEncoding || !EqualFold(value, "identity") {
			meta.Headers[i] = string(value)
		}
	}
	for _, f := range h.Meta {
		if err := AddUserMeta(&meta, f.name, string(f.value)); err != nil {
			return meta, err
		}
	}
	return meta, checkEncoding(h.Encoding())
}

// AddUserMeta adds an entry under its name in lower case. It rejects a name that is there already.
func AddUserMeta(meta *model.Meta, name []byte, value string) error {
	lower := string(appendLower(nil, name))
	if _, twice := meta.User[lower]; twice {
		return BadHeader("the metadata %q is given more than once", Clip(lower))
	}
	if meta.User == nil {
		meta.User = make(map[string]string)
	}
	meta.User[lower] = value
	return nil
}

// EncodeMeta returns the stored form of metadata. Every error is invalid_argument: too_large is about the content.
func EncodeMeta(meta *model.Meta) (map[string]string, error) {
	stored, err := meta.Encode()
	if err != nil {
		return nil, BadHeader("%s", MessageOf(err))
	}
	return stored, nil
}

// checkEncoding refuses a Content-Encoding that frames the content. The others are kept with the file, which is stored
// as it was sent, and are in the header when it is read.
func checkEncoding(value []byte) error {
	for coding := range bytes.SplitSeq(value, []byte(",")) {
		switch coding = TrimOWS(coding); {
		case EqualFold(coding, "aws-chunked"):
			return BadHeader(
				"the Content-Encoding aws-chunked is not supported; send the content without signatures in it")
		case len(value) > 0 && !isToken(coding):
			return BadHeader("the Content-Encoding %q is malformed", Clip(string(value)))
		}
	}
	return nil
}

// MaxRequestIDBytes bounds a request id that a client may choose.
const MaxRequestIDBytes = 128

// SaneRequestID reports whether a client's request id can go into logs and
// answers as it is.
func SaneRequestID(id []byte) bool {
	if len(id) == 0 || len(id) > MaxRequestIDBytes {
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
	return !slices.ContainsFunc(s, func(c byte) bool { return c <= ' ' || c >= 0x7f })
}
