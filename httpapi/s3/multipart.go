package s3

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/checksum"
	"tiercel/httpapi/s3/s3err"
	"tiercel/httpapi/s3/storageclass"
	"tiercel/internal/data/multipart"
	"tiercel/messages"
)

// This file has the operations on multipart uploads, except for the completion (complete.go) and UploadPartCopy
// (copy.go). Package multipart stores uploads and parts in the catalog, so any node can serve any request of an upload.
//
// The row of an upload holds the attributes of its future object. Completing an upload copies no content, so each part
// must already be stored as the object will be. The tier and the encryption are therefore fixed when the upload is
// created, and apply to all its parts.

// The row of an upload also has these hidden attributes, which the completion removes. They hold the checksum that the
// client has chosen for the object. That is either a full-object checksum, of the whole content, or a composite one, of
// the checksums of the parts.
const (
	metaAlgorithm  model.SystemKey = model.MetaHidden + "kind" // the algorithm; empty if the client has chosen none
	metaFullObject model.SystemKey = model.MetaHidden + "full" // not empty if it has asked for a full-object checksum
)

const (
	maxParts      = model.MaxComposeParts
	uploadIDBytes = 16 // an id has twice as many hex digits
)

// newUploadID returns 7 bytes of the time in microseconds and 9 random bytes, in hex. S3 lists the uploads of one key
// by age, and with the time in front, that is the order of their ids.
func newUploadID() string {
	var raw [uploadIDBytes]byte
	binary.BigEndian.PutUint64(raw[:], uint64(time.Now().UnixMicro())<<8) // the shift puts it into bytes 0 to 6
	_, _ = rand.Read(raw[7:])                                             // crypto/rand never fails
	return hex.EncodeToString(raw[:])
}

// isUploadID reports whether id has the form that newUploadID returns.
func isUploadID(id string) bool {
	raw, err := hex.DecodeString(id)
	return err == nil && len(raw) == uploadIDBytes
}

func (r *request) uploadID() string { return r.param("uploadId") }

// upload returns a handle for an upload, without looking it up. The upload counts as missing unless it belongs to the
// bucket and the key of the request. Only those were authorized, so an id alone must not give access to another key.
func (r *request) upload(id string) *multipart.Upload {
	return &multipart.Upload{
		Store: r.Store, Tenant: r.Tenant, Bucket: r.bucket, Name: id,
		Owns: func(row *messages.MultipartRow) bool { return row.Key == r.key },
	}
}

// uploadError returns err, with S3's error in place of multipart.ErrNoUpload.
func (r *request) uploadError(err error) error {
	if !errors.Is(err, multipart.ErrNoUpload) {
		return err
	}
	return s3err.New(http.StatusNotFound, "NoSuchUpload", "The specified multipart upload does not exist. The upload "+
		"ID may be invalid, or the upload may have been aborted or completed.").With("UploadId", r.uploadID())
}

// findUpload looks up the upload that the request names, and returns it with its Row set, or NoSuchUpload.
func (r *request) findUpload() (*multipart.Upload, error) {
	if !isUploadID(r.uploadID()) {
		return nil, r.uploadError(multipart.ErrNoUpload)
	}
	upload := r.upload(r.uploadID())
	return upload, r.uploadError(upload.Find(r.ctx))
}

// uploadChecksum returns the checksum that an upload was created with. kind is fullObject or composite. Both results
// are empty if the client has chosen none.
func uploadChecksum(upload *messages.FileRow) (algorithm checksum.Algorithm, kind string) {
	algorithm, known := checksum.Parse(metaAlgorithm.In(upload.Meta))
	if !known {
		return "", ""
	}
	// The default is a composite checksum, but S3 has none for CRC64NVME.
	if algorithm == checksum.CRC64NVME || metaFullObject.In(upload.Meta) != "" {
		return algorithm, fullObject
	}
	return algorithm, composite
}

