package s3

import (
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
)

// A key may have empty segments, which a path may not. These reserved names stand for them.
const (
	// directoryFile is the last segment of a key that ends with "/".
	directoryFile = model.DirectoryMarker
	// emptySegment is any other.
	emptySegment = access.EmptySegment
)

var errBucketName = s3err.New(http.StatusBadRequest, "InvalidBucketName", "The specified bucket is not valid.")

func errNoBucket(name string) error { return s3err.NoSuchBucket.With("BucketName", name) }

func errKeyTooLong(key string) error {
	return s3err.New(http.StatusBadRequest, "KeyTooLongError", "Your key is too long.").
		With("Size", len(key)).With("MaxSizeAllowed", model.MaxS3KeyBytes)
}

// isBucketName reports whether a name has 3 to 63 lower-case letters, digits, dots and hyphens, with a letter or digit
// at each end, and is no IP address.
func isBucketName(name string) bool {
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

// prefixOf returns how the paths begin whose keys begin with a prefix.
func prefixOf(bucket, prefix string) string {
	path := "/" + bucket + "/" + prefix
	for strings.Contains(path, "//") { // twice at most
		path = strings.ReplaceAll(path, "//", "/"+emptySegment+"/")
	}
	return path
}

// hasReservedDirectory reports whether a key or a prefix has a directory with the name emptySegment.
func hasReservedDirectory(key string) bool {
	return strings.Contains(key, emptySegment) && strings.Contains("/"+key, "/"+emptySegment+"/")
}

// pathOf returns the path of an object.
func pathOf(bucket, key string) (string, error) {
	path := prefixOf(bucket, key)
	switch {
	case len(key) > model.MaxS3KeyBytes:
		return "", errKeyTooLong(key)
	case strings.HasSuffix(path, "/"+directoryFile) || hasReservedDirectory(key):
		return "", s3err.InvalidArgument("key", key,
			"the names %q and %q are reserved: they store the empty segments of keys", directoryFile, emptySegment)
	case strings.HasSuffix(path, "/"):
		path += directoryFile
	}
	return path, model.CheckStoredPath(path)
}

// policyKey returns the key or prefix that a policy sees. A staged file has the access rules of its destination.
func policyKey(bucket, key string) string {
	path := prefixOf(bucket, key)
	if destination := model.Destination(path); destination != path && isBucketName(bucket) {
		return access.KeyOf(bucket, destination)
	}
	return key
}

// parseSource reads x-amz-copy-source. Only a "?" that is not escaped ends the key.
func parseSource(text string) (*object, error) {
	bad := func(what string) error {
		return s3err.InvalidArgument(fieldCopySource, text, "Invalid copy source %s", what)
	}
	escaped, version, versioned := strings.Cut(text, "?versionId=")
	path, badPath := url.QueryUnescape(escaped)
	version, badVersion := url.QueryUnescape(version)
	o := &object{version: version}
	o.bucket, o.key, _ = strings.Cut(strings.TrimPrefix(path, "/"), "/")
	switch {
	case badPath != nil || badVersion != nil:
		return nil, bad("encoding")
	case !isBucketName(o.bucket):
		return nil, bad("bucket name")
	case o.key == "" || strings.Contains("/"+o.key+"/", "/./") || strings.Contains("/"+o.key+"/", "/../"):
		return nil, bad("object key")
	case versioned && version == "":
		return nil, errVersionID("")
	}
	return o, nil
}
