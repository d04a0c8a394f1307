package signature

import (
	"crypto/hmac"
	"crypto/sha1" //nolint:gosec // the protocol prescribes HMAC-SHA1
	"encoding/base64"
	"net/mail"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiercel/httpapi/s3/s3err"
)

func (v *Verifier) verifyHeaderV2(r *Request, s *scratch, credentials string, now time.Time) (*Signed, error) {
	access, signature, found := strings.Cut(credentials, ":")
	if !found {
		return nil, s3err.InvalidArgument("Authorization", "AWS "+credentials,
			"AWS authorization header is invalid.  Expected AwsAccessKeyId:signature")
	}
	dateLine := s.header("date")
	date := dateLine
	// x-amz-date is signed with the other x-amz-* headers. The line of Date in the string to sign is then empty.
	if amzDate := s.named("x-amz-date"); len(amzDate) > 0 {
		date = amzDate[0].value
		dateLine = ""
	}
	at, err := mail.ParseDate(date)
	if err != nil || at.Unix() < 0 {
		return nil, errNoDate
	}
	if err := checkSkew(at, now); err != nil {
		return nil, err
	}
	return v.verifyV2(r, s, access, signature, dateLine, now)
}

func (v *Verifier) verifyQueryV2(r *Request, s *scratch, q *presigned, now time.Time) (*Signed, error) {
	switch until, err := strconv.ParseInt(q.expiresV2, 10, 64); {
	case q.accessV2 == "" || q.signatureV2 == "" || q.expiresV2 == "":
		return nil, s3err.Denied(
			"Query-string authentication requires the Signature, Expires and AWSAccessKeyId parameters")
	case err != nil:
		return nil, s3err.Denied("Invalid date (should be seconds since epoch): %s", q.expiresV2)
	case until <= now.Unix():
		return nil, errExpired.With("Expires", isoTime(time.Unix(until, 0))).With("ServerTime", isoTime(now))
	case until > now.Add(maxLifetime+maxSkew).Unix(): // such a URL does not say when it was signed
		return nil, s3err.Denied("Expires must be at most seven days in the future").With("ServerTime", isoTime(now))
	}
	// In a presigned URL, Expires takes the place of the date in the string to sign.
	return v.verifyV2(r, s, q.accessV2, q.signatureV2, q.expiresV2, now)
}

func (v *Verifier) verifyV2(r *Request, s *scratch, access, signature, date string, now time.Time) (*Signed, error) {
	secret, err := v.Secret(access, s.token, now)
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(r.RawPath, "/") { // it would extend the bucket's name
		return nil, s3err.InvalidRequest("The path must begin with a slash.")
	}
	subresources, err := v.subresourcesV2(r.Query)
	if err != nil {
		return nil, err
	}
	if err := s.addQueryHeaders(r.Query); err != nil {
		return nil, err
	}
	s.text = appendStrings(s.text[:0], r.Method, "\n", s.header("content-md5"), "\n", s.header("content-type"),
		"\n", date)
	for i, h := range s.headers {
		switch {
		case !strings.HasPrefix(h.name, amzPrefix):
		// The headers are sorted. The values of a repeated one share a line.
		case i > 0 && h.name == s.headers[i-1].name:
			s.text = appendStrings(s.text, ",", h.value)
		default:
			s.text = appendStrings(s.text, "\n", h.name, ":", h.value)
		}
	}
	s.text = append(s.text, '\n')
	if r.HostBucket != "" {
		s.text = appendStrings(s.text, "/", r.HostBucket)
	}
	s.text = append(s.text, r.RawPath...)
	for _, ending := range v.endingsV2(r, subresources) {
		if s.toSign = append(append(s.toSign[:0], s.text...), ending...); signsV2(secret, s.toSign, signature) {
			return &Signed{AccessKey: access, Token: s.token}, nil
		}
	}
	return nil, mismatch(access, signature, append(s.text, subresources...))
}

// endingsV2 returns the texts that a client may sign after the path. Each covers all subresources.
func (v *Verifier) endingsV2(r *Request, subresources string) []string {
	endings := []string{subresources}
	if r.HostBucket == "" && len(r.Path) > 1 && !strings.Contains(r.Path[1:], "/") { // boto3 sends /b and signs /b/
		endings = append(endings, "/"+subresources)
	}
	if len(r.Query) == 0 {
		return endings
	}
	// Some versions of boto3 sign the first parameter as a part of the path, and again if they know it: /b?acl?acl.
	operation := "?" + r.Query[0].Name
	switch first := r.Query[0]; {
	// ListObjectsV2 is the one operation whose parameter is signed in this way with a value.
	case first == Param{"list-type", "2"}:
		operation += "=2"
	case first.Value != "" || !v.Subresource(first.Name):
		return endings
	}
	others, _ := v.subresourcesV2(r.Query[1:]) // the whole query had no error
	return append(endings, operation+subresources, operation+others)
}

func signsV2(secret string, text []byte, signature string) bool {
	mac := hmac.New(sha1.New, []byte(secret))
	mac.Write(text)
	return hmac.Equal(base64.StdEncoding.AppendEncode(nil, mac.Sum(nil)), []byte(signature))
}

// addQueryHeaders adds the x-amz-* query parameters to the headers.
func (s *scratch) addQueryHeaders(query []Param) error {
	var added []header
	seen := make(map[string]bool)
	for _, p := range query {
		name := strings.ToLower(p.Name)
		if !strings.HasPrefix(name, amzPrefix) {
			continue
		}
		// A line feed or a colon could hide one signed header inside another.
		if seen[name] || strings.ContainsAny(name, ":\n") || strings.Contains(p.Value, "\n") {
			return ambiguous(p)
		}
		seen[name] = true
		// A header of the same name is allowed only with the same value. The signature covers one value, so the other
		// could be changed unnoticed.
		switch found := s.named(name); {
		case len(found) == 0:
			added = append(added, header{name: name, value: p.Value})
		case len(found) > 1 || found[0].value != p.Value:
			return ambiguous(p)
		}
	}
	s.headers = append(s.headers, added...)
	s.sortHeaders()
	return nil
}

// subresourcesV2 returns the part of the string to sign that follows the path.
func (v *Verifier) subresourcesV2(query []Param) (string, error) {
	var signed []Param
	for _, p := range query {
		if !v.signedInV2(p.Name) {
			continue
		}
		// The text is not escaped, so = and & could hide one signed parameter inside another.
		if strings.ContainsAny(p.Name, "=&") {
			return "", ambiguous(p)
		}
		for _, piece := range strings.Split(p.Value, "&")[1:] {
			if name, _, _ := strings.Cut(piece, "="); v.signedInV2(name) {
				return "", ambiguous(p)
			}
		}
		signed = append(signed, p)
	}
	slices.SortStableFunc(signed, func(a, b Param) int { return strings.Compare(a.Name, b.Name) })
	var text []byte
	separator := "?"
	for _, p := range signed {
		text = appendStrings(text, separator, p.Name)
		separator = "&"
		if p.Value != "" {
			text = appendStrings(text, "=", p.Value)
		}
	}
	return string(text), nil
}

func (v *Verifier) signedInV2(name string) bool {
	return name == "partNumber" || name == "versionId" || strings.HasPrefix(name, "response-") ||
		(name != "" && v.Subresource(name))
}

// ambiguous returns the error for a parameter that a Version 2 signature cannot cover.
func ambiguous(p Param) error {
	return errMismatch.With("ArgumentName", p.Name).With("ArgumentValue", p.Value)
}