// addUploadChecksum validates the checksum that CreateMultipartUpload asks for, and stores it for uploadChecksum.
func (r *request) addUploadChecksum(meta *model.Meta) error {
	algorithm, err := r.algorithmIn(sumPrefix + "algorithm")
	if err != nil {
		return err
	}
	kind, err := r.sumKind()
	if err != nil {
		return err
	}
	if kind != "" && algorithm == "" {
		return s3err.InvalidRequest(
			"The x-amz-checksum-type header can only be used with the x-amz-checksum-algorithm header.")
	}
	// The completion reads no content, so a full-object checksum must be computable from those of the parts.
	if (kind == fullObject && !algorithm.Combinable()) || (kind == composite && algorithm == checksum.CRC64NVME) {
		return s3err.InvalidRequest("The %s checksum type cannot be used with the %s checksum algorithm.", kind,
			algorithm)
	}

	if kind == fullObject {
		meta.Set(metaFullObject, "yes")
	}
	meta.Set(metaAlgorithm, string(algorithm))
	return nil
}

// createUpload answers CreateMultipartUpload.
func (r *request) createUpload() error {
	a, err := r.attributes()
	if err != nil {
		return err
	}
	if err := r.addUploadChecksum(&a.meta); err != nil {
		return err
	}

	id := newUploadID()
	r.deferLock(a) // an object lock is for the future object; until then it is only stored, in hidden attributes
	put, err := a.request()
	if err != nil {
		return err
	}

	// The bucket was read from a cache, and may have been deleted since, so the catalog must check it again. A
	// directory that was not created through S3 also serves as a bucket, but has no row that could be checked.
	bucketHasRow := r.record != nil && r.record.row != nil
	file, err := r.Store.BeginMultipart(r.ctx, &messages.ChangeMultipart{
		Tenant: r.Tenant, Upload: r.upload(id).Ref(""), File: multipart.Attributes(put), Key: r.key,
		NeedsBucket: bucketHasRow,
	})
	if model.ReasonOf(err) == model.ReasonNoBucket {
		return errNoBucket(r.bucket)
	}
	if err != nil {
		return err
	}

	algorithm, kind := uploadChecksum(file)
	r.setHeader(sumPrefix+"algorithm", algorithm.Upper())
	r.setHeader(sumPrefix+"type", kind)
	r.describeEncryption(file)
	return r.reply("InitiateMultipartUploadResult", struct{ Bucket, Key, UploadId string }{r.bucket, r.key, id})
}

func (r *request) partNumber() (int, error) {
	number, err := strconv.Atoi(r.param("partNumber"))
	if err != nil || number < 1 || number > maxParts {
		return 0, s3err.InvalidArgument("partNumber", r.param("partNumber"),
			"Part number must be an integer between 1 and %d, inclusive.", maxParts)
	}
	return number, nil
}

// findPart returns the number of the part that a request writes, and its upload.
func (r *request) findPart() (number int, upload *multipart.Upload, err error) {
	if number, err = r.partNumber(); err != nil {
		return 0, nil, err
	}
	upload, err = r.findUpload()
	return number, upload, err
}

// uploadPart answers UploadPart.
func (r *request) uploadPart() error {
	number, upload, err := r.findPart()
	if err != nil {
		return err
	}
	put, err := r.partRequest(upload, r.content)
	if err != nil {
		return err
	}
	part, err := upload.PutPart(r.ctx, multipart.PartName(int32(number)), put)
	if err != nil {
		// If the body was at fault, as with a wrong checksum, report that, and not the store's error about reading it.
		return r.uploadError(r.content.failure(err))
	}
	r.describeEncryption(part)
	r.setHeader("ETag", etagOf(part))
	r.setSum(partSum(part), "") // a part has no checksum type
	return nil
}

// partRequest returns the write that stores body as a part of an upload.
func (r *request) partRequest(upload *multipart.Upload, body *content) (*model.PutRequest, error) {
	if err := beginPartChecksums(upload.Row.File, body); err != nil {
		return nil, err
	}

	// The part gets the encryption of its upload. A customer's key (SSE-C) is never stored, so each part must bring it.
	encryption := upload.Row.File.Encryption.Request()
	if err := r.sse.CheckUpload(encryption); err != nil {
		return nil, err
	}
	customerKey, err := r.sse.Key(encryption)
	if err != nil {
		return nil, err
	}
	encryption.CustomerKey = customerKey
	return body.into(&model.PutRequest{Encryption: encryption})
}

