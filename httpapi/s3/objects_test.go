package s3

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestGet_ReleasesItsContent(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "PUT /pail/a", "content")
	assert.Len(t, s.want("", "reader", "GET /pail/a", "", "Range: bytes=2-"), 5)
	assert.Zero(t, s.store.open)
}

// minio-go compares the two dates after several writes in one second.
func TestGet_ByAVersionIDHasTheDateOfTheListing(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "PUT /pail/a", "")
	row := s.store.rows["default/pail/a"]
	row.ModifiedUnixMs = 60_500
	row.Date = &messages.NameDate{UnixSeconds: 61, Early: true}
	assert.Contains(t, s.want("", "admin", "GET /pail", ""), "T00:01:00")
	for query, date := range map[string]string{"": "00:01:01", "?versionId=1": "00:01:00"} {
		response := s.answers("", s.request("admin", "GET /pail/a"+query, ""))
		assert.Contains(t, string(response.Header.Peek("Last-Modified")), date, query)
	}
}

func TestGet_SandboxesEveryResponseAndIgnoresPoisonedMetadata(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "PUT /pail/a", "", "Cache-Control: no-cache")
	row := s.store.rows["default/pail/a"]
	row.Meta[":content-security-policy"] = "img-src *"
	for status, header := range map[int]string{200: "Accept: */*", 304: "If-None-Match: " + etagOf(row)} {
		response := s.answers("", s.request("reader", "GET /pail/a?response-content-type=text/html", "", header))
		assert.Equal(t, status, response.StatusCode())
		for _, want := range []string{"Content-Security-Policy: sandbox", "Cache-Control: no-cache", "ETag: "} {
			assert.Contains(t, response.Header.String(), want)
		}
		assert.NotContains(t, response.Header.String(), "img-src")
	}
}

func TestPut_WithoutAKeyUsesAnotherShareThanTheTenant(t *testing.T) {
	s, owner := newSite(t), ""
	body, header := signedForm(map[string]string{"key": "a"})
	for _, c := range []struct {
		req        *http.Request
		grant, own bool
	}{
		{s.request("writer", "PUT /pail/a", "x"), false, true},
		{s.request("", s.presigned("writer", "PUT /pail/a"), "x"), true, false},
		{s.request("", "POST /pail", body, header), true, false},
	} {
		s.store.beforePut = func(req *model.PutRequest) error {
			owner = req.MemoryOwner
			return nil
		}
		s.answers("", c.req)
		assert.Equal(t, c.grant, s.front.caller.Grant != "", "grant")
		assert.Equal(t, c.own, owner == model.DefaultTenant, "memory of %q", owner)
		assert.NotEmpty(t, owner)
	}
}

func TestPut_ChecksItsConditions(t *testing.T) {
	const failed, own = "PreconditionFailed", `"d41d8cd98f00b204e9800998ecf8427e"`
	for _, c := range []struct{ header, existing, missing string }{
		{"If-Match: *", "", "NoSuchKey"},
		{"If-Match: " + own, "", "NoSuchKey"},
		{`If-Match: "other"`, failed, "NoSuchKey"},
		{"If-None-Match: *", failed, ""},
		{`If-None-Match: "other", ` + own, failed, ""},
		{`If-None-Match: "other"`, "", ""},
	} {
		s := newSite(t)
		s.want(c.existing, "writer", "PUT /pail/open/a", "", c.header)
		s.want(c.missing, "writer", "PUT /pail/new", "", c.header)
		s.store.beforePut = func(*model.PutRequest) error { // another write comes in between
			s.store.rows["default/pail/shut/a"].Version++
			return nil
		}
		s.want(failed, "writer", "PUT /pail/shut/a", "", c.header)
	}
}

func TestParseRange(t *testing.T) {
	for header, want := range map[string]span{
		"bytes=0-0": {0, 1}, "bytes=3-": {3, 7}, "bytes=3-99": {3, 7}, "bytes=-4": {6, 4}, "bytes=-99": {0, 10},
		"bytes=5-4": {}, "bytes=0-1,3-4": {}, "bytes=-": {}, "items=0-1": {}, "bytes=+1-2": {},
	} {
		got, ok, err := parseRange(header, 10)
		require.NoError(t, err)
		assert.Equal(t, want, got, header)
		assert.Equal(t, want.length > 0, ok, header)
	}
	for _, header := range []string{"bytes=10-", "bytes=-0"} {
		_, _, err := parseRange(header, 10)
		assert.Error(t, err, header)
	}
}

