package s3

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"strings"
	"sync"
	"time"

	"github.com/versity/versitygw/s3api/utils"
)

const (
	amzDateLayout   = "20060102T150405Z"
	scopeSuffix     = "/" + Region + "/s3/aws4_request"
	unsignedPayload = "UNSIGNED-PAYLOAD"
)

// authorization is the Authorization header of AWS Signature Version 4.
type authorization struct{ access, scope, headers, signature string }

func parseAuthorization(header string) (a authorization, ok bool) {
	field := func(prefix string) (value string) {
		value, header, _ = strings.Cut(strings.TrimPrefix(header, " "), ",")
		value, found := strings.CutPrefix(value, prefix)
		ok = ok && found
		return value
	}
	ok = true
	a.access, a.scope, _ = strings.Cut(field("AWS4-HMAC-SHA256 Credential="), "/")
	a.headers = field("SignedHeaders=")
	a.signature = field("Signature=")
	return a, ok && header == ""
}

// signs reports whether the signature covers a header.
func (a *authorization) signs(name []byte) bool {
	for signed := range strings.SplitSeq(a.headers, ";") {
		if len(signed) == len(name) && bytes.EqualFold([]byte(signed), name) {
			return true
		}
	}
	return false
}

// verified reports whether a request has a valid signature of its path, query and headers exactly as they arrived.
// False does not mean invalid: the library also accepts requests that must first be brought into canonical form.
func (f *files) verified(r *request, a *authorization) bool {
	date := r.header("X-Amz-Date")
	at, err := time.Parse(amzDateLayout, date)
	if err != nil || utils.ValidateDate(at) != nil || a.scope != date[:8]+scopeSuffix {
		return false
	}
	secret, _, err := f.Keys.Key(a.access, time.Now())
	if err != nil {
		return false
	}
	key := f.signing.key(a, secret)
	s, found := key.scratch.Get().(*scratch)
	if !found {
		s = &scratch{mac: hmac.New(sha256.New, key.derived)}
	}
	defer key.scratch.Put(s)
	head, text := &r.http.Request.Header, s.text[:0]
	text = append(append(text, r.method...), '\n')
	text = append(append(text, r.http.URI().PathOriginal()...), '\n')
	text = append(append(text, r.http.URI().QueryString()...), '\n')
	previous := ""
	for name := range strings.SplitSeq(a.headers, ";") {
		if name <= previous || name != strings.ToLower(name) { // no header is copied twice
			return false
		}
		previous, text = name, append(append(append(append(text, name...), ':'), head.Peek(name)...), '\n')
	}
	text = append(append(append(text, '\n'), a.headers...), '\n')
	sum := sha256.Sum256(append(text, head.Peek("X-Amz-Content-Sha256")...))
	text = text[:0]
	for _, line := range []string{"AWS4-HMAC-SHA256", date, a.scope} {
		text = append(append(text, line...), '\n')
	}
	s.mac.Reset()
	s.mac.Write(hex.AppendEncode(text, sum[:]))
	return hmac.Equal(hex.AppendEncode(text[:0], s.mac.Sum(s.sum[:0])), []byte(a.signature))
}

// signingKeys holds the newest signingKey of each access key that exists or has existed.
type signingKeys struct{ byAccess sync.Map }

type signingKey struct {
	secret, scope string
	derived       []byte
	scratch       sync.Pool
}

// scratch is the memory of one verification.
type scratch struct {
	mac  hash.Hash
	text [1024]byte
	sum  [sha256.Size]byte
}

func (s *signingKeys) key(a *authorization, secret string) *signingKey {
	cached, _ := s.byAccess.Load(a.access)
	if k, found := cached.(*signingKey); found && k.secret == secret && k.scope == a.scope {
		return k
	}
	derived := []byte("AWS4" + secret)
	for step := range strings.SplitSeq(a.scope, "/") {
		h := hmac.New(sha256.New, derived)
		h.Write([]byte(step))
		derived = h.Sum(nil)
	}
	k := &signingKey{secret: secret, scope: a.scope, derived: derived}
	s.byAccess.Store(a.access, k)
	return k
}
