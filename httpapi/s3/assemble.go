package s3

import (
	"cmp"
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"net/http"
	"path"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"

	"tiercel/cluster/model"
	"tiercel/httpapi/multipart"
	"tiercel/messages"
)

// assemble describes the object that consists of the parts which a client names.
func assemble(
	in *s3.CompleteMultipartUploadInput, upload *messages.FileRow, stored []*messages.ListedFile,
) (*messages.FileAttributes, []*messages.ComposePart, error) {
	chosen, err := chooseParts(in, upload, stored)
	if err != nil {
		return nil, nil, err
	}
	file, sums := &messages.FileAttributes{}, md5.New()
	parts := make([]*messages.ComposePart, len(chosen))
	for i, row := range chosen {
		sum, err := hex.DecodeString(row.Meta[metaETag])
		if err != nil {
			return nil, nil, err
		}
		sums.Write(sum)
		file.Crc32C = model.JoinChecksums(file.Crc32C, row.Crc32C, row.SizeBytes)
		file.SizeBytes += row.SizeBytes
		parts[i] = &messages.ComposePart{
			Name: multipart.PartName(*in.MultipartUpload.Parts[i].PartNumber), Version: row.Version,
		}
	}
	if in.MpuObjectSize != nil && *in.MpuObjectSize != int64(file.SizeBytes) {
		return nil, nil, s3err.GetIncorrectMpObjectSizeErr(int64(file.SizeBytes), *in.MpuObjectSize)
	}
	etag := fmt.Sprintf("%x-%d", sums.Sum(nil), len(chosen))
	file.Meta = with(upload.Meta, map[string]string{metaETag: etag, metaUpload: *in.UploadId})
	for _, name := range []string{metaBucket, metaKey, metaTier, metaRequested, metaKind, metaFull} {
		delete(file.Meta, name)
	}
	sum, err := wholeChecksum(in, upload, chosen)
	if sum != "" {
		file.Meta[metaChecksum] = sum
	}
	addLayout(file.Meta, chosen, upload.Meta[metaKind] != "")
	return file, parts, err
}

// chooseParts returns the stored parts that a client names, if they are as it describes them.
func chooseParts(
	in *s3.CompleteMultipartUploadInput, upload *messages.FileRow, stored []*messages.ListedFile,
) (chosen []*messages.FileRow, err error) {
	named, last := in.MultipartUpload.Parts, int32(0)
	if len(named) == 0 {
		return nil, s3err.GetAPIError(s3err.ErrMalformedXML)
	}
	if _, scope := announced(upload); in.ChecksumType != "" && scope != "" && in.ChecksumType != scope {
		return nil, s3err.GetChecksumTypeMismatchOnMpErr(scope)
	}
	rows := make(map[string]*messages.FileRow, len(stored))
	for _, part := range stored {
		rows[path.Base(part.Path)] = part.Row
	}
	for i, p := range named {
		switch {
		case p.PartNumber == nil || p.ETag == nil:
			return nil, s3err.GetAPIError(s3err.ErrMalformedXML)
		case *p.PartNumber < 1:
			return nil, s3err.GetInvalidArgumentErr(s3err.InvalidArgCompleteMpPartNumber, fmt.Sprint(*p.PartNumber))
		case *p.PartNumber <= last:
			return nil, s3err.GetAPIError(s3err.ErrInvalidPartOrder)
		}
		last = *p.PartNumber
		row := rows[multipart.PartName(last)]
		if row == nil || !backend.AreEtagsSame(*p.ETag, etagOf(row)) {
			return nil, s3err.GetInvalidPartErr(*in.UploadId, last, *p.ETag)
		}
		if err := checkPartChecksum(*in.UploadId, &p, upload, row); err != nil {
			return nil, err
		}
		if i < len(named)-1 && row.SizeBytes < backend.MinPartSize {
			return nil, s3err.GetEntityTooSmallErr(int64(row.SizeBytes), backend.MinPartSize)
		}
		chosen = append(chosen, row)
	}
	return chosen, nil
}

// checkPartChecksum compares the checksum that a client names for a part with the stored one. The texts are S3's.
func checkPartChecksum(id string, p *types.CompletedPart, upload, row *messages.FileRow) error {
	refuse := func(code, format string, kind utils.HashType) error {
		text := fmt.Sprintf(format, kind, *p.PartNumber)
		return s3err.APIError{Code: code, Description: text, HTTPStatusCode: http.StatusBadRequest}
	}
	var all []string
	for kind, sum := range sentChecksums(p) {
		all = append(all, fmt.Sprintf("%s:%s;", algorithmOf(kind), sum))
	}
	kind, sent := sentChecksum(p)
	storedKind, sum := storedChecksum(row)
	switch wanted, scope := announced(upload); {
	case len(all) > 1:
		return s3err.GetInvalidArgumentErr(s3err.InvalidArgChecksumPart, strings.Join(all, ""))
	case sent == "" && scope == types.ChecksumTypeComposite:
		return refuse("InvalidRequest", "The upload was created using a %s checksum. The complete request must "+
			"include the checksum for each part. It was missing for part %d in the request.", wanted)
	case sent == "":
		return nil
	case !utils.IsValidChecksum(sent, algorithmOf(kind)):
		return s3err.GetInvalidArgumentErr(s3err.InvalidArgChecksumPart, sent)
	case wanted != "" && kind != wanted:
		return refuse("BadDigest", "The %s you specified for part %d did not match what we received.", kind)
	case kind == storedKind && sent != sum:
		return s3err.GetInvalidPartErr(id, *p.PartNumber, *p.ETag)
	}
	return nil
}

// announced returns the checksum that an upload was created with; both are empty if it has none.
func announced(upload *messages.FileRow) (kind utils.HashType, scope types.ChecksumType) {
	switch kind = utils.HashType(upload.Meta[metaKind]); {
	case kind == "":
		return "", ""
	case kind == utils.HashTypeCRC64NVME || upload.Meta[metaFull] != "":
		return kind, types.ChecksumTypeFullObject
	}
	return kind, types.ChecksumTypeComposite
}

// wholeChecksum returns the metaChecksum of an object, computed from its parts. If the upload was created with a
// checksum, the one in the request must match.
func wholeChecksum(request any, upload *messages.FileRow, parts []*messages.FileRow) (meta string, err error) {
	wanted, scope := announced(upload)
	kind, whole, suffix := cmp.Or(wanted, defaultKind), "", ""
	var composite *utils.CompositeChecksumReader
	if scope == types.ChecksumTypeComposite {
		if composite, err = utils.NewCompositeChecksumReader(kind); err != nil {
			return "", err
		}
	}
	for i, part := range parts {
		partKind, sum := storedChecksum(part)
		if partKind != kind {
			sum = part.Meta[metaDefaultSum]
		}
		switch {
		case sum == "": // an older program stored this part
			return "", nil
		case composite != nil:
			err = composite.Process(sum)
		case i == 0:
			whole = sum
		default:
			whole, err = utils.AddCRCChecksum(algorithmOf(kind), whole, sum, int64(part.SizeBytes))
		}
		if err != nil {
			return "", err
		}
	}
	if composite != nil {
		whole, suffix = composite.Sum(), fmt.Sprint("-", len(parts))
	}
	sentKind, sent := sentChecksum(request) // with or without the suffix
	if wanted != "" && sent != "" && (sentKind != kind || strings.TrimSuffix(sent, suffix) != whole) {
		return "", s3err.GetChecksumBadDigestErr(algorithmOf(sentKind))
	}
	return string(kind) + ":" + whole + suffix, nil
}
