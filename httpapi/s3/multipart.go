package s3

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"tiercel/cluster/model"
	"tiercel/httpapi/multipart"
	"tiercel/messages"
)

const (
	uploadsDir = model.UploadsDir // an empty file for each upload; its metadata is that of the object to be
	partsDir   = model.PartsDir   // a directory for each upload
	maxParts   = model.MaxComposeParts
)

func isUploadID(id string) bool {
	raw, err := hex.DecodeString(id)
	return err == nil && len(raw) == uploadIDBytes
}

// upload returns the row of an upload that is under way.
func (c *caller) upload(ctx context.Context, bucket, key, id string) (*messages.FileRow, error) {
	if !isUploadID(id) {
		return nil, s3err.GetNoSuchUploadErr(id)
	}
	row, err := c.stat(ctx, uploadsDir+id)
	if isNotFound(err) || err == nil && (row.Meta[metaBucket] != bucket || row.Meta[metaKey] != key) {
		return nil, s3err.GetNoSuchUploadErr(id)
	}
	return row, err
}

const (
	uploadIDBytes = 16
	completeTries = 5
)

// CreateMultipartUpload begins an upload of an object in parts.
func (f *files) CreateMultipartUpload(
	ctx context.Context, in s3response.CreateMultipartUploadInput,
) (out s3response.InitiateMultipartUploadResult, err error) {
	c, err := f.caller(ctx, model.RoleReadWrite)
	if err != nil {
		return out, f.failure(err)
	}
	path, err := pathOf(*in.Bucket, *in.Key)
	if err != nil {
		return out, f.failure(err)
	}
	if err := refuseUnsupported(ctx, in.ObjectLockMode != "" || in.ObjectLockLegalHoldStatus != ""); err != nil {
		return out, f.failure(err)
	}
	if err := checkTags(in.Tagging); err != nil {
		return out, err
	}
	asked, err := requestedTier(cmp.Or(string(in.StorageClass), storageClass(ctx)))
	if err != nil {
		return out, f.failure(err)
	}
	tier := asked
	if asked == model.TierUnset {
		status, err := f.Store.Cluster(ctx)
		if err != nil {
			return out, f.failure(err)
		}
		tier, _ = f.Store.TierOf(status.GetCluster().GetTiers(), path)
	}
	var id [uploadIDBytes]byte
	binary.BigEndian.PutUint64(id[:], uint64(time.Now().UnixMicro())<<8) // ids sort by age
	_, _ = rand.Read(id[7:])                                             // never fails (crypto/rand)
	in.Metadata = with(requestOf(ctx).meta, in.Metadata)
	a := attributes{
		in.Metadata, in.ContentEncoding, in.ContentDisposition, in.ContentLanguage, in.CacheControl, in.Expires,
		in.WebsiteRedirectLocation, in.Tagging,
	}
	out = s3response.InitiateMultipartUploadResult{
		Bucket: *in.Bucket, Key: *in.Key, UploadId: hex.EncodeToString(id[:]),
	}
	own := map[string]string{
		metaBucket: *in.Bucket, metaKey: *in.Key, metaTier: strconv.Itoa(int(tier)),
		metaRequested: strconv.Itoa(int(asked)),
	}
	if in.ChecksumAlgorithm != "" {
		own[metaKind] = strings.ToLower(string(in.ChecksumAlgorithm))
	}
	if in.ChecksumType == types.ChecksumTypeFullObject {
		own[metaFull] = "yes"
	}
	_, err = c.put(ctx, &model.PutRequest{
		Tenant: c.tenant, Path: uploadsDir + out.UploadId, ContentType: backend.GetStringFromPtr(in.ContentType),
		Body: strings.NewReader(""), Meta: with(a.meta(), own),
	})
	return out, f.failure(err)
}

// putPart stores a part. It takes the place of an earlier one of its number. in is nil for a copy.
func (c *caller) putPart(
	ctx context.Context, bucket, key, id string, number int32, size int64, read io.Reader, in *s3.UploadPartInput,
) (*messages.FileRow, error) {
	upload, err := c.upload(ctx, bucket, key, id)
	if err != nil {
		return nil, err
	}
	tier, err := strconv.Atoi(upload.Meta[metaTier])
	if err != nil {
		return nil, err
	}
	body, err := partContent(read, in, upload)
	if err != nil {
		return nil, err
	}
	row, err := c.put(ctx, body.into(&model.PutRequest{
		Tenant: c.tenant, Path: c.parts(id).Path(number), Placed: model.Tier(tier), Size: size,
		Source: uploadsDir + id, SourceVersion: upload.Version, // no part is stored once its upload has ended
	}))
	if changed(err) { // the upload, or the object that is copied
		if _, gone := c.upload(ctx, bucket, key, id); gone != nil {
			return nil, gone
		}
	}
	return row, err
}

