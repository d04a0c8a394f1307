package s3

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"
	"golang.org/x/sync/errgroup"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	uploadsDir = model.UploadsDir // an empty file for each upload; its metadata is that of the object to be
	partsDir   = model.PartsDir   // a directory for each upload
	maxParts   = model.MaxComposeParts
)

func partName(number int32) string { return fmt.Sprintf("%05d", number) }

// upload returns the row of an upload that is under way.
func (c *caller) upload(ctx context.Context, bucket, key, id string) (*messages.FileRow, error) {
	if raw, err := hex.DecodeString(id); err != nil || len(raw) != uploadIDBytes {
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
func (f *files) CreateMultipartUpload(ctx context.Context, in s3response.CreateMultipartUploadInput) (out s3response.InitiateMultipartUploadResult, err error) {
	c, err := f.caller(ctx, model.RoleReadWrite)
	if err != nil {
		return out, f.failure(err)
	}
	path, err := pathOf(*in.Bucket, *in.Key)
	if err != nil {
		return out, f.failure(err)
	}
	if err := unheeded(ctx, in.ObjectLockMode != "" || in.ObjectLockLegalHoldStatus != ""); err != nil {
		return out, f.failure(err)
	}
	asked, err := tierAsked(cmp.Or(string(in.StorageClass), storageClass(ctx)))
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
	_, _ = rand.Read(id[:]) // never fails (crypto/rand)
	a := attributes{in.Metadata, in.ContentEncoding, in.ContentDisposition, in.ContentLanguage, in.CacheControl, in.Expires, in.WebsiteRedirectLocation, in.Tagging}
	out = s3response.InitiateMultipartUploadResult{Bucket: *in.Bucket, Key: *in.Key, UploadId: hex.EncodeToString(id[:])}
	own := map[string]string{metaBucket: *in.Bucket, metaKey: *in.Key, metaTier: strconv.Itoa(int(tier)), metaAsked: strconv.Itoa(int(asked))}
	if in.ChecksumAlgorithm != "" {
		own[metaKind] = strings.ToLower(string(in.ChecksumAlgorithm))
	}
	if in.ChecksumType == types.ChecksumTypeFullObject {
		own[metaFull] = "yes"
	}
	_, err = c.put(ctx, &model.PutRequest{
		Tenant: c.tenant, Path: uploadsDir + out.UploadId, ContentType: backend.GetStringFromPtr(in.ContentType), Body: strings.NewReader(""), Meta: with(a.meta(), own),
	})
	return out, f.failure(err)
}

// putPart stores a part. It takes the place of an earlier one of its number. request may have a checksum; nil: it has
// none.
func (c *caller) putPart(ctx context.Context, bucket, key, id string, number int32, size int64, read io.Reader, request any) (*messages.FileRow, error) {
	upload, err := c.upload(ctx, bucket, key, id)
	if err != nil {
		return nil, err
	}
	tier, err := strconv.Atoi(upload.Meta[metaTier])
	if err != nil {
		return nil, err
	}
	body, err := newContent(read, request, utils.HashType(upload.Meta[metaKind]))
	if err != nil {
		return nil, err
	}
	row, err := c.put(ctx, &model.PutRequest{
		Tenant: c.tenant, Path: partsDir + id + "/" + partName(number), Placed: model.Tier(tier), Size: size, Body: body, Late: body.late,
		Source: uploadsDir + id, SourceVersion: upload.Version, // no part is stored once its upload has ended
	})
	if changed(err) { // the upload, or the object that is copied
		if _, gone := c.upload(ctx, bucket, key, id); gone != nil {
			return nil, gone
		}
	}
	return row, err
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
	setChecksum(out, row)
	return out, nil
}

// UploadPartCopy stores a range of an object as a part of an upload.
func (f *files) UploadPartCopy(ctx context.Context, in *s3.UploadPartCopyInput) (out s3response.CopyPartResult, err error) {
	c, err := f.caller(ctx, model.RoleReadWrite)
	if err != nil {
		return out, f.failure(err)
	}
	source, row, err := c.source(ctx, *in.CopySource, in.ExpectedSourceBucketOwner, backend.PreConditions{
		IfMatch: in.CopySourceIfMatch, IfNoneMatch: in.CopySourceIfNoneMatch, IfModSince: in.CopySourceIfModifiedSince, IfUnmodeSince: in.CopySourceIfUnmodifiedSince,
	})
	if err != nil {
		return out, f.failure(err)
	}
	from, length, err := backend.ParseCopySourceRange(int64(row.SizeBytes), backend.GetStringFromPtr(in.CopySourceRange))
	if err != nil {
		return out, err
	}
	read, err := f.Store.Content(ctx, c.tenant, source, row, uint64(from))
	if err != nil {
		return out, f.failure(err)
	}
	part, err := c.putPart(ctx, *in.Bucket, *in.Key, *in.UploadId, *in.PartNumber, length, io.LimitReader(read, length), nil)
	if err != nil {
		return out, f.failure(err)
	}
	out = s3response.CopyPartResult{ETag: new(etagOf(part)), LastModified: *modified(part), CopySourceVersionId: versionHeader(row)}
	setChecksum(&out, part)
	return out, nil
}

// parts lists the parts of an upload behind a number.
func (c *caller) parts(ctx context.Context, id string, behind int32, most int) (parts []*messages.ListedFile, more bool, err error) {
	dir := partsDir + id + "/"
	after := ""
	if behind > 0 {
		after = dir + partName(behind)
	}
	for {
		page, err := c.entries(ctx, &messages.List{Prefix: dir, After: after, Limit: uint32(min(most-len(parts), model.MaxListLimit))})
		if err != nil {
			return nil, false, err
		}
		parts = append(parts, page.Files...)
		if page.Next == "" || len(parts) >= most {
			return parts, page.Next != "", nil
		}
		after = page.Next
	}
}

// CompleteMultipartUpload makes an object of the parts of an upload. They are not copied. To complete an upload again
// succeeds again.
func (f *files) CompleteMultipartUpload(ctx context.Context, in *s3.CompleteMultipartUploadInput) (out s3response.CompleteMultipartUploadResult, version string, err error) {
	c, err := f.caller(ctx, model.RoleReadWrite)
	if err != nil {
		return out, "", f.failure(err)
	}
	path, err := pathOf(*in.Bucket, *in.Key)
	if err != nil {
		return out, "", f.failure(err)
	}
	row, err := c.complete(ctx, path, in)
	for try := 1; changed(err) && try < completeTries; try++ { // a part was stored again meanwhile, with the same content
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
func (c *caller) completed(ctx context.Context, path string, in *s3.CompleteMultipartUploadInput) (row *messages.FileRow, err error) {
	sums := md5.New()
	for _, part := range in.MultipartUpload.Parts {
		sum, _ := hex.DecodeString(strings.Trim(backend.GetStringFromPtr(part.ETag), `"`)) // a malformed one matches no object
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

func (c *caller) complete(ctx context.Context, path string, in *s3.CompleteMultipartUploadInput) (*messages.FileRow, error) {
	upload, err := c.upload(ctx, *in.Bucket, *in.Key, *in.UploadId)
	if err != nil {
		return nil, err
	}
	stored, _, err := c.parts(ctx, *in.UploadId, 0, maxParts)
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
	asked, err := strconv.ParseUint(upload.Meta[metaAsked], 10, 8)
	if err != nil {
		return nil, err
	}
	file.Tier, file.TierAsked = uint32(tier), uint32(asked)
	file.Meta = with(upload.Meta, file.Meta)
	for _, name := range []string{metaBucket, metaKey, metaTier, metaAsked, metaKind, metaFull} {
		delete(file.Meta, name)
	}
	req := &model.PutRequest{}
	if err := c.conditions(ctx, path, in.IfMatch, in.IfNoneMatch, req); err != nil {
		return nil, err
	}
	// The command also removes the upload's record, so of a complete and an abort only one succeeds.
	file.Conditions = &messages.Conditions{
		MustNotExist: req.MustNotExist, Versions: req.Versions, Source: uploadsDir + *in.UploadId, SourceVersion: upload.Version,
	}
	row, err := c.compose(ctx, &messages.ComposeFile{File: file, Directory: partsDir + *in.UploadId, Parts: parts})
	if err != nil {
		return nil, err
	}
	_, _ = c.Store.Delete(ctx, c.tenant, uploadsDir+*in.UploadId, nil) // before cluster version 3 the record is still there
	c.removeParts(ctx, *in.UploadId)
	return row, nil
}

// assemble compares the parts that a client names with those that are there, and describes the object of them.
func assemble(in *s3.CompleteMultipartUploadInput, upload *messages.FileRow, stored []*messages.ListedFile) (*messages.FileAttributes, []*messages.ComposePart, error) {
	id, named := *in.UploadId, in.MultipartUpload.Parts
	if len(named) == 0 {
		return nil, nil, s3err.GetAPIError(s3err.ErrMalformedXML)
	}
	rows := make(map[string]*messages.FileRow, len(stored))
	for _, part := range stored {
		rows[part.Path[strings.LastIndexByte(part.Path, '/')+1:]] = part.Row
	}
	file, last, sums := &messages.FileAttributes{}, int32(0), md5.New()
	size, even := uint64(0), true // of all parts but the last
	parts, chosen := make([]*messages.ComposePart, 0, len(named)), make([]*messages.FileRow, 0, len(named))
	crc := base64.StdEncoding.EncodeToString(make([]byte, 4))
	for i, p := range named {
		if p.PartNumber == nil || *p.PartNumber <= last {
			return nil, nil, s3err.GetAPIError(s3err.ErrInvalidPartOrder)
		}
		last = *p.PartNumber
		row := rows[partName(last)]
		if row == nil || !backend.AreEtagsSame(backend.GetStringFromPtr(p.ETag), etagOf(row)) {
			return nil, nil, s3err.GetInvalidPartErr(id, last, backend.GetStringFromPtr(p.ETag))
		}
		if kind, sent := sentChecksum(&p); sent != "" {
			if stored, sum := storedChecksum(row); stored == kind && sum != sent {
				return nil, nil, s3err.GetInvalidPartErr(id, last, backend.GetStringFromPtr(p.ETag))
			}
		}
		if i < len(named)-1 && row.SizeBytes < backend.MinPartSize {
			return nil, nil, s3err.GetEntityTooSmallErr(int64(row.SizeBytes), backend.MinPartSize)
		}
		sum, err := hex.DecodeString(row.Meta[metaETag])
		if err != nil {
			return nil, nil, err
		}
		sums.Write(sum)
		if crc, err = utils.AddCRCChecksum(types.ChecksumAlgorithmCrc32c, crc, ownChecksum(row.Crc32C), int64(row.SizeBytes)); err != nil {
			return nil, nil, err
		}
		if i == 0 {
			size = row.SizeBytes
		}
		even = even && (row.SizeBytes == size || i == len(named)-1 && row.SizeBytes < size)
		file.SizeBytes += row.SizeBytes
		parts, chosen = append(parts, &messages.ComposePart{Name: partName(last), Version: row.Version}), append(chosen, row)
	}
	whole, err := base64.StdEncoding.DecodeString(crc)
	if err != nil {
		return nil, nil, err
	}
	file.Crc32C = binary.BigEndian.Uint32(whole)
	file.Meta = map[string]string{metaETag: fmt.Sprintf("%x-%d", sums.Sum(nil), len(named)), metaUpload: id}
	if even {
		file.Meta[metaPartSize] = strconv.FormatUint(size, 10)
	}
	if in.MpuObjectSize != nil && *in.MpuObjectSize != int64(file.SizeBytes) {
		return nil, nil, s3err.GetIncorrectMpObjectSizeErr(int64(file.SizeBytes), *in.MpuObjectSize)
	}
	sum, err := wholeChecksum(in, upload, chosen)
	if sum != "" {
		file.Meta[metaChecksum] = sum
	}
	return file, parts, err
}

// removeParts frees the parts that are left of an upload that has ended. Parts that it misses expire within minutes.
func (c *caller) removeParts(ctx context.Context, id string) {
	parts, _, err := c.parts(ctx, id, 0, maxParts)
	deletes, failed := errgroup.WithContext(context.WithoutCancel(ctx))
	deletes.SetLimit(deletesAtOnce)
	for _, part := range parts {
		if failed.Err() != nil {
			break
		}
		deletes.Go(func() error {
			if _, err := c.Store.Delete(ctx, c.tenant, part.Path, nil); !isNotFound(err) {
				return err
			}
			return nil
		})
	}
	if err = cmp.Or(err, deletes.Wait()); err != nil {
		c.Log.Warn("parts of an S3 upload that has ended could not be removed; they will expire", "upload", id, "error", err)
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
