package form

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"tiercel/httpapi/s3/s3err"
)

// maxExcessBytes limits how far a file is read beyond its maximum size, to report its size.
const maxExcessBytes = 64 << 10

func violation(format string, args ...any) error {
	return s3err.Denied("Invalid according to Policy: %s", fmt.Sprintf(format, args...))
}

// CheckPolicy checks a signed form against its policy: the policy has not expired, all conditions hold, and a condition
// covers the bucket and each field. It replaces f.File by a reader that enforces content-length-range.
func (f *Form) CheckPolicy(bucket string, now time.Time) error {
	p, err := parsePolicy(f.Fields["policy"])
	if err != nil {
		return err
	}
	if now.After(p.expiration) {
		return violation("Policy expired.")
	}
	fields := maps.Clone(f.Fields)
	// Conditions see the bucket of the URL, whatever a field of that name says.
	fields["bucket"] = bucket
	// These fields carry the policy and its signature, and need no condition. Nor do those that begin with x-ignore-.
	covered := map[string]bool{"policy": true, "x-amz-signature": true, "signature": true, "awsaccesskeyid": true}
	typePrefix := commonPrefix(fields["content-type"])
	for _, c := range p.conditions {
		// A missing field counts as empty. Every value passes a starts-with of "", by which a policy allows a field
		// without restricting it.
		value := fields[c.field]
		if c.prefix && c.field == "content-type" {
			value = typePrefix
		}
		if value != c.value && (!c.prefix || !strings.HasPrefix(value, c.value)) {
			return violation("Policy Condition failed: %s", c.text)
		}
		covered[c.field] = true
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if !covered[name] && !strings.HasPrefix(name, "x-ignore-") {
			return violation("Extra input fields: %s", name)
		}
	}
	f.File = &sizedFile{file: f.File, minBytes: p.minBytes, maxBytes: p.maxBytes}
	return nil
}

// commonPrefix returns the longest prefix of all content types in a list. Browsers use the last type of a list, so
// starts-with must hold for each.
func commonPrefix(list string) string {
	prefix, _, _ := strings.Cut(list, ",")
	for item := range strings.SplitSeq(list, ",") {
		item = strings.TrimSpace(item)
		n := 0
		for n < min(len(prefix), len(item)) && prefix[n] == item[n] {
			n++
		}
		prefix = prefix[:n]
	}
	return prefix
}

// sizedFile fails if the size of a file is out of range. It repeats its first error.
type sizedFile struct {
	file                     io.Reader
	size, minBytes, maxBytes int64
	err                      error
}

func (s *sizedFile) Read(b []byte) (n int, _ error) {
	if s.err != nil {
		return 0, s.err
	}
	n, s.err = s.file.Read(b)
	switch s.size += int64(n); {
	case s.size > s.maxBytes:
		excess, _ := io.CopyN(io.Discard, s.file, maxExcessBytes) // the size is only for the message
		n = 0
		s.err = s3err.EntityTooLarge.With("ProposedSize", s.size+excess).With("MaxSizeAllowed", s.maxBytes)
	case s.err == io.EOF && s.size < s.minBytes:
		n = 0
		s.err = s3err.EntityTooSmall.With("ProposedSize", s.size).With("MinSizeAllowed", s.minBytes)
	}
	return n, s.err
}