// beginPartChecksums makes the body of a part compute the checksums that the completion will need. It rejects a part
// whose client sends another algorithm than the upload was created with.
func beginPartChecksums(upload *messages.FileRow, body *content) error {
	required, kind := uploadChecksum(upload)
	sent := body.sent.algorithm

	// For a full-object checksum the client may send none with a part, and the node computes it. For a composite one,
	// S3 requires that the client sends it.
	mayOmit := sent == "" && kind != composite
	if required != "" && sent != required && !mayOmit {
		return s3err.InvalidRequest(
			"Checksum Type mismatch occurred, expected checksum Type: %s, actual checksum Type: %s",
			required.Upper(), cmp.Or(strings.ToUpper(string(sent)), "null"))
	}
	body.begin(required)

	// The object of an upload without an algorithm gets the default checksum, CRC64NVME, which is combined from those
	// of its parts. So each part needs that one, too, whatever its client has sent.
	if required == "" && body.sent.algorithm != checksum.Default {
		body.extra = checksum.Default.New()
	}
	return nil
}

// partSum returns the checksum of a part, if its client has sent one or its upload requires one.
func partSum(part *messages.FileRow) sum {
	if part.Digests.GetChecksum() == "" {
		return sum{} // storedSum would show the CRC32C that every file has, which the client has not asked for
	}
	return storedSum(part)
}

// abortUpload answers AbortMultipartUpload.
func (r *request) abortUpload() error {
	upload, err := r.findUpload()
	if err != nil {
		return err
	}
	if text := r.field("x-amz-if-match-initiated-time"); text != "" {
		// A malformed date is the zero time, and fails the condition. S3 ignores a date in the future.
		initiated, _ := parseDate(text)
		if !initiated.Equal(modified(upload.Row.File)) && !initiated.After(time.Now()) {
			return errCondition("If-Match")
		}
	}
	return r.noContent(r.uploadError(upload.Abort(r.ctx)))
}

// partEntry is a part in an XML response.
type partEntry struct {
	PartNumber         int
	LastModified, ETag string `xml:",omitempty"`
	Size               uint64
	Sum                sum
}

// uploadEntry is an upload in an XML response. Within a listing of uploads, an entry without an UploadId stands for a
// common prefix.
type uploadEntry struct {
	Key, UploadId, Initiated, StorageClass string
	Initiator, Owner                       owner
	ChecksumAlgorithm, ChecksumType        string `xml:",omitempty"`
}

func (r *request) describeUpload(id string, upload *messages.MultipartRow) uploadEntry {
	algorithm, kind := uploadChecksum(upload.File)
	return uploadEntry{
		Key: upload.Key, UploadId: id, Initiated: timestamp(modified(upload.File)),
		StorageClass: storageclass.Of(upload.File.Tier), Initiator: *r.owner(), Owner: *r.owner(),
		ChecksumAlgorithm: algorithm.Upper(), ChecksumType: kind,
	}
}

// listParts answers ListParts.
func (r *request) listParts() error {
	after, err := count("part-number-marker", r.param("part-number-marker"), 0)
	if err != nil {
		return err
	}
	limit, err := r.pageSize("max-parts")
	if err != nil {
		return err
	}
	upload, err := r.findUpload()
	if err != nil {
		return err
	}

	out := struct {
		Bucket string
		uploadEntry
		partsPage
	}{r.bucket, r.describeUpload(r.uploadID(), upload.Row), partsPage{PartNumberMarker: after, MaxParts: limit}}
	var parts []*messages.ListedFile
	if limit > 0 { // max-parts=0 asks for an empty page
		// The name of a part is its number, padded with zeros. No part follows a marker of maxParts or more.
		afterName := multipart.PartName(int32(min(after, maxParts)))
		parts, out.IsTruncated, err = upload.Parts(r.ctx, afterName, limit)
		if err != nil {
			return r.uploadError(err)
		}
	}
	for _, part := range parts {
		number, _ := strconv.Atoi(part.Path) // the pieces of a copied part sort before afterName
		entry := partEntry{
			PartNumber: number, LastModified: timestamp(modified(part.Row)), ETag: etagOf(part.Row),
			Size: part.Row.SizeBytes,
		}
		if out.ChecksumAlgorithm != "" {
			entry.Sum = r.visibleSum(part.Row) // empty unless the request has the upload's SSE-C key, if it needs one
		}
		out.Part = append(out.Part, entry)
		out.NextPartNumberMarker = number
	}
	// For an upload without a checksum, this response has the word "null" in both fields, and does not omit them.
	out.ChecksumAlgorithm = cmp.Or(out.ChecksumAlgorithm, "null")
	out.ChecksumType = cmp.Or(out.ChecksumType, "null")
	return r.reply("ListPartsResult", out)
}

