package s3

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/valyala/fasthttp"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// directoryFile is the name of the empty file that stands for a key that ends with "/".
const directoryFile = ".s3-directory"

// pathOf returns the path of an object.
func pathOf(bucket, key string) (string, error) {
	path := "/" + bucket + "/" + key
	switch {
	case len(key) > model.MaxS3KeyBytes:
		return "", s3err.GetKeyTooLongErr(int64(len(key)), model.MaxS3KeyBytes)
	case strings.HasSuffix(path, "/"+directoryFile):
		return "", model.Errorf(model.CodeInvalidArgument, "check key",
			"the name %q is reserved: it stores the key that ends with the %q before it", directoryFile, "/")
	case strings.HasSuffix(path, "/"):
		path += directoryFile
	}
	return path, model.CheckStoredPath(path)
}

// pathToRead is pathOf for an object that must exist. A key that S3 allows and no path can have is not found.
func pathToRead(bucket, key string) (string, error) {
	path, err := pathOf(bucket, key)
	if model.CodeOf(err) == model.CodeInvalidArgument {
		return "", s3err.GetAPIError(s3err.ErrNoSuchKey)
	}
	return path, err
}

// keyOf returns the key of a file of a bucket.
func keyOf(bucket, path string) string {
	key := path[len(bucket)+2:]
	if dir, marked := strings.CutSuffix(key, directoryFile); marked && (dir == "" || strings.HasSuffix(dir, "/")) {
		return dir
	}
	return key
}

// stat returns the newest row of an object. Without a master it does not answer with an older one.
func (c *caller) stat(ctx context.Context, path string) (*messages.FileRow, error) {
	return c.statVersion(ctx, path, "")
}

// object authorizes a request for an existing object, and returns its path and row.
func (f *files) object(
	ctx context.Context, bucket, key, version string, needs model.Role,
) (*caller, string, *messages.FileRow, error) {
	c, err := f.caller(ctx, needs)
	if err != nil {
		return nil, "", nil, err
	}
	path, err := pathToRead(bucket, key)
	if err != nil {
		return nil, "", nil, err
	}
	row, err := c.statVersion(ctx, path, version)
	return c, path, row, versionError(ctx, err, key, version)
}

// PutObject stores an object.
func (f *files) PutObject(
	ctx context.Context, in s3response.PutObjectInput,
) (out s3response.PutObjectOutput, err error) {
	row, err := f.putObject(ctx, &in)
	if err != nil {
		return out, f.failure(err)
	}
	out.ETag, out.Size, out.VersionID = etagOf(row), new(int64(row.SizeBytes)), versionHeader(row)
	setChecksum(&out, row)
	return out, nil
}

func (f *files) putObject(ctx context.Context, in *s3response.PutObjectInput) (*messages.FileRow, error) {
	c, err := f.caller(ctx, model.RoleReadWrite)
	if err != nil {
		return nil, err
	}
	path, err := pathOf(*in.Bucket, *in.Key)
	if err != nil {
		return nil, err
	}
	if err := refuseUnsupported(ctx, in.ObjectLockMode != "" || in.ObjectLockLegalHoldStatus != ""); err != nil {
		return nil, err
	}
	tier, err := requestedTier(storageClass(ctx))
	if err != nil {
		return nil, err
	}
	if err := checkTags(in.Tagging); err != nil {
		return nil, err
	}
	size := *in.ContentLength
	if r := requestOf(ctx); r.isForm() {
		if in.Body, err = r.formFile(in.Body); err != nil {
			return nil, err
		}
		size = -1 // the declared size includes all that follows the file
	}
	sumKind, sum := sentChecksum(in)
	body, err := newContent(in.Body, cmp.Or(sumKind, kindOf(in.ChecksumAlgorithm), defaultKind), sum)
	if err != nil {
		return nil, err
	}
	in.Metadata = with(requestOf(ctx).meta, in.Metadata)
	a := attributes{
		in.Metadata, in.ContentEncoding, in.ContentDisposition, in.ContentLanguage, in.CacheControl, in.Expires,
		in.WebsiteRedirectLocation, in.Tagging,
	}
	kind := *in.ContentType
	if strings.HasSuffix(*in.Key, "/") && *in.ContentLength == 0 {
		kind = backend.DirContentType
	}
	req := &model.PutRequest{Tenant: c.tenant, Path: path, Tier: tier, ContentType: kind, Meta: a.meta(), Size: size}
	if err := c.conditions(ctx, path, in.IfMatch, in.IfNoneMatch, req); err != nil {
		return nil, err
	}
	return c.put(ctx, body.into(req))
}

