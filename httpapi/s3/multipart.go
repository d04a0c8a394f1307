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

// The record of an upload has the attributes of the future object, and these.
const (
	metaAlgorithm model.SystemKey = model.MetaHidden + "kind" // required of each part's checksum; empty: any
	metaFull      model.SystemKey = model.MetaHidden + "full" // the object's checksum is not a composite one
)

const (
	maxParts      = model.MaxComposeParts
	uploadIDBytes = 16
)

func isUploadID(id string) bool {
	raw, err := hex.DecodeString(id)
	return err == nil && len(raw) == uploadIDBytes
}

func (r *request) uploadID() string { return r.param("uploadId") }

// upload returns an upload without looking it up. It must belong to the bucket and key that were authorized.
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

// findUpload returns the request's upload with its record.
func (r *request) findUpload() (*multipart.Upload, error) {
	if !isUploadID(r.uploadID()) {
		return nil, r.uploadError(multipart.ErrNoUpload)
	}
	u := r.upload(r.uploadID())
	return u, r.uploadError(u.Find(r.ctx))
}

// announced returns the checksum that an upload was created with; both are empty if it has none.
func announced(upload *messages.FileRow) (algorithm checksum.Algorithm, kind string) {
	switch algorithm, known := checksum.Parse(metaAlgorithm.In(upload.Meta)); {
	case !known:
		return "", ""
	case algorithm == checksum.CRC64NVME || metaFull.In(upload.Meta) != "":
		return algorithm, fullObject
	default:
		return algorithm, composite
	}
}

// addAnnounced adds the checksum that CreateMultipartUpload asks for to the record of the upload.
func (r *request) addAnnounced(meta *model.Meta) error {
	algorithm, badAlgorithm := r.algorithmIn(sumPrefix + "algorithm")
	kind, badKind := r.sumKind()
	switch {
	case badAlgorithm != nil || badKind != nil:
		return cmp.Or(badAlgorithm, badKind)
	case kind != "" && algorithm == "":
		return s3err.InvalidRequest(
			"The x-amz-checksum-type header can only be used with the x-amz-checksum-algorithm header.")
	case kind == fullObject && !algorithm.Combinable(), kind == composite && algorithm == checksum.CRC64NVME:
		return s3err.InvalidRequest("The %s checksum type cannot be used with the %s checksum algorithm.", kind,
			algorithm)
	case kind == fullObject:
		meta.Set(metaFull, "yes")
	}
	meta.Set(metaAlgorithm, string(algorithm))
	return nil
}

// fixEncryption gives a new upload the encryption of its rule, unless it asks for one, and checks the key.
func (r *request) fixEncryption(a *attributes) error {
	switch a.encryption.Mode {
	case model.WithCustomerKey:
		return nil
	case model.NotEncrypted:
		rule, err := r.encodingRule(a.path)
		if err != nil || !rule.GetEncrypt() {
			return err
		}
		a.encryption = model.Encryption{Mode: model.WithNamedKey, KeyName: rule.KeyName}
		if rule.KeyName == "" {
			a.encryption.Mode = model.WithDefaultKey
		}
	}
	return r.Store.CheckKey(r.ctx, r.Tenant, a.encryption.KeyName)
}

func (r *request) createUpload() error {
	a, err := r.attributes()
	if err == nil {
		err = r.addAnnounced(&a.meta)
	}
	if err == nil {
		err = r.fixEncryption(a)
	}
	if err != nil {
		return err
	}
	tier := a.namedTier()
	if tier == model.TierUnset {
		status, err := r.Store.Cluster(r.ctx)
		if err != nil {
			return err
		}
		tier, _ = r.Store.TierOf(status.GetCluster().GetTiers(), a.path)
	}
	var raw [uploadIDBytes]byte
	binary.BigEndian.PutUint64(raw[:], uint64(time.Now().UnixMicro())<<8) // ids sort by age
	_, _ = rand.Read(raw[7:])                                             // never fails (crypto/rand)
	id := hex.EncodeToString(raw[:])
	r.deferLock(a)
	req, err := a.request()
	if err != nil {
		return err
	}
	u := r.upload(id)
	req.Placed = tier
	_, err = u.Begin(r.ctx,
		multipart.Target{File: multipart.Attributes(req), Key: r.key, NeedsBucket: r.record != nil &&
			r.record.row != nil})
	if model.ReasonOf(err) == model.ReasonNoBucket {
		return errNoBucket(r.bucket)
	}
	if err != nil {
		return err
	}
	algorithm, kind := announced(u.Row.File)
	r.setHeader(sumPrefix+"algorithm", algorithm.Upper())
	r.setHeader(sumPrefix+"type", kind)
	r.describeEncryption(u.Row.File)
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
	if number, err = r.partNumber(); err == nil {
		upload, err = r.findUpload()
	}
	return number, upload, err
}

