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
	"github.com/valyala/fasthttp"
)

// viaLibrary is a header that no direct request has.
const viaLibrary = "X-Unknown: 1"

func headersOf(t *testing.T, response *fasthttp.Response, direct bool) http.Header {
	headers := http.Header{"Status": {fmt.Sprint(response.StatusCode())}}
	for name, value := range response.Header.All() {
		headers.Add(string(name), string(value))
	}
	require.Equal(t, direct, headers.Get("X-Amz-Id-2") == "", "only the library sends this header")
	headers.Del("X-Amz-Id-2")
	headers.Del("X-Amz-Request-Id")
	return headers
}

func TestDirect_AnswersAsTheLibraryDoes(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "PUT /pail/a", "", "Cache-Control: no-cache", "Content-Disposition: inline", "Expires: 0",
		"Content-Encoding: gzip", "Content-Language: en", "X-Amz-Tagging: a=b", "X-Amz-Website-Redirect-Location: /b")
	row := s.store.rows["default/pail/a"]
	row.SizeBytes, row.Versioned, row.Meta["team"] = 10, true, "blue"
	for _, c := range []struct{ code, key, line, header string }{
		{"", "reader", "GET /pail/a", "X-Amz-Checksum-Mode: ENABLED"},
		{"", "reader", "GET pail.s3.example/a?x-id=GetObject", "Range: bytes=2-3"},
		{"", "writer", "PUT /pail/a%20b", "X-Amz-Checksum-Crc32: AAAAAA=="},
		{"InvalidRange", "reader", "GET /pail/a", "Range: bytes=20-"},
		{"NoSuchKey", "reader", "GET /pail/none", "Accept: */*"},
		{"NoSuchBucket", "writer", "PUT /none/a", "Accept: */*"},
		{"BadDigest", "writer", "PUT /pail/b", "X-Amz-Checksum-Crc32: BAAAAA=="},
		{"BadDigest", "writer", "PUT /pail/b", "X-Amz-Checksum-Crc64nvme: BAAAAAAAAAA="},
		{forbidden, "reader", "PUT /pail/b", "Accept: */*"},
	} {
		want := headersOf(t, s.answers(c.code, s.request(c.key, c.line, "", c.header, viaLibrary)), false)
		got := headersOf(t, s.answers(c.code, s.request(c.key, c.line, "", c.header)), true)
		if c.code != "" {
			for _, name := range []string{"Content-Length", "X-Amz-Bucket-Region"} {
				got.Del(name)
				want.Del(name)
			}
		}
		require.Equal(t, want, got, c.line)
	}
}

func TestDirect_AChangedRequestIsRefused(t *testing.T) {
	s := newSite(t)
	const mismatch, class = "SignatureDoesNotMatch", "X-Amz-Storage-Class"
	for _, c := range []struct {
		code   string
		change func(r *http.Request)
	}{
		{"", func(*http.Request) {}},
		{mismatch, func(r *http.Request) { r.Method = "GET" }},
		{mismatch, func(r *http.Request) { r.URL.Path += "x" }},
		{mismatch, func(r *http.Request) { r.Host = "pail.s3.example" }},
		{mismatch, func(r *http.Request) { r.Header.Set(class, "STANDARD_IA") }},
		{forbidden, func(r *http.Request) { r.Header.Set("X-Amz-Meta-Added", "later") }},
		{"RequestTimeTooSkewed", func(r *http.Request) { s.sign(r, "writer", Region, time.Now().Add(-time.Hour)) }},
		{"AuthorizationHeaderMalformed", func(r *http.Request) { s.sign(r, "writer", "eu-west-1", time.Now()) }},
		{"InvalidAccessKeyId", func(r *http.Request) { s.sign(r, "revoked", Region, time.Now()) }},
	} {
		r := s.request("writer", "PUT /pail/open/a", "", class+": STANDARD")
		c.change(r)
		s.answers(c.code, r)
	}
	var keys signingKeys
	a := &authorization{access: "writer", scope: "20260101" + scopeSuffix}
	require.NotEqual(t, keys.key(a, "old secret").derived, keys.key(a, "new secret").derived)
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
