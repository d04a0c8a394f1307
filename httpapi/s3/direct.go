package s3

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/valyala/fasthttp"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3response"
)

// For a small object the library's router and signature check cost more than the read or write itself. So a plain,
// correctly signed GET or small PUT calls the backend directly, which authorizes it like any other. Everything else,
// and every request in doubt, goes to the library.

// maxDirectBytes bounds the body of a direct PUT.
const maxDirectBytes = 1 << 20

// directHeaders lists the headers that a direct request may have beside x-amz-meta-*, and whether they must be signed.
var directHeaders = map[string]bool{
	"Accept": false, "Accept-Encoding": false, "Amz-Sdk-Invocation-Id": false, "Amz-Sdk-Request": false,
	"Authorization": false, "Connection": false, "Content-Length": false, "Expect": false, "Transfer-Encoding": false,
	"User-Agent": false, "X-Forwarded-For": false, "X-Forwarded-Port": false, "X-Forwarded-Proto": false,
	"Content-Encoding": false, "Content-Md5": false, "Content-Type": false, "Range": false,

	"Host": true, "X-Amz-Acl": true,
	"X-Amz-Checksum-Crc32": true, "X-Amz-Checksum-Crc64nvme": true, "X-Amz-Checksum-Mode": true,
	"X-Amz-Content-Sha256": true, "X-Amz-Date": true, "X-Amz-Decoded-Content-Length": true,
	"X-Amz-Sdk-Checksum-Algorithm": true, "X-Amz-Storage-Class": true, "X-Amz-Trailer": true, "X-Amz-User-Agent": true,
}

// serveDirectly answers a request without the library if it can. If it returns false, it has not read the body.
func (f *files) serveDirectly(r *request) (served bool, err error) {
	switch string(r.http.URI().QueryString()) {
	case "", "x-id=GetObject", "x-id=PutObject":
	default:
		return false, nil
	}
	if r.method != "GET" && r.method != "PUT" || !isPlainBucket(r.bucket) || !utils.IsObjectNameValid(r.key) {
		return false, nil
	}
	a, parsed := parseAuthorization(r.header("Authorization"))
	plain, hasMeta := plainHeaders(&r.http.Request.Header, &a)
	if !parsed || !plain || !f.verified(r, &a) {
		return false, nil
	}
	defer func() {
		if cause := recover(); cause != nil { // as in the library, a panic ends only its request
			served, err = true, f.failure(fmt.Errorf("panic: %v\n%s", cause, debug.Stack()))
		}
	}()
	r.http.SetUserValue(string(utils.ContextKeyAccount), auth.Account{Access: a.access})
	if _, err := f.bucket(r.http, r.bucket); err != nil {
		return true, f.refuseDirectly(r, err)
	}
	if r.method == "GET" {
		return f.getDirectly(r)
	}
	return f.putDirectly(r, hasMeta)
}

// refuseDirectly answers with an error. It returns the error instead if a body may be left unread.
func (f *files) refuseDirectly(r *request, err error) error {
	err = f.failure(err)
	f.audit(r.http, "/"+r.bucket+"/"+r.key, err)
	if r.hasBody() {
		return err
	}
	Refuse(&r.http.Response, err)
	return nil
}

func (r *request) hasBody() bool {
	size := r.http.Request.Header.ContentLength()
	return size > 0 || size == -1 // chunked
}

