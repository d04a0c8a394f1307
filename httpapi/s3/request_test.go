package s3

import (
	"crypto/rand"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestAnUnknownOperationIsNotTakenForAPlainOne(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "PUT /empty", "")
	writes := s.store.writes
	for _, line := range []string{
		"PUT /pail/a?foo", "PUT /pail/a?foo=1", "PUT /pail/a?renameObject", "PUT /pail/a?policy",
		"PUT /pail/a?versionId=1",
		"PUT /pail/a?uploads", "PUT /pail/a?x-amz-write-offset-bytes=1",
		"DELETE /pail/open/a?acl", "DELETE /pail/open/a?partNumber=1", "DELETE pail.s3.example/open/a?cors",
		"DELETE /empty?something", "DELETE /empty?versioning", "DELETE /empty?versionId=1", "PUT /pail?abac",
		"POST /pail?metadataTable", "GET /pail?session", "GET /pail/open/a?torrent",
	} {
		s.want("NotImplemented", "writer", line, "")
	}
	s.want("NotImplemented", "writer", "PUT /pail/open/a", "more", "X-Amz-Write-Offset-Bytes: 0")
	s.want("InvalidArgument", "writer", "DELETE /pail?cors&policy", "")
	assert.Equal(t, writes, s.store.writes)
	for _, line := range []string{"PUT /pail/a?x-id=PutObject", "GET /pail/a?v=2", "GET /pail?prefix=&delimiter="} {
		s.want("", "writer", line, "")
	}
}

// pausedBody calls pause before its first byte.
type pausedBody struct {
	io.ReadCloser
	pause func()
}

func (b *pausedBody) Read(p []byte) (int, error) {
	b.pause()
	b.pause = func() {}
	return b.ReadCloser.Read(p)
}

func TestClockSkewIsCheckedBeforeTheBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		for _, line := range []string{"PUT /pail/slow", "PUT /pail?tagging"} {
			req := s.request("writer", line, someTags)
			req.Body = &pausedBody{req.Body, func() { <-time.After(time.Hour) }}
			s.answers("", req)
			s.answers("RequestTimeTooSkewed", req)
		}
		assert.Len(t, s.refused, 2)
	})
}

func TestOnlyTheContentOfAnObjectMayBeLarge(t *testing.T) {
	s := newSite(t)
	for _, op := range operations() {
		if op.body <= 0 {
			continue
		}
		req := s.requestFor(&op, "", "")
		req.ContentLength = int64(op.body) + 1
		s.answers("EntityTooLarge", s.sign(req, "admin", Region, time.Now()))
		assert.Zero(t, s.front.reserved, op.name)

		req = s.requestFor(&op, "", "")
		req.ContentLength, req.Body = -1, io.NopCloser(rand.Reader)
		s.answers("EntityTooLarge", s.sign(req, "admin", Region, time.Now()))
		assert.EqualValues(t, op.body, s.front.reserved, op.name)
	}
}

func TestABodyThatDoesNotMatchItsChecksumIsNotStored(t *testing.T) {
	s := newSite(t)
	for _, body := range []string{"", "content"} {
		for _, header := range []string{"Content-MD5: 2B2M2Y8AsgTpgAmY7PhCfg==", "X-Amz-Checksum-Crc32: BAAAAA=="} {
			for _, line := range []string{"PUT /pail/a", "PUT /pail?tagging"} {
				s.answers("BadDigest", s.sign(s.request("", line, body, header), "writer", Region, time.Now()))
			}
		}
	}
	assert.NotContains(t, s.store.rows, "default/pail/a")
}

func TestAChecksumInATrailerIsVerified(t *testing.T) {
	s := newSite(t)
	s.setPolicy(says(allow, "*", "PutObject", "/*"))
	for sum, code := range map[string]string{"/sUwqQ==": "", "AAAAAA==": "BadDigest"} {
		s.want(code, "", "PUT /pail/a", "7\r\ncontent\r\n0\r\nx-amz-checksum-crc32:"+sum+"\r\n\r\n",
			fieldBodyHash+": STREAMING-UNSIGNED-PAYLOAD-TRAILER", "X-Amz-Trailer: x-amz-checksum-crc32",
			"X-Amz-Decoded-Content-Length: 7")
	}
}

func FuzzRequest(f *testing.F) {
	f.Add("PUT", "/pail/a?tagging", "X-Amz-Copy-Source", "pail/open/a", someTags)
	f.Add("POST", "/pail?delete", "Origin", "https://app", deleteBoth)
	f.Add("GET", "/pail/open/a?partNumber=1", "Range", "bytes=0-", "")
	f.Add("GET", "/pail/llm@v1/a", "Range", "bytes=0-", "")
	f.Add("GET", "/pail?versions&key-marker=%2F", "If-Match", "*", "")
	f.Add("PUT", "/pail?lifecycle", "X-Amz-Acl", "private", configOf(enabled+oneDay))
	f.Fuzz(func(t *testing.T, method, target, name, value, body string) {
		req, err := http.NewRequest(method, "http://node/"+strings.TrimPrefix(target, "/"), strings.NewReader(body))
		if err != nil {
			return
		}
		s := newSite(t)
		req.Header.Set(name, value)
		_, code := s.send(s.sign(req, "writer", Region, time.Now()))
		assert.NotEqual(t, "InternalError", code)
	})
}