func (r *request) uploadPart() error {
	number, upload, err := r.findPart()
	if err != nil {
		return err
	}
	part, err := r.putPart(upload, number, r.content)
	if err != nil {
		return err
	}
	r.setHeader("ETag", etagOf(part))
	r.setSum(partSum(part), "")
	return nil
}

// putPart stores a part. It takes the place of an earlier one of its number.
func (r *request) putPart(u *multipart.Upload, number int, c *content) (*messages.FileRow, error) {
	wanted, kind := announced(u.Row.File)
	if sent := c.sent.algorithm; wanted != "" && sent != wanted && (sent != "" || kind == composite) {
		return nil, s3err.InvalidRequest(
			"Checksum Type mismatch occurred, expected checksum Type: %s, actual checksum Type: %s",
			wanted.Upper(), cmp.Or(strings.ToUpper(string(sent)), "null"))
	}
	if c.begin(wanted); wanted == "" && c.sent.algorithm != checksum.Default {
		c.extra = checksum.Default.New()
	}
	e := u.Row.File.Encryption.Request()
	key, err := r.sse.Key(e)
	if err := cmp.Or(r.sse.CheckUpload(e), err); err != nil {
		return nil, err
	}
	e.CustomerKey = key
	req, err := c.into(&model.PutRequest{Encryption: e})
	if err != nil {
		return nil, err
	}
	row, err := u.PutPart(r.ctx, multipart.PartName(int32(number)), req)
	if err != nil {
		return nil, r.uploadError(c.failure(err))
	}
	r.describeEncryption(row)
	return row, nil
}

// partSum returns the checksum of a part, if its client sent or announced one.
func partSum(part *messages.FileRow) sum {
	if part.Digests.GetChecksum() == "" {
		return sum{}
	}
	return storedSum(part)
}

func (r *request) abortUpload() error {
	upload, err := r.findUpload()
	if err != nil {
		return err
	}
	if text := r.field("x-amz-if-match-initiated-time"); text != "" {
		at, _ := parseDate(text)
		if !at.Equal(modified(upload.Row.File)) && !at.After(time.Now()) { // S3 ignores the future
			return errCondition("If-Match")
		}
	}
	return r.noContent(r.uploadError(upload.Abort(r.ctx)))
}

type partEntry struct {
	PartNumber         int
	LastModified, ETag string `xml:",omitempty"`
	Size               uint64
	Sum                sum
}

// uploadEntry describes an upload. In firstUploads one without an id is a common prefix.
type uploadEntry struct {
	Key, UploadId, Initiated, StorageClass string
	Initiator, Owner                       owner
	ChecksumAlgorithm, ChecksumType        string `xml:",omitempty"`
}

func (r *request) describeUpload(id string, upload *messages.MultipartRow) uploadEntry {
	row := upload.File
	algorithm, kind := announced(row)
	return uploadEntry{
		upload.Key, id, timestamp(modified(row)), storageclass.Of(row.Tier), *r.owner(), *r.owner(),
		algorithm.Upper(), kind,
	}
}

