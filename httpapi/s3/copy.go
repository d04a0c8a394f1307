package s3

import (
	"cmp"
	"context"
	"net/url"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// CopyObject stores the content of one object as another. A copy onto itself with REPLACE changes only the attributes.
func (f *files) CopyObject(
	ctx context.Context, in s3response.CopyObjectInput,
) (out s3response.CopyObjectOutput, err error) {
	row, err := f.copyObject(ctx, &in, &out)
	if err != nil {
		return out, f.failure(err)
	}
	out.CopyObjectResult = &s3response.CopyObjectResult{ETag: new(etagOf(row)), LastModified: modified(row)}
	out.VersionId = textOrNil(versionHeader(row))
	setChecksum(out.CopyObjectResult, row)
	return out, nil
}

func (f *files) copyObject(
	ctx context.Context, in *s3response.CopyObjectInput, out *s3response.CopyObjectOutput,
) (*messages.FileRow, error) {
	c, err := f.caller(ctx, model.RoleReadWrite)
	if err != nil {
		return nil, err
	}
	if err := refuseUnsupported(ctx, in.ObjectLockMode != "" || in.ObjectLockLegalHoldStatus != ""); err != nil {
		return nil, err
	}
	source, row, err := c.source(ctx, *in.CopySource, in.ExpectedSourceBucketOwner, backend.PreConditions{
		IfMatch: in.CopySourceIfMatch, IfNoneMatch: in.CopySourceIfNoneMatch, IfModSince: in.CopySourceIfModifiedSince,
		IfUnmodeSince: in.CopySourceIfUnmodifiedSince,
	})
	if err != nil {
		return nil, err
	}
	out.CopySourceVersionId = textOrNil(versionHeader(row))
	byVersion := strings.Contains(*in.CopySource, "?versionId=")
	path, err := pathOf(*in.Bucket, *in.Key)
	if err != nil {
		return nil, err
	}
	tier, err := requestedTier(string(in.StorageClass))
	if err != nil {
		return nil, err
	}
	kind, meta, err := copyAttributes(ctx, in, row)
	if err != nil {
		return nil, err
	}
	replaces := in.MetadataDirective == types.MetadataDirectiveReplace
	r, req := requestOf(ctx), &model.PutRequest{Tenant: c.tenant, Path: path, Tier: tier}
	match, noneMatch := textOrNil(r.header("If-Match")), textOrNil(r.header("If-None-Match"))
	if err := c.conditions(ctx, path, match, noneMatch, req); err != nil {
		return nil, err
	}
	hasKind, _ := storedChecksum(row)
	sumKind := cmp.Or(kindOf(in.ChecksumAlgorithm), hasKind)
	if source == path && uint32(tier) == row.TierAsked && sumKind == hasKind {
		switch same := !replaces && in.TaggingDirective != types.TaggingDirectiveReplace; {
		case same && !byVersion && !row.Old():
			return nil, s3err.GetAPIError(s3err.ErrInvalidCopyDest)
		case req.MustNotExist || req.IfMatch: // only an ordinary copy checks conditions when it is applied
		case same && row.Old():
			// While versioning is suspended a restore is refused, and S3 wants an ordinary copy.
			if restored, err := c.restore(ctx, path, row); model.CodeOf(err) != model.CodeConflict {
				return restored, err
			}
		case !row.Old():
			return c.change(ctx, path, row, kind, meta)
		}
	}
	req.ContentType, req.Meta = kind, meta
	if !byVersion { // otherwise the copy is of that version, whether or not it is still the current one
		req.Source, req.SourceVersion = source, row.Version
	}
	return c.copyContent(ctx, source, row, sumKind, req)
}

// copyContent stores req with the content of a row. A copy counts as stored in one piece, so its sums are computed
// unless the source was stored like that, with the same kind of checksum.
func (c *caller) copyContent(
	ctx context.Context, source string, row *messages.FileRow, sumKind utils.HashType, req *model.PutRequest,
) (*messages.FileRow, error) {
	read, err := c.Store.Content(ctx, c.tenant, source, row, 0, row.SizeBytes)
	if err != nil {
		return nil, err
	}
	defer read.Close()
	req.Size, req.Checksum, req.Body = int64(row.SizeBytes), &row.Crc32C, read
	req.CopyOf = &model.Source{Path: source, VersionID: row.VersionID()}
	etag := row.Meta[metaETag]
	if hasKind, _ := storedChecksum(row); etag != "" && !strings.Contains(etag, "-") && sumKind == hasKind {
		if sum := row.Meta[metaDefaultSum]; sum != "" {
			req.Meta[metaDefaultSum] = sum
		}
		return c.put(ctx, req)
	}
	for _, name := range contentMeta {
		delete(req.Meta, name)
	}
	body, err := newContent(read, sumKind, "")
	if err != nil {
		return nil, err
	}
	return c.put(ctx, body.into(req))
}

// copyAttributes returns the content type and the metadata for a copy of a row.
func copyAttributes(
	ctx context.Context, in *s3response.CopyObjectInput, row *messages.FileRow,
) (string, map[string]string, error) {
	kind, meta := row.ContentType, row.Meta
	replaces := in.MetadataDirective == types.MetadataDirectiveReplace
	if replaces {
		in.Metadata = with(requestOf(ctx).meta, in.Metadata)
		a := attributes{
			in.Metadata, in.ContentEncoding, in.ContentDisposition, in.ContentLanguage, in.CacheControl, in.Expires,
			in.WebsiteRedirectLocation, nil,
		}
		kind, meta = *in.ContentType, with(a.meta(), sameContent(row))
	}
	meta = with(meta, nil)
	if !replaces {
		delete(meta, metaRedirect) // a redirect is not copied
	}
	if in.TaggingDirective == types.TaggingDirectiveReplace {
		if err := checkTags(in.Tagging); err != nil {
			return "", nil, err
		}
		meta = with(meta, map[string]string{metaTags: backend.GetStringFromPtr(in.Tagging)})
	} else if tags := row.Meta[metaTags]; tags != "" {
		meta = with(meta, map[string]string{metaTags: tags})
	}
	return kind, meta, nil
}

// source finds the object that a request wants a copy of.
func (c *caller) source(
	ctx context.Context, header string, owner *string, conditions backend.PreConditions,
) (path string, row *messages.FileRow, err error) {
	bucket, key, version, err := backend.ParseCopySource(header)
	if err != nil {
		return "", nil, err
	}
	if owner != nil && *owner != "" && *owner != c.tenant {
		return "", nil, s3err.GetAPIError(s3err.ErrAccessDenied)
	}
	if err := c.need(ctx, bucket); err != nil {
		return "", nil, err
	}
	if path, err = pathToRead(bucket, key); err != nil {
		return "", nil, err
	}
	if row, err = c.statVersion(ctx, path, version); err != nil {
		return "", nil, versionError(ctx, err, key, version)
	}
	return path, row, backend.EvaluatePreconditions(etagOf(row), *modified(row), conditions)
}

// change replaces the attributes of a file.
func (c *caller) change(
	ctx context.Context, path string, row *messages.FileRow, kind string, meta map[string]string,
) (*messages.FileRow, error) {
	dir, name := path[:strings.LastIndexByte(path, '/')], path[strings.LastIndexByte(path, '/')+1:]
	return c.compose(ctx, &messages.ComposeFile{Directory: dir,
		Parts: []*messages.ComposePart{{Name: name, Version: row.Version}}, File: &messages.FileAttributes{
			Tenant: c.tenant, Path: path, Tier: row.Tier, TierAsked: row.TierAsked, ContentType: kind, Meta: meta,
			SizeBytes: row.SizeBytes, Crc32C: row.Crc32C,
		}})
}

// restore makes an old version the current one, as a new version. Its content is not copied.
func (c *caller) restore(ctx context.Context, path string, row *messages.FileRow) (*messages.FileRow, error) {
	result, err := c.Store.ChangeVersion(ctx, &messages.ChangeVersion{
		Tenant: c.tenant, Path: path, VersionId: row.VersionID(), Action: messages.ChangeVersion_RESTORE,
	})
	if err != nil {
		return nil, err
	}
	return &messages.FileRow{
		Version: result.Version, Versioned: result.Versioned, ModifiedUnixMs: result.ModifiedUnixMs, Crc32C: row.Crc32C,
		Meta: row.Meta,
	}, nil
}

// compose joins files into one and returns its row.
func (c *caller) compose(ctx context.Context, m *messages.ComposeFile) (*messages.FileRow, error) {
	m.File.ContentType, m.File.Meta = strings.Clone(m.File.ContentType), owned(m.File.Meta)
	result, err := c.Store.Compose(ctx, m)
	if err == nil {
		err = result.Err("compose")
	}
	if err != nil {
		return nil, err
	}
	f := m.File
	return &messages.FileRow{
		Version: result.Version, SizeBytes: f.SizeBytes, Crc32C: f.Crc32C, Tier: f.Tier, TierAsked: f.TierAsked,
		ModifiedUnixMs: result.ModifiedUnixMs, ContentType: f.ContentType, Meta: f.Meta, Versioned: result.Versioned,
	}, nil
}

// GetObjectTagging returns the tags of an object.
func (f *files) GetObjectTagging(ctx context.Context, bucket, object, version string) (map[string]string, error) {
	_, _, row, err := f.object(ctx, bucket, object, version, model.RoleReadOnly)
	if err != nil {
		return nil, f.failure(err)
	}
	return backend.ParseObjectTags(row.Meta[metaTags])
}

// PutObjectTagging replaces the tags of an object. Its version, ETag and time stay.
func (f *files) PutObjectTagging(ctx context.Context, bucket, object, version string, tags map[string]string) error {
	c, path, row, err := f.object(ctx, bucket, object, version, model.RoleReadWrite)
	if err != nil {
		return f.failure(err)
	}
	change := &messages.ChangeVersion{
		Tenant: c.tenant, Path: path, Action: messages.ChangeVersion_SET_META, MetaName: metaTags,
		MetaValue: tagged(nil, tags)[metaTags],
	}
	if version != "" {
		change.VersionId = row.VersionID()
	}
	_, err = c.Store.ChangeVersion(ctx, change)
	return f.failure(versionError(ctx, err, object, version))
}

// tagged returns metadata with other tags.
func tagged(meta, tags map[string]string) map[string]string {
	query := make(url.Values, len(tags))
	for name, value := range tags {
		query.Set(name, value)
	}
	meta = with(meta, map[string]string{metaTags: query.Encode()})
	if len(tags) == 0 {
		delete(meta, metaTags)
	}
	return meta
}

// DeleteObjectTagging removes the tags of an object.
func (f *files) DeleteObjectTagging(ctx context.Context, bucket, object, version string) error {
	return f.PutObjectTagging(ctx, bucket, object, version, nil)
}
