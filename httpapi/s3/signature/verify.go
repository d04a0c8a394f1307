package signature

import (
	"cmp"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/httpapi/s3/s3err"
)

// maxSkew is the largest accepted difference between the time of a request and the server's clock.
const maxSkew = 15 * time.Minute

// Param is a decoded query parameter, or a header.
type Param struct{ Name, Value string }

// Request holds the parts of a request that a signature covers.
type Request struct {
	Method, Host  string // Host is the Host header, which the caller also uses to find the bucket
	RawPath, Path string // as on the wire; percent-decoded once
	HostBucket    string // the bucket that the host names, or ""
	Query         []Param
	Headers       []Param                 // AppendHeaders of Header
	Header        *fasthttp.RequestHeader // never modified; Query is decoded from its request URI
}

// SecretLookup returns the secret of an access key, or the error for the client if the key is not valid at that time.
// token is empty unless the key is that of a session.
type SecretLookup func(accessKey, token string, now time.Time) (string, error)

// Verifier verifies signatures. It is safe for concurrent use and must not be copied.
type Verifier struct {
	Secret SecretLookup
	// Subresource reports whether a query parameter selects an operation. Version 2 signs these parameters.
	Subresource func(name string) bool

	keys keyCache
}

// Signed is the result of a successful verification.
type Signed struct {
	AccessKey string
	Token     string // of a session, or empty

	// Version 4 only.
	key             *signingKey
	timestamp, seed string // seed is the request's signature, on which the first chunk's signature depends
	payloadHash     string
}

// Verify checks the signature of a request. It returns nil, nil for a request without credentials.
func (v *Verifier) Verify(r *Request, now time.Time) (*Signed, error) {
	inHeader := len(r.Header.Peek("Authorization")) > 0
	query := readPresigned(r.Query)
	switch v4, v2 := query.isV4(), query.isV2(); {
	case v4 && v2, inHeader && (v4 || v2):
		return nil, errTwoMechanisms
	case !inHeader && !v4 && !v2:
		return nil, nil //nolint:nilnil // anonymous
	}
	s := newScratch(r)
	defer s.release()
	if err := s.checkRepeats(); err != nil {
		return nil, err
	}
	s.token = cmp.Or(query.token, s.header(tokenHeader))
	switch {
	case query.isV4():
		return v.verifyQueryV4(r, s, &query, now)
	case query.isV2():
		return v.verifyQueryV2(r, s, &query, now)
	}
	authorization := s.header("authorization")
	switch scheme, rest, found := strings.Cut(authorization, " "); {
	case !found:
		return nil, s3err.InvalidArgument("Authorization", authorization,
			"Authorization header is invalid -- one and only one ' ' (space) required.")
	case scheme == algorithm:
		return v.verifyHeaderV4(r, s, rest, now)
	case scheme == "AWS":
		return v.verifyHeaderV2(r, s, rest, now)
	default:
		return nil, s3err.InvalidArgument("Authorization", scheme, "Unsupported Authorization Type")
	}
}

// ClaimedKey returns the access key that a request names, or "". Nothing is verified.
func ClaimedKey(r *Request) string {
	scheme, rest, _ := strings.Cut(string(r.Header.Peek("Authorization")), " ")
	switch scheme {
	case "AWS":
		access, _, _ := strings.Cut(rest, ":")
		return access
	case algorithm:
		_, credential, _ := strings.Cut(rest, "Credential=")
		access, _, _ := strings.Cut(credential, "/")
		return access
	}
	query := readPresigned(r.Query)
	access, _, _ := strings.Cut(query.credential, "/")
	return cmp.Or(access, query.accessV2)
}

// ClaimedToken is ClaimedKey for the session token.
func ClaimedToken(r *Request) string {
	return cmp.Or(readPresigned(r.Query).token, string(r.Header.Peek("X-Amz-Security-Token")))
}

// IsParam reports whether a query parameter belongs to the signature of a presigned URL.
func IsParam(name string) bool { return new(presigned).field(name) != nil }

// presigned holds the query parameters of a presigned URL.
type presigned struct {
	algorithm, credential, date, expires, headers, signature, token string
	accessV2, expiresV2, signatureV2                                string
}

func readPresigned(query []Param) (p presigned) {
	for _, param := range query {
		if field := p.field(param.Name); field != nil {
			*field = param.Value
		}
	}
	return p
}

func (p *presigned) field(name string) *string {
	switch name {
	case "X-Amz-Algorithm":
		return &p.algorithm
	case "X-Amz-Credential":
		return &p.credential
	case "X-Amz-Date":
		return &p.date
	case "X-Amz-Expires":
		return &p.expires
	case "X-Amz-SignedHeaders":
		return &p.headers
	case signatureParam:
		return &p.signature
	case "X-Amz-Security-Token", tokenHeader: // Version 2 has it in lower case
		return &p.token
	case "AWSAccessKeyId":
		return &p.accessV2
	case "Expires":
		return &p.expiresV2
	case "Signature":
		return &p.signatureV2
	}
	return nil
}

// isV4 reports whether the query has a parameter that only a presigned URL of Version 4 has. One is enough, so that an
// incomplete URL is rejected instead of being treated as anonymous.
func (p *presigned) isV4() bool {
	return cmp.Or(p.algorithm, p.credential, p.expires, p.headers, p.signature) != ""
}

func (p *presigned) isV2() bool { return p.accessV2 != "" || p.signatureV2 != "" }

func checkSkew(at, now time.Time) error {
	if now.Sub(at).Abs() <= maxSkew {
		return nil
	}
	return errSkewed.With("RequestTime", at.UTC().Format(timestampLayout)).With("ServerTime", isoTime(now)).
		With("MaxAllowedSkewMilliseconds", maxSkew.Milliseconds())
}