// partContent refuses a part whose checksum is not of the kind that its upload was created with.
func partContent(read io.Reader, in *s3.UploadPartInput, upload *messages.FileRow) (*content, error) {
	wanted, scope := announced(upload)
	kind, sent := wanted, ""
	if in != nil {
		kind, sent = sentChecksum(in)
		kind = cmp.Or(kind, kindOf(in.ChecksumAlgorithm))
	}
	if wanted != "" && kind != wanted && (kind != "" || scope == types.ChecksumTypeComposite) {
		return nil, s3err.GetChecksumTypeMismatchErr(algorithmOf(wanted), cmp.Or(algorithmOf(kind), "null"))
	}
	body, err := newContent(read, cmp.Or(kind, wanted), sent)
	if err == nil && wanted == "" && body.kind != defaultKind {
		body.addDefaultSum("")
	}
	return body, err
}

// setPartChecksum puts the checksum of a part into an answer, if its client sent or announced one.
func setPartChecksum(answer any, part *messages.FileRow) {
	if part.Meta[metaChecksum] != "" {
		setChecksum(answer, part)
	}
}

// UploadPart stores a part of an upload.
func (f *files) UploadPart(ctx context.Context, in *s3.UploadPartInput) (*s3.UploadPartOutput, error) {
	c, err := f.caller(ctx, model.RoleReadWrite)
	if err != nil {
		return nil, f.failure(err)
	}
	row, err := c.putPart(ctx, *in.Bucket, *in.Key, *in.UploadId, *in.PartNumber, *in.ContentLength, in.Body, in)
	if err != nil {
		return nil, f.failure(err)
	}
	out := &s3.UploadPartOutput{ETag: new(etagOf(row))}
	setPartChecksum(out, row)
	return out, nil
}

// UploadPartCopy stores a range of an object as a part of an upload.
func (f *files) UploadPartCopy(
	ctx context.Context, in *s3.UploadPartCopyInput,
) (out s3response.CopyPartResult, err error) {
	c, err := f.caller(ctx, model.RoleReadWrite)
	if err != nil {
		return out, f.failure(err)
	}
	source, row, err := c.source(ctx, *in.CopySource, in.ExpectedSourceBucketOwner, backend.PreConditions{
		IfMatch: in.CopySourceIfMatch, IfNoneMatch: in.CopySourceIfNoneMatch, IfModSince: in.CopySourceIfModifiedSince,
		IfUnmodeSince: in.CopySourceIfUnmodifiedSince,
	})
	if err != nil {
		return out, f.failure(err)
	}
	from, length, err := backend.ParseCopySourceRange(int64(row.SizeBytes),
		backend.GetStringFromPtr(in.CopySourceRange))
	if err != nil {
		return out, err
	}
	read, err := f.Store.Content(ctx, c.tenant, source, row, uint64(from), uint64(length))
	if err != nil {
		return out, f.failure(err)
	}
	defer read.Close()
	part, err := c.putPart(ctx, *in.Bucket, *in.Key, *in.UploadId, *in.PartNumber, length, read, nil)
	if err != nil {
		return out, f.failure(err)
	}
	out = s3response.CopyPartResult{
		ETag: new(etagOf(part)), LastModified: *modified(part), CopySourceVersionId: versionHeader(row),
	}
	setPartChecksum(&out, part)
	return out, nil
}

func (c *caller) parts(id string) multipart.Parts {
	return multipart.Parts{Store: c.Store, Tenant: c.tenant, Upload: id}
}

// CompleteMultipartUpload makes an object of the parts of an upload. They are not copied. To complete an upload again
// succeeds again.
func (f *files) CompleteMultipartUpload(
	ctx context.Context, in *s3.CompleteMultipartUploadInput,
) (out s3response.CompleteMultipartUploadResult, version string, err error) {
	c, err := f.caller(ctx, model.RoleReadWrite)
	if err != nil {
		return out, "", f.failure(err)
	}
	path, err := pathOf(*in.Bucket, *in.Key)
	if err != nil {
		return out, "", f.failure(err)
	}
	row, err := c.complete(ctx, path, in)
	// a part was stored again meanwhile, with the same content
	for try := 1; changed(err) && try < completeTries; try++ {
		row, err = c.complete(ctx, path, in)
	}
	if err != nil { // another request may have done it meanwhile, or this one before, and its answer was lost
		if done, unknown := c.completed(ctx, path, in); done != nil || unknown != nil {
			row, err = done, unknown
		}
	}
	if err != nil {
		return out, "", f.failure(err)
	}
	out = s3response.CompleteMultipartUploadResult{Bucket: in.Bucket, Key: in.Key, ETag: new(etagOf(row))}
	setChecksum(&out, row)
	_, sum := storedChecksum(row)
	out.ChecksumType = new(typeOf(sum))
	return out, versionHeader(row), nil
}

