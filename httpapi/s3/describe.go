package s3

import (
	"cmp"
	"context"
	"encoding/xml"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// description is the answer to GetObjectAttributes. The library's own lacks PartsCount.
type description struct {
	XMLName xml.Name `xml:"GetObjectAttributesResponse"`
	s3response.GetObjectAttributesResponse
	ObjectParts *partsPage
}

type partsPage struct {
	s3response.ObjectParts
	PartsCount int
}

// GetObjectAttributes describes an object and its parts.
func (f *files) GetObjectAttributes(
	ctx context.Context, in *s3.GetObjectAttributesInput,
) (out s3response.GetObjectAttributesResponse, err error) {
	c, path, row, err := f.object(ctx, *in.Bucket, *in.Key, backend.GetStringFromPtr(in.VersionId), model.RoleReadOnly)
	if codeOf(err) == "MethodNotAllowed" { // a delete marker
		return out, s3err.GetAPIError(s3err.ErrNoSuchKey)
	}
	if err != nil {
		return out, f.failure(err)
	}
	kind, sum := storedChecksum(row)
	bare, _, _ := strings.Cut(sum, "-") // S3 leaves out the number of parts here
	out = s3response.GetObjectAttributesResponse{
		ETag: new(strings.Trim(etagOf(row), `"`)), ObjectSize: new(int64(row.SizeBytes)), StorageClass: classOf(row),
		Checksum: &types.Checksum{}, VersionId: textOrNil(versionHeader(row)),
	}
	setSum(out.Checksum, kind, bare)
	out.Checksum.ChecksumType = typeOf(sum)

	r, wanted := requestOf(ctx), make(map[s3response.ObjectAttributes]struct{})
	r.http.Response.Header.SetLastModified(*modified(row)) // the library's format is not that of HTTP
	for _, line := range r.http.Request.Header.PeekAll("X-Amz-Object-Attributes") {
		for name := range strings.SplitSeq(string(line), ",") {
			wanted[s3response.ObjectAttributes(strings.TrimSpace(name))] = struct{}{}
		}
	}
	if _, parts := wanted[s3response.ObjectAttributesObjectParts]; parts && partCount(row) > 0 {
		answer := description{GetObjectAttributesResponse: utils.FilterObjectAttributes(wanted, out)}
		if answer.ObjectParts, err = c.describeParts(ctx, path, row, in); err == nil {
			r.answer, err = xml.Marshal(answer)
		}
	}
	return out, f.failure(err)
}

func (c *caller) describeParts(
	ctx context.Context, path string, row *messages.FileRow, in *s3.GetObjectAttributesInput,
) (*partsPage, error) {
	behind, err := partMarker(in.PartNumberMarker)
	if err != nil {
		return nil, err
	}
	sizes, err := c.partSizes(ctx, path, row)
	if err != nil {
		return nil, err
	}
	most, sums := int(keysWanted(in.MaxParts)), partSums(row)
	end := min(behind+most, len(sizes))
	page := &partsPage{PartsCount: len(sizes), ObjectParts: s3response.ObjectParts{
		PartNumberMarker: behind, NextPartNumberMarker: end, MaxParts: most, IsTruncated: end < len(sizes),
	}}
	kind, _ := storedChecksum(row)
	for i := behind; i < end; i++ {
		part := types.ObjectPart{PartNumber: new(int32(i + 1)), Size: new(int64(sizes[i]))}
		setSum(&part, kind, sums[i])
		page.Parts = append(page.Parts, part)
	}
	return page, nil
}

// partMarker returns the number of the part after which a page begins.
func partMarker(text *string) (int, error) {
	behind, err := strconv.ParseUint(cmp.Or(backend.GetStringFromPtr(text), "0"), 10, 31)
	if err != nil {
		return 0, model.Errorf(model.CodeInvalidArgument, "list", "the part number marker is not a number")
	}
	return int(behind), nil
}
