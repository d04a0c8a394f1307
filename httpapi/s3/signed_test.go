package s3

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

func TestSignature_AChangedRequestIsRejected(t *testing.T) {
	s := newSite(t)
	const mismatch, class = "SignatureDoesNotMatch", "X-Amz-Storage-Class"
	for _, c := range []struct {
		code   string
		change func(r *http.Request)
	}{
		{"", func(*http.Request) {}},
		{mismatch, func(r *http.Request) { r.Method = "GET" }},
		{mismatch, func(r *http.Request) { r.URL.Path += "x" }},
		{"InvalidRequest", func(r *http.Request) { r.RequestURI = "http://other.s3.example/pail/open/a" }},
		{"", func(r *http.Request) { r.RequestURI = "http://node/pail/open/a" }},
		{mismatch, func(r *http.Request) { r.Host = "pail.s3.example" }},
		{mismatch, func(r *http.Request) { r.Header.Set(class, "STANDARD_IA") }},
		{forbidden, func(r *http.Request) { r.Header.Set("X-Amz-Meta-Added", "later") }},
		{"RequestTimeTooSkewed", func(r *http.Request) { s.sign(r, "writer", Region, time.Now().Add(-time.Hour)) }},
		{"", func(r *http.Request) { s.sign(r, "writer", "eu-west-1", time.Now()) }},
		{"InvalidAccessKeyId", func(r *http.Request) { s.sign(r, "revoked", Region, time.Now()) }},
	} {
		r := s.request("writer", "PUT /pail/open/a", "", class+": STANDARD")
		c.change(r)
		s.answers(c.code, r)
	}
}

func TestSignatureV2_AllowsOnlyWhatWasSigned(t *testing.T) {
	s := newSite(t)
	sign := func(method string, date any) string {
		h := hmac.New(sha1.New, []byte("secret"))
		fmt.Fprintf(h, "%s\n\n\n%v\n/pail/open/a", method, date)
		return base64.StdEncoding.EncodeToString(h.Sum(nil))
	}
	presigned := func(key, method string, valid time.Duration) string {
		until := time.Now().Add(valid).Unix()
		return fmt.Sprintf("%s /pail/open/a?AWSAccessKeyId=%s&Expires=%d&Signature=%s",
			method, key, until, url.QueryEscape(sign(method, until)))
	}
	const mismatch = "SignatureDoesNotMatch"
	get, put := presigned("reader", "GET", time.Hour), presigned("writer", "PUT", time.Hour)
	s.want("", "", get, "")
	s.want("", "", strings.Replace(get, "/pail", "pail.s3.example", 1), "")
	s.want("", "", put, "content")
	s.want(forbidden, "", presigned("reader", "PUT", time.Hour), "")
	s.want(forbidden, "", presigned("reader", "GET", -time.Hour), "")
	s.want("InvalidAccessKeyId", "", presigned("revoked", "GET", time.Hour), "")
	s.want(mismatch, "", strings.Replace(get, "open", "shut", 1), "")
	s.want(mismatch, "", strings.Replace(put, "PUT", "DELETE", 1), "")
	s.want(mismatch, "", get+"&attributes", "")
	s.want(mismatch, "", get+"&versionId=1", "")
	s.want(mismatch, "", put, "", "X-Amz-Copy-Source: pail/shut/a")
	require.Len(t, s.refused, 8, "each refusal is audited")
	s.want("", "acme", "PUT /pail?cors", someCORS)
	preflight := strings.Replace(presigned("acme", "PUT", time.Hour), "PUT", "OPTIONS", 1)
	s.want("", "", preflight, "", "Origin: https://app", "Access-Control-Request-Method: PUT")
	for code, age := range map[string]time.Duration{"": 0, "RequestTimeTooSkewed": time.Hour} {
		date := time.Now().Add(-age).UTC().Format(http.TimeFormat)
		s.want(code, "", "GET /pail/open/a", "", "Date: "+date, "Authorization: AWS reader:"+sign("GET", date))
	}
}

func TestForm_UsesOnlyItsOwnFields(t *testing.T) {
	s := newSite(t)
	body, header := signedForm(map[string]string{"key": "a", "x-amz-meta-team": "blue", "Cache-Control": "no-cache"})
	s.want("", "", "POST /pail?x-amz-meta-query=1", body, header, "X-Amz-Storage-Class: REDUCED_REDUNDANCY",
		"X-Amz-Acl: public-read", "X-Amz-Meta-Header: 1", "Content-Encoding: gzip", `If-Match: "none"`)
	row := s.store.rows["default/pail/a"]
	meta := model.DecodeMeta(row.Meta)
	require.Equal(t, map[string]string{"team": "blue"}, meta.User)
	require.Equal(t, [...]string{model.CacheControl: "no-cache", model.Expires: ""}, meta.Headers)
	require.Zero(t, row.TierAsked)
	require.False(t, row.Public)
	for _, name := range []string{"x-amz-meta-:expires", "x-amz-meta-/acl", "x-amz-meta-a b"} {
		body, header = signedForm(map[string]string{"key": "b", name: "1"})
		s.want("InvalidArgument", "", "POST /pail", body, header)
	}
}

func TestCaller_FailsItsCheckOnceItsKeyChanges(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "GET /pail/open/a", "")
	check := s.front.caller.Check
	require.NoError(t, check(time.Now()))
	s.keys["writer"] = model.Principal{Role: model.RoleReadOnly}
	require.Error(t, check(time.Now()))
	delete(s.keys, "writer")
	require.Error(t, check(time.Now()))
}

// rotatedKeys has the same keys with another secret.
type rotatedKeys struct{ Keys }

func (k rotatedKeys) Key(access string, now time.Time) (string, *model.Principal, error) {
	_, who, err := k.Keys.Key(access, now)
	return "rotated", who, err
}

func TestCaller_FailsItsCheckOnceItsSecretIsRotated(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "GET /pail/open/a", "")
	s.server.Keys = rotatedKeys{s.keys}
	require.Error(t, s.front.caller.Check(time.Now()))
}
