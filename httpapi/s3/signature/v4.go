package signature

import (
	"cmp"
	"fmt"
	"net/mail"
	"strconv"
	"strings"
	"time"

	"tiercel/httpapi/s3/s3err"
)

const (
	algorithm       = "AWS4-HMAC-SHA256"
	signatureParam  = "X-Amz-Signature"
	timestampLayout = "20060102T150405Z"
	maxLifetime     = 7 * 24 * time.Hour // of a presigned URL or a form
)

// parseTimestamp parses timestampLayout. It converts the text to RFC 3339, for which package time has a fast path.
func parseTimestamp(t string) (at time.Time, valid bool) {
	if len(t) != len(timestampLayout) {
		return at, false
	}
	err := at.UnmarshalText([]byte{
		t[0], t[1], t[2], t[3], '-', t[4], t[5], '-', t[6], t[7], t[8],
		t[9], t[10], ':', t[11], t[12], ':', t[13], t[14], t[15],
	})
	return at, err == nil
}

func isDigits(text string) bool {
	for i := range len(text) {
		if text[i] < '0' || text[i] > '9' {
			return false
		}
	}
	return true
}

// credential is an access key and its scope, day/region/service/aws4_request.
type credential struct{ access, scope, day string }

// parseCredential returns the credential, or a description of its fault.
func parseCredential(text, wantService string) (c credential, fault string) {
	if strings.Count(text, "/") != 4 {
		return c, `the Credential is mal-formed; expecting "<YOUR-AKID>/YYYYMMDD/REGION/SERVICE/aws4_request".`
	}
	c.access, c.scope, _ = strings.Cut(text, "/")
	day, rest, _ := strings.Cut(c.scope, "/")
	_, rest, _ = strings.Cut(rest, "/")
	switch service, terminal, _ := strings.Cut(rest, "/"); {
	case service != wantService:
		return c, fmt.Sprintf(`incorrect service %q. This endpoint belongs to %q.`, service, wantService)
	case terminal != "aws4_request":
		return c, fmt.Sprintf(`incorrect terminal %q. This endpoint uses "aws4_request".`, terminal)
	}
	if len(day) != len("yyyyMMdd") || !isDigits(day) {
		return c, fmt.Sprintf(`incorrect date format %q. This date in the credential must be in the format "yyyyMMdd".`,
			day)
	}
	c.day = day
	return c, ""
}

// claim is an unverified Version 4 signature.
type claim struct {
	credential
	timestamp, headers, signature, payloadHash string
	presigned                                  bool
}

// parseAuthorization parses the components of an Authorization header.
func parseAuthorization(components, service string) (c claim, err error) {
	if strings.Count(components, ",") != 2 {
		return c, malformedHeader(
			"the authorization header requires three components: Credential, SignedHeaders, and Signature.")
	}
	var credential, fault string
	for component := range strings.SplitSeq(components, ",") {
		switch name, value, found := strings.Cut(strings.TrimSpace(component), "="); {
		case !found:
			return c, malformedHeader("the authorization component %q is malformed.", name)
		case name == "Credential":
			credential = value
		case name == "SignedHeaders":
			c.headers = value
		case name == "Signature":
			c.signature = value
		}
	}
	switch {
	case credential == "":
		return c, malformedHeader("missing Credential.")
	case c.headers == "":
		return c, malformedHeader("missing SignedHeaders.")
	case c.signature == "":
		return c, malformedHeader("missing Signature.")
	}
	if c.credential, fault = parseCredential(credential, service); fault != "" {
		return c, malformedHeader("%s", fault)
	}
	return c, nil
}

// claimInHeader parses the components of an Authorization header, and checks the date of the request.
func (s *scratch) claimInHeader(components, service string, now time.Time) (claim, error) {
	c, err := parseAuthorization(components, service)
	if err != nil {
		return c, err
	}
	c.timestamp = cmp.Or(s.header("x-amz-date"), s.header("date"))
	at, valid := parseTimestamp(c.timestamp)
	if !valid {
		// The date may be an HTTP date. The string to sign always has it in timestampLayout.
		if at, err = mail.ParseDate(c.timestamp); err != nil {
			return c, errNoDate
		}
		c.timestamp = at.UTC().Format(timestampLayout)
	}
	if err := checkSkew(at, now); err != nil {
		return c, err
	}
	if !strings.HasPrefix(c.timestamp, c.day) {
		return c, malformedHeader(
			"The authorization header is malformed; Invalid credential date. Date is not the same as X-Amz-Date.")
	}
	return c, nil
}

func (v *Verifier) verifyHeaderV4(r *Request, s *scratch, components string, now time.Time) (*Signed, error) {
	c, err := s.claimInHeader(components, "s3", now)
	if err != nil {
		return nil, err
	}
	// Only a request without a body may lack the hash. A length of -1 is a chunked body.
	if c.payloadHash = s.header(hashHeader); c.payloadHash == "" {
		if size := r.Header.ContentLength(); size > 0 || size == -1 {
			return nil, s3err.InvalidRequest("Missing required header for this request: " + hashHeader)
		}
		c.payloadHash = emptyHash // older versions of curl omit the header
	}
	return v.verifyV4(r, s, &c, now)
}

