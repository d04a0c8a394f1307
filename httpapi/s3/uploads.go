package s3

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// ListParts lists the parts of an upload.
func (f *files) ListParts(ctx context.Context, in *s3.ListPartsInput) (out s3response.ListPartsResult, err error) {
	c, err := f.caller(ctx, model.RoleReadOnly)
	if err != nil {
		return out, f.failure(err)
	}
	upload, err := c.upload(ctx, *in.Bucket, *in.Key, *in.UploadId)
	if err != nil {
		return out, f.failure(err)
	}
	behind, err := partMarker(in.PartNumberMarker)
	if err != nil {
		return out, f.failure(err)
	}
	about := c.describeUpload(*in.UploadId, upload)
	most := int(keysWanted(in.MaxParts))
	out = s3response.ListPartsResult{
		Bucket: *in.Bucket, Key: *in.Key, UploadID: *in.UploadId, PartNumberMarker: behind, MaxParts: most,
		StorageClass: about.StorageClass, Initiator: about.Initiator, Owner: about.Owner,
		ChecksumAlgorithm: cmp.Or(about.ChecksumAlgorithm, "null"), ChecksumType: cmp.Or(about.ChecksumType, "null"),
	}
	if most <= 0 {
		return out, nil
	}
	parts, more, err := c.parts(*in.UploadId).List(ctx, int32(min(behind, maxParts)), most)
	if err != nil {
		return out, f.failure(err)
	}
	out.IsTruncated = more
	for _, part := range parts {
		number, err := strconv.Atoi(part.Path[strings.LastIndexByte(part.Path, '/')+1:])
		if err != nil {
			continue // not a part
		}
		out.Parts = append(out.Parts, s3response.Part{
			PartNumber: number, ETag: etagOf(part.Row), Size: int64(part.Row.SizeBytes),
			LastModified: *modified(part.Row),
		})
		if about.ChecksumAlgorithm != "" {
			setChecksum(&out.Parts[len(out.Parts)-1], part.Row)
		}
		out.NextPartNumberMarker = number
	}
	return out, nil
}

func (c *caller) describeUpload(id string, row *messages.FileRow) s3response.Upload {
	kind, scope := announced(row)
	asked, _ := strconv.ParseUint(row.Meta[metaRequested], 10, 8) // 0 is STANDARD
	owner := s3response.Owner{ID: c.tenant, DisplayName: c.tenant}
	return s3response.Upload{
		Key: row.Meta[metaKey], UploadID: id, Initiated: *modified(row), Initiator: s3response.Initiator(owner),
		Owner: owner, StorageClass: classOf(&messages.FileRow{TierAsked: uint32(asked)}),
		ChecksumAlgorithm: algorithmOf(kind), ChecksumType: scope,
	}
}

// ListMultipartUploads lists the uploads to a bucket that are under way, by key and then by age. A marker is a position
// in that order: its upload may have ended.
func (f *files) ListMultipartUploads(
	ctx context.Context, in *s3.ListMultipartUploadsInput,
) (out s3response.ListMultipartUploadsResult, err error) {
	c, err := f.bucket(ctx, *in.Bucket)
	if err != nil {
		return out, f.failure(err)
	}
	text := backend.GetStringFromPtr
	out = s3response.ListMultipartUploadsResult{
		Bucket: *in.Bucket, KeyMarker: text(in.KeyMarker), UploadIDMarker: text(in.UploadIdMarker),
		Prefix: text(in.Prefix), Delimiter: text(in.Delimiter), MaxUploads: max(int(keysWanted(in.MaxUploads)), 0),
	}
	if out.KeyMarker != "" && out.UploadIDMarker != "" && !isUploadID(out.UploadIDMarker) {
		return out, s3err.GetInvalidArgumentErr(s3err.InvalidArgUploadIdMarker, out.UploadIDMarker)
	}
	found, err := c.firstUploads(ctx, &out)
	if err != nil {
		return out, f.failure(err)
	}
	out.IsTruncated = len(found) > out.MaxUploads
	for _, u := range found[:min(len(found), out.MaxUploads)] {
		if u.UploadID == "" {
			out.CommonPrefixes = append(out.CommonPrefixes, s3response.CommonPrefix{Prefix: u.Key})
		} else {
			out.Uploads = append(out.Uploads, u)
		}
		if out.IsTruncated {
			out.NextKeyMarker, out.NextUploadIDMarker = u.Key, u.UploadID
		}
	}
	keys := []*string{&out.Prefix, &out.Delimiter, &out.KeyMarker, &out.NextKeyMarker}
	for i := range out.Uploads {
		keys = append(keys, &out.Uploads[i].Key)
	}
	for i := range out.CommonPrefixes {
		keys = append(keys, &out.CommonPrefixes[i].Prefix)
	}
	encoding, err := encodeKeys(ctx, keys)
	out.EncodingType = string(encoding)
	return out, f.failure(err)
}

// firstUploads returns the entries of a page, and one more if there is one. An entry without an id is a common prefix.
func (c *caller) firstUploads(
	ctx context.Context, q *s3response.ListMultipartUploadsResult,
) ([]s3response.Upload, error) {
	var found []s3response.Upload
	for after, more := "", true; more; more = after != "" {
		page, err := c.entries(ctx, &messages.List{Prefix: uploadsDir, After: after})
		if err != nil {
			return nil, err
		}
		for _, file := range page.Files {
			u := c.describeUpload(strings.TrimPrefix(file.Path, uploadsDir), file.Row)
			rest, wanted := strings.CutPrefix(u.Key, q.Prefix)
			if head, _, grouped := strings.Cut(rest, q.Delimiter); grouped && q.Delimiter != "" {
				u = s3response.Upload{Key: q.Prefix + head + q.Delimiter}
			}
			behind := u.Key > q.KeyMarker ||
				u.Key == q.KeyMarker && q.UploadIDMarker != "" && u.UploadID > q.UploadIDMarker
			if wanted && behind && file.Row.Meta[metaBucket] == q.Bucket {
				found = append(found, u)
			}
		}
		slices.SortFunc(found, func(a, b s3response.Upload) int {
			return cmp.Or(strings.Compare(a.Key, b.Key), strings.Compare(a.UploadID, b.UploadID))
		})
		found = slices.Compact(found)
		found, after = found[:min(len(found), q.MaxUploads+1)], page.Next
	}
	return found, nil
}