// listUploads answers ListMultipartUploads. It lists the uploads of a bucket by key, and then by age. The markers are
// only a position in that order, so the upload that they name may have ended.
func (r *request) listUploads() error {
	page, err := r.newListing("max-uploads")
	if err != nil {
		return err
	}
	// Without a key-marker, S3 ignores the upload-id-marker.
	marker := uploadEntry{Key: r.param("key-marker"), UploadId: r.param("upload-id-marker")}
	if marker.Key != "" && marker.UploadId != "" && !isUploadID(marker.UploadId) {
		return s3err.InvalidArgument("upload-id-marker", marker.UploadId, "Invalid uploadId marker")
	}
	found, err := r.uploadsAfter(&page, marker)
	if err != nil {
		return err
	}

	out := struct {
		Bucket, KeyMarker, UploadIdMarker, NextKeyMarker, NextUploadIdMarker string
		MaxUploads                                                           int
		*listing
		Upload []uploadEntry
	}{
		Bucket: r.bucket, KeyMarker: page.encode(marker.Key), UploadIdMarker: marker.UploadId, MaxUploads: page.most,
		listing: &page,
	}
	page.IsTruncated = len(found) > page.most
	for _, entry := range found[:min(len(found), page.most)] {
		if page.IsTruncated { // the next page continues after the last entry
			out.NextKeyMarker = page.encode(entry.Key)
			out.NextUploadIdMarker = entry.UploadId
		}
		if entry.UploadId == "" {
			page.addPrefix(entry.Key)
			continue
		}
		entry.Key = page.encode(entry.Key)
		out.Upload = append(out.Upload, entry)
	}
	return r.reply("ListMultipartUploadsResult", out)
}

// uploadsAfter returns the first entries of a listing that follow marker, in order. It returns up to one more than the
// page holds, so that the caller can tell whether the page is truncated.
//
// The catalog orders uploads by id, and not by key, so each page of the listing must scan all uploads of the bucket. To
// bound its memory, the scan keeps only the entries that come first so far.
func (r *request) uploadsAfter(page *listing, marker uploadEntry) (found []uploadEntry, err error) {
	cursor := ""
	for {
		stored, err := messages.Ask(r.ctx, r.Store, r.Tenant, &messages.UploadsQuery{Bucket: r.bucket, After: cursor})
		if err != nil {
			return nil, err
		}
		for _, upload := range stored.Uploads {
			entry := r.describeUpload(upload.Ref.Name, upload.Row)
			// A key with the delimiter after the prefix is listed as a common prefix. That comes before the test of the
			// marker, so that a page which ends with a common prefix is not followed by the same one again.
			rest, hasPrefix := strings.CutPrefix(entry.Key, page.prefix)
			if head, _, grouped := strings.Cut(rest, page.delimiter); grouped && page.delimiter != "" {
				entry = uploadEntry{Key: page.prefix + head + page.delimiter}
			}
			if hasPrefix && entry.follows(marker) && r.showsUpload(upload.Row.Path, page.prefix) {
				found = append(found, entry)
			}
		}

		slices.SortFunc(found, func(a, b uploadEntry) int {
			return cmp.Or(strings.Compare(a.Key, b.Key), strings.Compare(a.UploadId, b.UploadId))
		})
		found = slices.Compact(found) // the uploads below one common prefix are one entry
		found = found[:min(len(found), page.most+1)]

		cursor = stored.Next
		if cursor == "" {
			return found, nil
		}
	}
}

// follows reports whether an entry comes after a marker. A marker without an id skips all uploads of its key.
func (e uploadEntry) follows(marker uploadEntry) bool {
	if e.Key != marker.Key {
		return e.Key > marker.Key
	}
	return marker.UploadId != "" && e.UploadId > marker.UploadId
}

// showsUpload reports whether a listing with a prefix may show an upload to path. The caller must have a right to see
// the path. An upload into a staging area, a hidden directory for the files of a future release, is shown only if the
// prefix lies within that area.
func (r *request) showsUpload(path, prefix string) bool {
	return r.isVisible(path) && model.StagingOf(path) == model.StagingOf(prefixOf(r.bucket, prefix))
}
