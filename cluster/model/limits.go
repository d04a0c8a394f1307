package model

import (
	"net/netip"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Limits on everything a client may send. Each refusal names the limit.
const (
	MaxPathBytes           = 1024    // docs/api.md "Paths"
	MaxTenantBytes         = 63      // docs/api.md "Tenant"
	MaxContentBytes        = 5 << 40 // 5 TiB
	MaxMetaEntries         = 64      // X-Meta-* headers on one file
	MaxMetaBytes           = 8 << 10 // names and values together
	MaxContentTypeBytes    = 256
	MaxIdempotencyKeyBytes = 256
	MaxListLimit           = 1000
	MaxExtentBytes         = 8 << 20   // a larger body is cut, docs/design.md "Volumes"
	LeastPieceBytes        = 128 << 10 // a download reads at least this much of an extent in one piece
	MaxCommandBytes        = 512 << 10
	MaxComposeParts        = 10_000 // parts that one command joins into a file
	MaxSharedExtents       = 64     // of a part that refers to the records of a file
)

// Paths of S3 objects may be longer than MaxPathBytes, which limits the paths that the HTTP API gives to files.
const (
	MaxS3KeyBytes = 1024
	// MaxStoredPathBytes limits the path of any file: "/", a bucket's name, "/", a key, and ".s3-directory" if
	// the key ends with "/".
	MaxStoredPathBytes = 1 + 63 + 1 + MaxS3KeyBytes + 13
)

// MetaHidden is the prefix of metadata names that other protocols use internally. The HTTP API does not show them, and
// no header can have such a name.
const MetaHidden = "/"

// Limits of batches (docs/api.md "POST /batch"). Larger batches must be split.
const (
	MaxBatchGroupItems = 1024   // items that share a group commit
	MaxBatchReadPaths  = 10_000 // of one POST /batch/read
)

// DefaultTenant is the tenant of a request that names none.
const DefaultTenant = "default"

// SystemTenant owns the cluster's own files: catalog checkpoints and the commit journal. CheckTenant refuses it, so no
// client can name it.
const SystemTenant = "_tiercel"

// CheckPath returns an error unless path is a canonical absolute file path: UTF-8, up to MaxPathBytes, begins with "/",
// no empty, "." or ".." segment (so no trailing slash), no control characters. The path is already percent-decoded,
// once.
func CheckPath(path string) error { return checkPath(path, MaxPathBytes) }

// CheckStoredPath is CheckPath for a file that S3 may have stored: it allows MaxStoredPathBytes.
func CheckStoredPath(path string) error { return checkPath(path, MaxStoredPathBytes) }

func checkPath(path string, most int) error {
	const op = "check path"
	switch {
	case path == "" || path[0] != '/':
		return Errorf(CodeInvalidArgument, op, "the path must start with %q", "/")
	case len(path) > most:
		return Errorf(CodeInvalidArgument, op, "the path has %d bytes; at most %d are allowed", len(path), most)
	}
	return checkSegments(op, path[1:], path)
}

// JoinPath appends the path of a batch item to the request's prefix and checks the result. The prefix is a directory,
// with or without a slash at its end ("" and "/" are the root). A leading slash in path is ignored and ".." is
// rejected, so no path escapes the prefix.
func JoinPath(prefix, path string) (string, error) {
	if path == "" || path == "/" {
		return "", Errorf(CodeInvalidArgument, "check path", "the path is empty")
	}
	if len(path) > MaxPathBytes { // report the length that the client sent
		return "", Errorf(CodeInvalidArgument, "check path",
			"the path has %d bytes; at most %d are allowed", len(path), MaxPathBytes)
	}
	joined := strings.TrimSuffix(prefix, "/") + "/" + strings.TrimPrefix(path, "/")
	return joined, CheckPath(joined)
}

// CheckPrefix returns an error if no valid path can begin with prefix. An empty prefix is all files; a prefix may end
// inside a segment or with a slash.
func CheckPrefix(prefix string) error { return checkPrefix(prefix, MaxPathBytes) }

// CheckStoredPrefix is CheckPrefix for a listing: it allows MaxStoredPathBytes.
func CheckStoredPrefix(prefix string) error { return checkPrefix(prefix, MaxStoredPathBytes) }

func checkPrefix(prefix string, most int) error {
	const op = "check prefix"
	switch {
	case prefix == "" || prefix == "/":
		return nil
	case prefix[0] != '/':
		return Errorf(CodeInvalidArgument, op, "the prefix must start with %q", "/")
	case len(prefix) > most:
		return Errorf(CodeInvalidArgument, op, "the prefix has %d bytes; at most %d are allowed", len(prefix), most)
	}
	body := strings.TrimSuffix(prefix[1:], "/")
	// An unfinished last segment may be "." or "..", because a valid name such as ".gitignore" can begin with it.
	if i := strings.LastIndexByte(body, '/'); !strings.HasSuffix(prefix, "/") &&
		(body[i+1:] == "." || body[i+1:] == "..") {
		if i < 0 {
			return nil
		}
		body = body[:i]
	}
	return checkSegments(op, body, prefix)
}

func checkCharacters(op, path string) error {
	// A write checks its path several times. Most paths are printable ASCII, which needs no decoding.
	for path != "" && path[0] >= ' ' && path[0] <= '~' {
		path = path[1:]
	}
	if !utf8.ValidString(path) {
		return Errorf(CodeInvalidArgument, op, "the path is not valid UTF-8")
	}
	for _, r := range path {
		if unicode.IsControl(r) {
			return Errorf(CodeInvalidArgument, op, "the path has a control character (U+%04X)", r)
		}
	}
	return nil
}

// checkSegments checks the segments of body, which is whole without its outer slashes, and the characters of whole.
func checkSegments(op, body, whole string) error {
	if err := checkCharacters(op, whole); err != nil {
		return err
	}
	for seg := range strings.SplitSeq(body, "/") {
		switch seg {
		case "":
			return Errorf(CodeInvalidArgument, op,
				"the path has an empty segment; write each %q once and none at the end", "/")
		case ".", "..":
			return Errorf(CodeInvalidArgument, op, "the path has a %q segment; send the path already resolved", seg)
		}
	}
	return nil
}

// CheckTenant returns an error unless tenant matches [a-z0-9][a-z0-9_-]{0,62}.
func CheckTenant(tenant string) error {
	ok := len(tenant) >= 1 && len(tenant) <= MaxTenantBytes
	for i := 0; ok && i < len(tenant); i++ {
		c := tenant[i]
		alnum := (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9')
		ok = alnum || (i > 0 && (c == '_' || c == '-'))
	}
	if !ok {
		return Errorf(CodeInvalidArgument, "check tenant",
			"the tenant must be 1 to %d of a-z, 0-9, _ and -, and start with a letter or digit", MaxTenantBytes)
	}
	return nil
}

// IsBucketName reports whether a name has 3 to 63 lower-case letters, digits, dots and hyphens, with a letter or digit
// at each end, and is no IP address.
func IsBucketName(name string) bool {
	other := func(c rune) bool { return (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' && c != '.' }
	if len(name) < 3 || len(name) > 63 || strings.Trim(name, "-.") != name || strings.ContainsFunc(name, other) {
		return false
	}
	if !strings.Contains(name, ".") {
		return true
	}
	_, err := netip.ParseAddr(name)
	return err != nil && !strings.Contains(name, "..")
}

// IsNewBucketName is like IsBucketName, but also requires valid DNS labels, as the creation of a bucket does.
// IsBucketName alone also accepts a hyphen next to a dot.
func IsNewBucketName(name string) bool {
	return IsBucketName(name) && !strings.Contains(name, ".-") && !strings.Contains(name, "-.")
}

// Truncate returns at most the first maxBytes bytes of a text. It drops invalid UTF-8, such as a character that it has
// cut, because protobuf cannot encode that in a string.
func Truncate(text string, maxBytes int) string {
	return strings.ToValidUTF8(text[:min(len(text), maxBytes)], "")
}
