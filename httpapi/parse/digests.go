package parse

import (
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"hash"
	"io"
	"slices"
	"strings"

	"tiercel/cluster/model"
)

// Digest is a checksum that a client announced for its body. It is verified while the body is read.
type Digest struct {
	Header, Algorithm string
	Sum               hash.Hash
	Want              []byte
}

// algorithms are the digests that can be verified, by their names in RFC 9530.
var algorithms = map[string]func() hash.Hash{"md5": md5.New, "sha-256": sha256.New, "sha-512": sha512.New}

// Digests reads Content-MD5 (RFC 1864), Content-Digest and Repr-Digest (RFC 9530), which are the same for a whole
// file, and the older Digest (RFC 3230). A header without a supported algorithm is refused, because its sender relies
// on the check. The result has each algorithm at most once, so that no request has its body hashed many times.
func Digests(h *Headers) ([]Digest, error) {
	if name := digestIn(h.trailer); name != "" {
		return nil, BadHeader("%s is announced as a trailer, which is not read; send it as a header", name)
	}
	var found []Digest
	if h.contentMD5 != nil {
		d, ok := newDigest("Content-MD5", "md5", h.contentMD5)
		if !ok {
			return nil, BadHeader("Content-MD5 must be the base64 of 16 bytes")
		}
		found = append(found, d)
	}
	for _, f := range []struct {
		name  string
		value []byte
		quote string // around the base64
	}{{"Content-Digest", h.contentDigest, ":"}, {"Repr-Digest", h.reprDigest, ":"}, {"Digest", h.digest, ""}} {
		if f.value == nil {
			continue
		}
		verifiable := false
		for member := range bytes.SplitSeq(f.value, []byte(",")) {
			name, value, _ := bytes.Cut(TrimOWS(member), []byte("="))
			algorithm := strings.ToLower(string(name))
			if algorithms[algorithm] == nil {
				continue
			}
			text, begins := bytes.CutPrefix(value, []byte(f.quote))
			text, ends := bytes.CutSuffix(text, []byte(f.quote))
			d, ok := newDigest(f.name, algorithm, text)
			if !begins || !ends || !ok {
				return nil, BadHeader("the %s of %s must be written %s=%s<base64>%s", algorithm, f.name, algorithm,
					f.quote, f.quote)
			}
			verifiable = true
			i := slices.IndexFunc(found, func(other Digest) bool { return other.Algorithm == algorithm })
			if i < 0 {
				found = append(found, d)
			} else if !bytes.Equal(found[i].Want, d.Want) {
				return nil, BadHeader("%s and %s give different values for the %s of the body", found[i].Header, f.name,
					algorithm)
			}
		}
		if !verifiable {
			return nil, BadHeader("%s has no digest that can be verified; send sha-256, sha-512 or md5", f.name)
		}
	}
	return found, nil
}

// newDigest reports whether text is the base64 of a digest of that algorithm.
func newDigest(header, algorithm string, text []byte) (Digest, bool) {
	d := Digest{Header: header, Algorithm: algorithm, Sum: algorithms[algorithm]()}
	var err error
	d.Want, err = base64.StdEncoding.Strict().DecodeString(string(text))
	return d, err == nil && len(d.Want) == d.Sum.Size()
}

// digestIn returns the first checksum that a Trailer header announces, or "".
func digestIn(trailer []byte) string {
	for name := range bytes.SplitSeq(trailer, []byte(",")) {
		switch name := TrimOWS(name); string(appendLower(nil, name)) {
		case "content-md5", "content-digest", "repr-digest", "digest", "x-checksum-crc32c":
			return string(name)
		}
	}
	return ""
}

// VerifyDigests returns io.EOF if the body, now complete, has all the digests that were announced.
func VerifyDigests(digests []Digest) error {
	for _, d := range digests {
		if got := d.Sum.Sum(nil); !bytes.Equal(got, d.Want) {
			return model.Errorf(model.CodeInvalidArgument, "read body",
				"the body does not match its %s: its %s is %s; nothing was stored",
				d.Header, d.Algorithm, base64.StdEncoding.EncodeToString(got))
		}
	}
	return io.EOF
}