func (v *Verifier) verifyQueryV4(r *Request, s *scratch, q *presigned, now time.Time) (*Signed, error) {
	switch {
	case q.algorithm == "" || q.credential == "" || q.signature == "" || q.date == "" || q.headers == "" ||
		q.expires == "":
		return nil, malformedQuery("Query-string authentication version 4 requires the X-Amz-Algorithm, " +
			"X-Amz-Credential, X-Amz-Signature, X-Amz-Date, X-Amz-SignedHeaders, and X-Amz-Expires parameters.")
	case q.algorithm == "AWS4-ECDSA-P256-SHA256":
		return nil, malformedQuery(`X-Amz-Algorithm only supports "AWS4-HMAC-SHA256"`)
	case q.algorithm != algorithm:
		return nil, malformedQuery(`X-Amz-Algorithm only supports "AWS4-HMAC-SHA256 and AWS4-ECDSA-P256-SHA256"`)
	}
	credential, fault := parseCredential(q.credential, "s3")
	if fault != "" {
		return nil, malformedQuery("Error parsing the X-Amz-Credential parameter; %s", fault)
	}
	if err := checkLifetime(q, credential.day, now); err != nil {
		return nil, err
	}
	c := claim{credential: credential, timestamp: q.date, headers: q.headers, signature: q.signature, presigned: true}
	// A presigned URL is usually made before its body is known, and then signs none. It can fix the body with a hash in
	// a header or a parameter; the header takes precedence.
	c.payloadHash = s.header(hashHeader)
	for _, p := range r.Query {
		if c.payloadHash == "" && strings.EqualFold(p.Name, hashHeader) {
			c.payloadHash = p.Value
		}
	}
	c.payloadHash = cmp.Or(c.payloadHash, unsignedPayload)
	return v.verifyV4(r, s, &c, now)
}

// checkLifetime checks that a presigned URL is valid now.
func checkLifetime(q *presigned, day string, now time.Time) error {
	at, valid := parseTimestamp(q.date)
	if !valid {
		return malformedQuery(`X-Amz-Date must be in the ISO8601 Long Format "yyyyMMdd'T'HHmmss'Z'"`)
	}
	if !strings.HasPrefix(q.date, day) {
		return malformedQuery("Invalid credential date %q. This date is not the same as X-Amz-Date: %q.", day,
			q.date[:len(day)])
	}
	seconds, err := strconv.ParseInt(q.expires, 10, 64)
	switch until := at.Add(time.Duration(seconds) * time.Second); {
	case err != nil:
		return malformedQuery("X-Amz-Expires should be a number")
	case seconds < 0:
		return malformedQuery("X-Amz-Expires must be non-negative")
	case seconds > int64(maxLifetime/time.Second):
		return malformedQuery("X-Amz-Expires must be less than a week (in seconds); that is, the given " +
			"X-Amz-Expires must be less than 604800 seconds")
	case at.Sub(now) > maxSkew:
		return s3err.Denied("Request is not valid yet").With("ServerTime", isoTime(now))
	case now.After(until):
		return errExpired.With("X-Amz-Expires", seconds).With("Expires", isoTime(until)).
			With("ServerTime", isoTime(now))
	}
	return nil
}

func (v *Verifier) verifyV4(r *Request, s *scratch, c *claim, now time.Time) (*Signed, error) {
	secret, err := v.Secret(c.access, s.token, now)
	if err != nil {
		return nil, err
	}
	if err := checkPayloadHash(c.payloadHash); err != nil {
		return nil, err
	}
	if err := s.checkCoverage(c); err != nil {
		return nil, err
	}
	key := v.keys.get(secret, c.scope)
	for _, d := range dialectsFor(r.Query) {
		s.canonicalize(r, c, d)
		if key.signs(s.toSign, c.signature) {
			v.keys.add(key)
			return &Signed{
				AccessKey: c.access, key: key, timestamp: c.timestamp, seed: c.signature, payloadHash: c.payloadHash,
				Token: s.token,
			}, nil
		}
	}
	// No dialect has matched. Show the standard form in the error, and not the last one that was tried.
	s.canonicalize(r, c, dialect{})
	return nil, withText(mismatch(c.access, c.signature, s.toSign), "CanonicalRequest", s.text)
}

// checkCoverage checks that a claim lists the host and all x-amz-* headers, and no header twice. Otherwise anybody who
// has a signed request could add a header such as x-amz-copy-source. hashHeader need not be listed in an Authorization
// header, because its value is always signed as the payload hash.
func (s *scratch) checkCoverage(c *claim) error {
	for name := range strings.SplitSeq(c.headers, ";") {
		found := s.named(name)
		for i := range found {
			if found[i].signed { // each repeat would copy the value again
				return malformedHeader("SignedHeaders lists %q twice.", name)
			}
			found[i].signed = true
		}
	}
	var unsigned []string
	for _, h := range s.headers {
		covered := h.signed || (h.name == hashHeader && !c.presigned) // the last line of the canonical request
		if !covered && (h.name == "host" || strings.HasPrefix(h.name, amzPrefix)) {
			unsigned = append(unsigned, h.name)
		}
	}
	if len(unsigned) > 0 {
		return errNotSigned.With("HeadersNotSigned", strings.Join(unsigned, ", "))
	}
	return nil
}
