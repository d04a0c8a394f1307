package s3

import (
	"io"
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
		"PUT /pail/a?uploads", "PUT /pail/a?X-Amz-Copy-Source=pail/open/a", "PUT /pail/a?x-amz-write-offset-bytes=1",
		"DELETE /pail/open/a?acl", "DELETE /pail/open/a?partNumber=1", "DELETE pail.s3.example/open/a?cors",
		"DELETE /empty?something", "DELETE /empty?versioning", "DELETE /empty?versionId=1", "PUT /new?abac",
		"POST /pail?metadataTable", "GET /pail?session", "GET /pail/open/a?torrent",
	} {
		s.want("NotImplemented", "writer", line, "")
	}
	s.want("NotImplemented", "writer", "PUT /pail/open/a", "more", "X-Amz-Write-Offset-Bytes: 0")
	s.want("InvalidArgument", "writer", "DELETE /empty//", "")
	s.want("InvalidArgument", "writer", "DELETE /pail?cors&policy", "")
	assert.Equal(t, writes, s.store.writes)
	for _, line := range []string{"PUT /pail/a?x-id=PutObject", "GET /pail/a?v=2", "GET /pail?prefix=&delimiter="} {
		s.want("", "writer", line, "")
	}
}

func TestAClientOfAnotherRegionIsToldOurs(t *testing.T) {
	s := newSite(t)
	response := s.answers("AuthorizationHeaderMalformed",
		s.sign(s.request("", "GET /pail", ""), "writer", "auto", time.Now()))
	assert.Contains(t, string(response.Body()), "<Region>us-east-1</Region>")
	assert.Equal(t, Region, string(response.Header.Peek("x-amz-bucket-region")))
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

func TestFormsUnderWayShareALimit(t *testing.T) {
	s := newSite(t)
	body, header := formOf(map[string]string{"key": "a"})
	var post func(room int)
	post = func(room int) {
		req := s.request("", "POST /pail", body, header)
		req.ContentLength = maxRequestBytes
		if room == 0 {
			s.answers("SlowDown", req)
			return
		}
		req.Body = &pausedBody{req.Body, func() { post(room - 1) }}
		s.answers(forbidden, req)
	}
	for range 2 { // the room is given back
		post(maxFormsBytes / maxRequestBytes)
	}
}