// completed returns the object that the same request has made, if it is among the newest versions of its path, or nil.
func (c *caller) completed(
	ctx context.Context, path string, in *s3.CompleteMultipartUploadInput,
) (row *messages.FileRow, err error) {
	sums := md5.New()
	for _, part := range in.MultipartUpload.Parts {
		// a malformed one matches no object
		sum, _ := hex.DecodeString(strings.Trim(backend.GetStringFromPtr(part.ETag), `"`))
		sums.Write(sum)
	}
	etag := fmt.Sprintf("%x-%d", sums.Sum(nil), len(in.MultipartUpload.Parts))
	page, err := c.entries(ctx, &messages.List{Prefix: path, OnePath: true, Of: messages.List_VERSIONS, Limit: 100})
	for _, file := range page.GetFiles() {
		if file.Path == path && file.Row.Meta[metaUpload] == *in.UploadId && file.Row.Meta[metaETag] == etag {
			row = file.Row // the oldest: later ones are copies of it
		}
	}
	return row, err
}

func (c *caller) complete(
	ctx context.Context, path string, in *s3.CompleteMultipartUploadInput,
) (*messages.FileRow, error) {
	upload, err := c.upload(ctx, *in.Bucket, *in.Key, *in.UploadId)
	if err != nil {
		return nil, err
	}
	stored, _, err := c.parts(*in.UploadId).List(ctx, 0, maxParts)
	if err != nil {
		return nil, err
	}
	file, parts, err := assemble(in, upload, stored)
	if err != nil {
		return nil, err
	}
	file.Tenant, file.Path, file.ContentType = c.tenant, path, upload.ContentType
	tier, err := strconv.ParseUint(upload.Meta[metaTier], 10, 8)
	if err != nil {
		return nil, err
	}
	asked, err := strconv.ParseUint(upload.Meta[metaRequested], 10, 8)
	if err != nil {
		return nil, err
	}
	file.Tier, file.TierAsked = uint32(tier), uint32(asked)
	req := &model.PutRequest{}
	if err := c.conditions(ctx, path, in.IfMatch, in.IfNoneMatch, req); err != nil {
		return nil, err
	}
	// The command also removes the upload's record, so of a complete and an abort only one succeeds.
	file.Conditions = &messages.Conditions{
		MustNotExist: req.MustNotExist, Versions: req.Versions, Source: uploadsDir + *in.UploadId,
		SourceVersion: upload.Version,
	}
	row, err := c.compose(ctx, &messages.ComposeFile{File: file, Directory: partsDir + *in.UploadId, Parts: parts})
	if err != nil {
		return nil, err
	}
	// before cluster version 3 the record is still there
	_, _ = c.Store.Delete(ctx, c.tenant, uploadsDir+*in.UploadId, nil)
	c.removeParts(ctx, *in.UploadId)
	return row, nil
}

// removeParts frees the parts that are left of an upload that has ended. Parts that it misses expire within minutes.
func (c *caller) removeParts(ctx context.Context, id string) {
	if err := c.parts(id).Remove(ctx); err != nil {
		c.Log.Warn("parts of an S3 upload that has ended could not be removed; they will expire",
			"upload", id, "error", err)
	}
}

// AbortMultipartUpload gives up an upload and its parts.
func (f *files) AbortMultipartUpload(ctx context.Context, in *s3.AbortMultipartUploadInput) error {
	c, err := f.caller(ctx, model.RoleReadWrite)
	if err == nil {
		var row *messages.FileRow
		row, err = c.upload(ctx, *in.Bucket, *in.Key, *in.UploadId)
		if err == nil && in.IfMatchInitiatedTime != nil && !in.IfMatchInitiatedTime.Equal(*modified(row)) {
			err = s3err.GetPreconditionFailedErr(s3err.ConditionIfMatch)
		}
	}
	if err == nil {
		_, err = c.Store.Delete(ctx, c.tenant, uploadsDir+*in.UploadId, nil)
	}
	if isNotFound(err) { // it was completed or aborted meanwhile
		return s3err.GetNoSuchUploadErr(*in.UploadId)
	}
	if err == nil {
		c.removeParts(ctx, *in.UploadId)
	}
	return f.failure(err)
}