func (r *request) listParts() error {
	after, badMarker := count("part-number-marker", r.param("part-number-marker"), 0)
	most, badSize := r.pageSize("max-parts")
	if err := cmp.Or(badMarker, badSize); err != nil {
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
	}{r.bucket, r.describeUpload(r.uploadID(), upload.Row), partsPage{PartNumberMarker: after, MaxParts: most}}
	var parts []*messages.ListedFile
	if most > 0 {
		parts, out.IsTruncated, err = upload.Parts(r.ctx, multipart.PartName(int32(min(after, maxParts))), most)
		if err != nil {
			return r.uploadError(err)
		}
	}
	for _, part := range parts {
		out.NextPartNumberMarker, _ = strconv.Atoi(part.Path) // only putPart names these parts
		entry := partEntry{
			PartNumber: out.NextPartNumberMarker, LastModified: timestamp(modified(part.Row)), ETag: etagOf(part.Row),
			Size: part.Row.SizeBytes,
		}
		if out.ChecksumAlgorithm != "" {
			entry.Sum = r.visibleSum(part.Row)
		}
		out.Part = append(out.Part, entry)
	}
	out.ChecksumAlgorithm, out.ChecksumType = cmp.Or(out.ChecksumAlgorithm, "null"), cmp.Or(out.ChecksumType, "null")
	return r.reply("ListPartsResult", out)
}

// listUploads lists the uploads of a bucket, by key and then by age. A marker is a position in that order: its upload
// may have ended.
func (r *request) listUploads() error {
	l, err := r.newListing("max-uploads")
	if err != nil {
		return err
	}
	after := uploadEntry{Key: r.param("key-marker"), UploadId: r.param("upload-id-marker")}
	if after.Key != "" && after.UploadId != "" && !isUploadID(after.UploadId) {
		return s3err.InvalidArgument("upload-id-marker", after.UploadId, "Invalid uploadId marker")
	}
	found, err := r.firstUploads(&l, after)
	if err != nil {
		return err
	}
	out := struct {
		Bucket, KeyMarker, UploadIdMarker, NextKeyMarker, NextUploadIdMarker string
		MaxUploads                                                           int
		*listing
		Upload []uploadEntry
	}{Bucket: r.bucket, KeyMarker: l.encode(after.Key), UploadIdMarker: after.UploadId, MaxUploads: l.most, listing: &l}
	l.IsTruncated = len(found) > l.most
	for _, u := range found[:min(len(found), l.most)] {
		if l.IsTruncated {
			out.NextKeyMarker, out.NextUploadIdMarker = l.encode(u.Key), u.UploadId
		}
		if u.UploadId == "" {
			l.addPrefix(u.Key)
			continue
		}
		u.Key = l.encode(u.Key)
		out.Upload = append(out.Upload, u)
	}
	return r.reply("ListMultipartUploadsResult", out)
}

// firstUploads returns the entries of a page, and one more if there is one. Uploads into a staging area are listed
// only within it.
func (r *request) firstUploads(l *listing, after uploadEntry) (found []uploadEntry, err error) {
	for next := ""; ; {
		page, err := messages.Ask(r.ctx, r.Store, r.Tenant, &messages.UploadsQuery{Bucket: r.bucket, After: next})
		if err != nil {
			return nil, err
		}
		for _, listed := range page.Uploads {
			u := r.describeUpload(listed.Ref.Name, listed.Row)
			rest, wanted := strings.CutPrefix(u.Key, l.prefix)
			if head, _, grouped := strings.Cut(rest, l.delimiter); grouped && l.delimiter != "" {
				u = uploadEntry{Key: l.prefix + head + l.delimiter}
			}
			follows := u.Key > after.Key || u.Key == after.Key && after.UploadId != "" && u.UploadId > after.UploadId
			if wanted && follows && r.isVisible(listed.Row.Path) &&
				model.StagingOf(listed.Row.Path) == model.StagingOf(prefixOf(r.bucket, l.prefix)) {
				found = append(found, u)
			}
		}
		slices.SortFunc(found, func(a, b uploadEntry) int {
			return cmp.Or(strings.Compare(a.Key, b.Key), strings.Compare(a.UploadId, b.UploadId))
		})
		found = slices.Compact(found)
		found = found[:min(len(found), l.most+1)]
		if next = page.Next; next == "" {
			return found, nil
		}
	}
}