// isPlainBucket reports whether a name is that of a bucket and has no dot.
func isPlainBucket(name string) bool {
	other := func(c rune) bool { return (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' }
	return len(name) >= 3 && len(name) <= 63 && strings.Trim(name, "-") == name && !strings.ContainsFunc(name, other)
}

// plainHeaders reports whether each header is allowed for a direct request, occurs once, and is signed if it must be.
func plainHeaders(head *fasthttp.RequestHeader, a *authorization) (plain, hasMeta bool) {
	seen := make([][]byte, 0, 32)
	for name, value := range head.All() {
		signed, known := directHeaders[string(name)]
		if !known && bytes.HasPrefix(name, []byte("X-Amz-Meta-")) {
			signed, known, hasMeta = true, true, true
		}
		twice := slices.ContainsFunc(seen, func(other []byte) bool { return bytes.Equal(name, other) })
		if !known || twice || len(value) == 0 || len(seen) == cap(seen) || signed && !a.signs(name) {
			return false, false
		}
		seen = append(seen, name)
	}
	return len(head.Host()) > 0, hasMeta
}

// emptyPayload is the SHA-256 of no bytes.
const emptyPayload = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

func (f *files) getDirectly(r *request) (served bool, err error) {
	payload, mode := r.header("X-Amz-Content-Sha256"), types.ChecksumMode(r.header("X-Amz-Checksum-Mode"))
	if r.hasBody() || payload != emptyPayload && payload != unsignedPayload ||
		mode != "" && mode != types.ChecksumModeEnabled {
		return false, nil
	}
	in := &s3.GetObjectInput{Bucket: &r.bucket, Key: &r.key, Range: textOrNil(r.header("Range")), ChecksumMode: mode}
	out, err := f.GetObject(r.http, in)
	if err != nil {
		return true, f.refuseDirectly(r, err)
	}
	head := &r.http.Response.Header
	set := func(name string, value *string) {
		if value != nil {
			head.Set(name, *value)
		}
	}
	head.SetContentType(*out.ContentType)
	head.SetLastModified(*out.LastModified)
	head.DisableNormalizing() // clients show the names of metadata as they arrive
	set("Accept-Ranges", out.AcceptRanges)
	set("Cache-Control", out.CacheControl)
	set("Content-Disposition", out.ContentDisposition)
	set("Content-Encoding", out.ContentEncoding)
	set("Content-Language", out.ContentLanguage)
	set("Content-Range", out.ContentRange)
	set("Expires", out.ExpiresString)
	set("x-amz-storage-class", (*string)(&out.StorageClass))
	set("x-amz-version-id", out.VersionId)
	set("x-amz-website-redirect-location", out.WebsiteRedirectLocation)
	if out.TagCount != nil {
		head.Set("x-amz-tagging-count", strconv.Itoa(int(*out.TagCount)))
	}
	for name, value := range out.Metadata {
		head.Set("x-amz-meta-"+name, value)
	}
	setCommonHeaders(head, *out.ETag, out.ChecksumType, out)
	if out.ContentRange != nil {
		head.SetStatusCode(http.StatusPartialContent)
	}
	r.http.SetBodyStream(out.Body, int(*out.ContentLength))
	return true, nil
}

func setCommonHeaders(head *fasthttp.ResponseHeader, etag string, scope types.ChecksumType, answer any) {
	head.Set("ETag", etag)
	head.Set("x-amz-request-id", strconv.FormatUint(rand.Uint64(), 16))
	if scope != "" {
		kind, sum := sentChecksum(answer)
		head.Set("x-amz-checksum-"+string(kind), sum)
		head.Set("x-amz-checksum-type", string(scope))
	}
}

func (f *files) putDirectly(r *request, hasMeta bool) (served bool, err error) {
	stream, ended := cmp.Or[io.Reader](r.http.RequestBodyStream(), http.NoBody), false
	raw := readFunc(func(p []byte) (int, error) {
		if ended {
			return 0, io.EOF
		}
		n, err := stream.Read(p)
		ended = err == io.EOF
		return n, err
	})
	in := &s3response.PutObjectInput{
		Bucket: &r.bucket, Key: &r.key, Body: raw, ContentEncoding: textOrNil(r.header("Content-Encoding")),
		ContentType: new(cmp.Or(r.header("Content-Type"), "binary/octet-stream")),
	}
	if hasMeta {
		in.Metadata, err = utils.GetUserMetaData(&r.http.Request.Header)
	}
	if plain := err == nil && r.decodeBody(in) && r.takeChecksums(in); !plain {
		return false, nil
	}
	out, err := f.PutObject(r.http, *in)
	if err != nil {
		return true, f.refuseDirectly(r, err)
	}
	if !ended { // bytes after a trailer must not be taken for the next request
		if _, _ = raw(make([]byte, 1)); !ended {
			r.http.SetConnectionClose()
		}
	}
	head := &r.http.Response.Header
	head.DisableNormalizing()
	head.Set("x-amz-object-size", strconv.FormatInt(*out.Size, 10))
	if out.VersionID != "" {
		head.Set("x-amz-version-id", out.VersionID)
	}
	setCommonHeaders(head, out.ETag, out.ChecksumType, &out)
	return true, nil
}

// decodeBody sets the length of the content, and makes in.Body decode and verify it. It reports whether it can.
func (r *request) decodeBody(in *s3response.PutObjectInput) bool {
	payload, trailer := r.header("X-Amz-Content-Sha256"), r.header("X-Amz-Trailer")
	chunked, decoded := payload == "STREAMING-UNSIGNED-PAYLOAD-TRAILER", r.header("X-Amz-Decoded-Content-Length")
	size, err := strconv.ParseInt(cmp.Or(decoded, r.header("Content-Length")), 10, 64)
	switch in.ContentLength = &size; {
	case err != nil || size < 0 || size > maxDirectBytes || chunked != (decoded != "") || chunked != (trailer != ""):
		return false
	case trailer == "x-amz-checksum-crc32":
		in.ChecksumAlgorithm = types.ChecksumAlgorithmCrc32
		in.Body, err = utils.NewUnsignedChunkReader(in.Body, "x-amz-checksum-crc32", size)
	case trailer == "x-amz-checksum-crc64nvme":
		in.ChecksumAlgorithm = types.ChecksumAlgorithmCrc64nvme
		in.Body, err = utils.NewUnsignedChunkReader(in.Body, "x-amz-checksum-crc64nvme", size)
	case len(payload) == len(emptyPayload) && utils.IsValidSha256PayloadHeader(payload):
		in.Body, err = utils.NewHashReader(in.Body, payload, utils.HashTypeSha256Hex)
	case payload != unsignedPayload:
		return false
	}
	return err == nil
}

// takeChecksums passes on the checksums in the headers, and reports whether they are well-formed and consistent.
func (r *request) takeChecksums(in *s3response.PutObjectInput) bool {
	for _, kind := range []utils.HashType{utils.HashTypeCRC32, utils.HashTypeCRC64NVME} {
		if sum := r.header("X-Amz-Checksum-" + string(kind)); sum != "" {
			if in.ChecksumAlgorithm != "" || !utils.IsValidChecksum(sum, algorithmOf(kind)) {
				return false
			}
			in.ChecksumAlgorithm = algorithmOf(kind)
			setSum(in, kind, sum)
		}
	}
	if sum := r.header("Content-Md5"); sum != "" {
		checked, err := utils.NewHashReader(in.Body, sum, utils.HashTypeContentMD5)
		if in.Body = checked; err != nil || !utils.IsValidChecksum(sum, types.ChecksumAlgorithmMd5) {
			return false
		}
	}
	named := r.header("X-Amz-Sdk-Checksum-Algorithm")
	return named == "" || named == string(in.ChecksumAlgorithm)
}