// refuseUnsupported refuses requests for object locks and encryption, which would otherwise be silently ignored.
func refuseUnsupported(ctx context.Context, lock bool) error {
	if lock {
		return s3err.GetAPIError(s3err.ErrMissingObjectLockConfigurationNoSpaces)
	}
	if request, ok := ctx.(*fasthttp.RequestCtx); ok {
		for _, name := range []string{
			"X-Amz-Server-Side-Encryption", "X-Amz-Server-Side-Encryption-Customer-Algorithm",
		} {
			if len(request.Request.Header.Peek(name)) > 0 {
				return notImplemented("objects are not encrypted here; leave " + name +
					" out, and keep the disks encrypted")
			}
		}
	}
	return nil
}

func notImplemented(why string) error {
	return s3err.APIError{Code: "NotImplemented", Description: why, HTTPStatusCode: http.StatusNotImplemented}
}

// put stores a file and returns its row.
func (c *caller) put(ctx context.Context, req *model.PutRequest) (*messages.FileRow, error) {
	req.ContentType, req.Meta = strings.Clone(req.ContentType), owned(req.Meta)
	reply, err := c.Store.Put(ctx, req)
	if err != nil {
		return nil, err
	}
	return reply.Row, reply.Result.Err("put")
}

// conditions adds If-Match and If-None-Match to a write, for the catalog to check. An ETag is resolved to the current
// version.
func (c *caller) conditions(ctx context.Context, path string, match, noneMatch *string, req *model.PutRequest) error {
	if noneMatch != nil {
		if *noneMatch != "*" {
			return s3err.GetNotImplementedErr("If-None-Match", s3err.NmpAdditionalMessageIfNoneMatch)
		}
		if match != nil {
			return s3err.GetNotImplementedErr("If-Match,If-None-Match", s3err.NmpAdditionalMessageMultipleCondHeaders)
		}
		req.MustNotExist = true
	}
	if match == nil {
		return nil
	}
	row, err := c.stat(ctx, path)
	if err != nil {
		return err
	}
	if *match != "*" && !backend.AreEtagsSame(*match, etagOf(row)) {
		return s3err.GetPreconditionFailedErr(s3err.ConditionIfMatch)
	}
	req.IfMatch, req.Versions = true, []uint64{row.Version}
	return nil
}

// reading is a GET or HEAD of an object.
type reading struct {
	*caller
	path         string
	row          *messages.FileRow
	from, length int64
	sum          string // of these bytes; empty: not known, or not asked for
	head         *s3.HeadObjectOutput
}