func TestCopy_SharesItsSourceUnlessThatKeepsChanging(t *testing.T) {
	for etag, needsDigest := range map[*messages.Digests]bool{
		{Md5: []byte{1}}: false, {Md5: []byte{1}, Parts: 2}: true, nil: true,
	} {
		s, shared := newSite(t), 0
		s.store.rows["default/pail/open/a"].Digests = etag
		s.store.beforePut = func(req *model.PutRequest) error {
			assert.Equal(t, needsDigest, req.Digest != nil, "ETag %q", etag)
			if req.CopyOf == nil && req.Source == "" {
				return nil
			}
			shared++
			return model.Errorf(model.CodeConflict, "put", "replaced").With(model.DetailReason, "source_changed")
		}
		s.want("", "writer", "PUT /pail/copy", "", "X-Amz-Copy-Source: pail/open/a")
		assert.Equal(t, 2, shared)
		assert.Zero(t, s.store.open)
	}
}

func TestCopy_OntoItselfDoesNotUndoAWriteInBetween(t *testing.T) {
	s := newSite(t)
	read := s.store.rows["default/pail/open/a"].Version
	s.store.beforePut = func(req *model.PutRequest) error {
		assert.Equal(t, []any{req.Path, read}, []any{req.Source, req.SourceVersion})
		return nil
	}
	s.want("", "writer", "PUT /pail/open/a", "", "X-Amz-Copy-Source: pail/open/a", fieldStorageClass+": STANDARD_IA")
	assert.NotEqual(t, read, s.store.rows["default/pail/open/a"].Version)
}

func TestParseSourceRange(t *testing.T) {
	for header, want := range map[string]span{
		"": {0, 10}, "bytes=0-9": {0, 10}, "bytes=3-": {3, 7}, "bytes=0-10": {}, "bytes=10-": {}, "bytes=5-4": {},
		"bytes=-4": {},
	} {
		got, err := parseSourceRange(header, 10)
		assert.Equal(t, want, got, header)
		assert.Equal(t, want.length > 0, err == nil, header)
	}
}

func TestKeys_MayHaveEmptySegments(t *testing.T) {
	s := newSite(t)
	for _, key := range []string{"/a", "a//b", "/", "//", "a"} {
		s.want("", "writer", "PUT /pail/"+key, key)
	}
	for _, key := range []string{"/a", "a//b", "/", "//", "a"} {
		assert.Len(t, s.want("", "reader", "GET /pail/"+key, ""), len(key))
		assert.Contains(t, s.want("", "reader", "GET /pail?prefix="+key, ""), "<Key>"+key+"<")
	}
	assert.NotContains(t, s.want("", "reader", "GET /pail?prefix=.", ""), "<Key>")
	s.want("InvalidArgument", "writer", "PUT /pail/"+emptySegment+"/a", "")
}

func FuzzKeys(f *testing.F) {
	for _, key := range []string{"a", "/", "a///b/", ".~", "a/.~/b", "/.s3-directory", "../a"} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		if path, err := pathOf("pail", key); err == nil && key != "" {
			require.Equal(t, key, access.KeyOf("pail", path), "two keys share a path")
			require.True(t, strings.HasPrefix(path, prefixOf("pail", key[:len(key)/2])))
		}
	})
}

func TestUpload_IsReachedOnlyThroughItsBucketAndKey(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "PUT /other", "")
	_, id, _ := strings.Cut(s.want("", "writer", "POST /pail/a?uploads", ""), "<UploadId>")
	id = id[:2*uploadIDBytes]
	for _, op := range operations() {
		if !strings.HasSuffix(op.route, "?uploadId") {
			continue
		}
		for _, path := range []string{"/other/a", "/pail/b"} {
			req := s.requestFor(&op, "", "")
			req.URL.Path, req.URL.RawQuery = path, strings.Replace(req.URL.RawQuery, "uploadId=1", "uploadId="+id, 1)
			s.answers("NoSuchUpload", s.signNow(req, "writer"))
		}
	}
	s.want("", "writer", "PUT /pail/a?partNumber=1&uploadId="+id, "")
}
