package model

import (
	"maps"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Header is a response header that is stored with a file.
type Header uint8

// The headers that describe the content of a file, in addition to its Content-Type.
const (
	CacheControl Header = iota
	ContentDisposition
	ContentEncoding
	ContentLanguage
	Expires
)

// HeaderNames has the name of each Header, in lower case.
var HeaderNames = [...]string{"cache-control", "content-disposition", "content-encoding", "content-language", "expires"}

// SystemKey names an attribute that only this program sets, such as S3 tags. It begins with MetaHidden.
type SystemKey string

// headerMark begins the stored name of a Header.
const headerMark = ":"

// Meta is the metadata of a file. A row stores it as one map, which Encode makes and DecodeMeta reads. The keys of User
// are HTTP tokens, which contain neither ":" nor "/". So they cannot collide with a Header or a SystemKey there.
type Meta struct {
	User    map[string]string // by lower-case name, without X-Meta- or x-amz-meta-
	Headers [len(HeaderNames)]string
	System  map[SystemKey]string // entries with an empty value are not stored
}

// Set sets a system attribute. An empty value removes it.
func (m *Meta) Set(key SystemKey, value string) {
	if m.System == nil {
		m.System = make(map[SystemKey]string)
	}
	m.System[key] = value
}

// Encode returns the stored form, or nil if there is no metadata. It returns invalid_argument for a name or value that
// could not be sent as a header, and too_large beyond MaxMetaEntries or MaxMetaBytes.
func (m *Meta) Encode() (map[string]string, error) {
	const op = "check metadata"
	if len(m.User)+len(m.System) == 0 && m.Headers == [len(HeaderNames)]string{} {
		return nil, nil
	}
	stored := make(map[string]string, len(m.User)+len(m.System))
	maps.Copy(stored, m.User)
	for i, value := range m.Headers {
		if value != "" {
			stored[headerMark+HeaderNames[i]] = value
		}
	}
	// bad gets a trailing space, so that an empty name, which is invalid too, can be told from no finding.
	var bad string // the least, so that the error does not depend on the order of the map
	for name, value := range stored {
		if _, user := m.User[name]; ((user && !isMetaName(name)) || !isHeaderText(value)) && (bad == "" || name < bad) {
			bad = name + " "
		}
	}
	if bad != "" {
		return nil, Errorf(CodeInvalidArgument, op, "the metadata %.64q must have a name that is valid for an HTTP "+
			"header, and a value in UTF-8 without control characters", strings.TrimSuffix(bad, " "))
	}
	// Only this program sets system attributes, so they skip the check above. They do count toward the limits.
	for key, value := range m.System {
		if value != "" {
			stored[string(key)] = value
		}
	}
	if size := MetaBytes(stored); len(stored) > MaxMetaEntries || size > MaxMetaBytes {
		return nil, Errorf(CodeTooLarge, op, "the metadata has %d entries and %d bytes; at most %d and %d are allowed",
			len(stored), size, MaxMetaEntries, MaxMetaBytes)
	}
	return stored, nil
}

// DecodeMeta reads the stored form. It leaves out entries that Encode rejects, such as those of a faulty link peer.
func DecodeMeta(stored map[string]string) Meta {
	m := DecodeHeaders(stored)
	for name, value := range stored {
		if strings.HasPrefix(name, MetaHidden) {
			m.Set(SystemKey(name), value)
		}
	}
	return m
}

// DecodeHeaders is DecodeMeta without the system attributes: the part that a response sends as headers.
func DecodeHeaders(stored map[string]string) (m Meta) {
	for name, value := range stored {
		switch {
		case strings.HasPrefix(name, MetaHidden), !isHeaderText(value):
		case isMetaName(name):
			if m.User == nil {
				m.User = make(map[string]string)
			}
			m.User[name] = value
		default:
			for i, header := range HeaderNames {
				if strings.TrimPrefix(name, headerMark) == header {
					m.Headers[i] = value
				}
			}
		}
	}
	return m
}

// In returns the value of a system attribute in the stored form of metadata, or "".
func (k SystemKey) In(stored map[string]string) string { return stored[string(k)] }

// MetaBytes returns the size of the stored form of metadata: its names and values together.
func MetaBytes(stored map[string]string) (size int) {
	for name, value := range stored {
		size += len(name) + len(value)
	}
	return size
}

// CheckContentType returns invalid_argument unless a Content-Type is printable ASCII of at most MaxContentTypeBytes.
func CheckContentType(value string) error {
	unprintable := func(r rune) bool { return r < ' ' || r > '~' }
	if len(value) > MaxContentTypeBytes || strings.ContainsFunc(value, unprintable) {
		return Errorf(CodeInvalidArgument, "check metadata",
			"the Content-Type must be printable ASCII, and have at most %d bytes", MaxContentTypeBytes)
	}
	return nil
}

// DecodeContentType returns a stored Content-Type, or "" if CheckContentType rejects it.
func DecodeContentType(stored string) string {
	if CheckContentType(stored) != nil {
		return ""
	}
	return stored
}

// ImportMeta returns the stored form of a file's metadata that another cluster has sent. It leaves out what DecodeMeta
// leaves out, and system attributes that could not be sent as a header. Its error is too_large.
func ImportMeta(sent map[string]string) (map[string]string, error) {
	m := DecodeMeta(sent)
	maps.DeleteFunc(m.System, func(key SystemKey, value string) bool {
		return !isMetaName(string(key[len(MetaHidden):])) || !isHeaderText(value)
	})
	return m.Encode()
}

// isMetaName reports whether a name is an HTTP token (RFC 9110, 5.6.2) in lower case.
func isMetaName(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9') && !strings.ContainsRune("!#$%&'*+-.^_`|~", r)
	})
}

// isHeaderText reports whether a value is UTF-8 without control characters other than tabs.
func isHeaderText(value string) bool {
	return utf8.ValidString(value) &&
		!strings.ContainsFunc(value, func(r rune) bool { return r != '\t' && unicode.IsControl(r) })
}