// read validates a GET or HEAD, and describes the object.
func (f *files) read(ctx context.Context, in *s3.HeadObjectInput) (*reading, error) {
	version := backend.GetStringFromPtr(in.VersionId)
	c, path, row, err := f.object(ctx, *in.Bucket, *in.Key, version, model.RoleReadOnly)
	if err == nil {
		err = backend.EvaluatePreconditions(etagOf(row), *modified(row), backend.PreConditions{
			IfMatch: in.IfMatch, IfNoneMatch: in.IfNoneMatch, IfModSince: in.IfModifiedSince,
			IfUnmodeSince: in.IfUnmodifiedSince,
		})
	}
	if err != nil {
		return nil, err
	}
	kind, sum := storedChecksum(row)
	r := &reading{caller: c, path: path, row: row, sum: sum}
	partial, parts := false, int32(0)
	if in.PartNumber != nil {
		err = r.selectPart(ctx, *in.PartNumber)
		partial, parts = r.length > 0, int32(partCount(row))
	} else {
		r.from, r.length, partial, err = backend.ParseObjectRange(int64(row.SizeBytes),
			backend.GetStringFromPtr(in.Range))
	}
	if err != nil {
		return nil, err
	}
	r.head = &s3.HeadObjectOutput{
		AcceptRanges: new("bytes"), ContentLength: &r.length, ContentType: contentType(row), ETag: new(etagOf(row)),
		LastModified: modified(row), Metadata: shown(row),
		ContentEncoding: kept(row, "content-encoding"), ContentDisposition: kept(row, "content-disposition"),
		ContentLanguage: kept(row, "content-language"),
		CacheControl:    kept(row, "cache-control"), ExpiresString: kept(row, "expires"), StorageClass: classOf(row),
		WebsiteRedirectLocation: textOrNil(row.Meta[metaRedirect]),
		VersionId:               textOrNil(cmp.Or(versionHeader(row), version)),
	}
	if parts > 0 {
		r.head.PartsCount = &parts
	}
	if partial {
		r.head.ContentRange = new(fmt.Sprintf("bytes %d-%d/%d", r.from, r.from+r.length-1, row.SizeBytes))
	}
	if in.ChecksumMode != types.ChecksumModeEnabled || partial && in.PartNumber == nil {
		r.sum = ""
	}
	if setSum(r.head, kind, r.sum); r.sum != "" {
		r.head.ChecksumType = typeOf(sum) // of the object, also for a part
	}
	return r, nil
}

// HeadObject describes an object.
func (f *files) HeadObject(ctx context.Context, in *s3.HeadObjectInput) (*s3.HeadObjectOutput, error) {
	r, err := f.read(ctx, in)
	if err != nil {
		return nil, f.failure(err)
	}
	r.head.TagCount = tagCount(r.row)
	return r.head, nil
}

func tagCount(row *messages.FileRow) *int32 {
	if tags := row.Meta[metaTags]; tags != "" {
		return new(int32(strings.Count(tags, "&") + 1))
	}
	return nil
}

// GetObject reads an object.
func (f *files) GetObject(ctx context.Context, in *s3.GetObjectInput) (*s3.GetObjectOutput, error) {
	r, err := f.read(ctx, &s3.HeadObjectInput{
		Bucket: in.Bucket, Key: in.Key, Range: in.Range, PartNumber: in.PartNumber, ChecksumMode: in.ChecksumMode,
		VersionId: in.VersionId,
		IfMatch:   in.IfMatch, IfNoneMatch: in.IfNoneMatch, IfModifiedSince: in.IfModifiedSince,
		IfUnmodifiedSince: in.IfUnmodifiedSince,
	})
	if err != nil {
		return nil, f.failure(err)
	}
	h, tags := r.head, tagCount(r.row)
	out := &s3.GetObjectOutput{
		AcceptRanges: h.AcceptRanges, ContentLength: h.ContentLength, ContentRange: h.ContentRange,
		ContentType: h.ContentType, ETag: h.ETag,
		LastModified: h.LastModified, Metadata: h.Metadata, ContentEncoding: h.ContentEncoding,
		ContentDisposition: h.ContentDisposition,
		ContentLanguage:    h.ContentLanguage, CacheControl: h.CacheControl, ExpiresString: h.ExpiresString,
		StorageClass: h.StorageClass,
		TagCount:     tags, PartsCount: h.PartsCount, WebsiteRedirectLocation: h.WebsiteRedirectLocation,
		VersionId: h.VersionId,
	}
	kind, _ := storedChecksum(r.row)
	setSum(out, kind, r.sum)
	out.ChecksumType = h.ChecksumType
	// The request ends before its answer is written, so the content has a context of its own; each of its reads has a
	// time limit.
	content, err := f.Store.Content(context.WithoutCancel(ctx), r.tenant, r.path, r.row, uint64(r.from),
		uint64(r.length))
	if err != nil {
		return nil, f.failure(err)
	}
	if out.Body, err = readAhead(content, r.length); err != nil {
		return nil, f.failure(err)
	}
	return out, nil
}
