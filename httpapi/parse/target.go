package parse

import (
	"bytes"
	"encoding/hex"
	"strings"

	"tiercel/cluster/model"
)

// SplitTarget cuts a request target, as it stood on the wire, into its path and
// query, both still percent-encoded. The absolute form (http://host/path) is
// taken too; a fragment has no place in a target and is refused.
func SplitTarget(target []byte) (path, query []byte, err error) {
	if bytes.IndexByte(target, '#') >= 0 {
		return nil, nil, BadTarget("the request target has a fragment; write a %q in a path as %%23", "#")
	}
	if len(target) > 0 && target[0] != '/' {
		_, rest, absolute := bytes.Cut(target, []byte("://"))
		end := bytes.IndexAny(rest, "/?")
		switch {
		case !absolute && string(target) == "*":
			return target, nil, nil
		case !absolute:
			return nil, nil, BadTarget("the request target is neither a path nor a URL")
		case end < 0:
			return []byte("/"), nil, nil
		case rest[end] == '?':
			return []byte("/"), rest[end+1:], nil
		}
		target = rest[end:]
	}
	path, query, _ = bytes.Cut(target, []byte("?"))
	return path, query, nil
}

// DecodePath turns the part of the target after /files into a checked file path. It is decoded exactly once
// (docs/api.md "Paths"), slashes too, and checked afterwards, so escapes cannot bypass the check.
func DecodePath(raw []byte, check func(string) error) (string, error) {
	// An escape takes three bytes for one, so no valid path is longer. check applies the exact limit after decoding.
	if len(raw) > 3*model.MaxStoredPathBytes {
		return "", BadTarget("the path has %d bytes as written; at most %d are allowed once decoded", len(raw),
			model.MaxPathBytes)
	}
	path, err := unescapePath(raw)
	if err == nil {
		err = check(path)
	}
	if err != nil {
		return "", err
	}
	return path, nil
}

func unescapePath(raw []byte) (string, error) {
	if bytes.IndexByte(raw, '%') < 0 {
		return string(raw), nil
	}
	var path strings.Builder
	path.Grow(len(raw))
	for i := 0; i < len(raw); i++ {
		b := raw[i]
		if b == '%' {
			var ok bool
			if b, ok = unescape(raw[i:]); !ok {
				return "", BadTarget("the path has an invalid percent escape at byte %d; write %q as %%25", i, "%")
			}
			i += 2
		}
		path.WriteByte(b)
	}
	return path.String(), nil
}

// unescape reads the escape %XX at the start of s.
func unescape(s []byte) (byte, bool) {
	var b [1]byte
	n, _ := hex.Decode(b[:], s[1:min(3, len(s))])
	return b[0], n == 1
}

// BadTarget returns the error for an invalid request target.
func BadTarget(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "read request target", format, args...)
}
