package s3

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/checksum"
	"tiercel/httpapi/s3/s3err"
	"tiercel/internal/data/multipart"
	"tiercel/messages"
)

const minPartBytes = 5 << 20 // of all parts but the last

// namedPart is an entry in the list of parts of a CompleteMultipartUpload.
type namedPart struct {
	PartNumber *int32
	ETag       *string
	Sums       []struct {
		XMLName xml.Name
		Value   string `xml:",chardata"`
	} `xml:",any"`
}

// completion is a CompleteMultipartUpload.
type completion struct {
	*request
	upload *multipart.Upload
	target string
	named  []namedPart
	md5    []byte // of the MD5s of the named parts
	sent   sum    // of the object
	kind   string // of that checksum, or ""
	size   int64  // -1: not given
}

// completeUpload makes an object of the parts of an upload. They are not copied. A repeated request succeeds again.
func (r *request) completeUpload() error {
	c, err := r.readCompletion()
	if err != nil {
		return err
	}
	if !isUploadID(r.uploadID()) {
		return r.uploadError(multipart.ErrNoUpload)
	}
	c.upload = r.upload(r.uploadID())
	row, err := c.upload.Complete(r.ctx,
		multipart.Completion{Path: c.target, ID: r.uploadID(), Choose: c.choose, Verify: c.verifyRepeat})
	// A part whose content has been lost is reported as InvalidPart, like one that was never uploaded.
	lost := multipart.LostPart(err)
	if i := slices.IndexFunc(c.named, func(p namedPart) bool { return *p.PartNumber == lost }); lost != 0 && i >= 0 {
		return c.errPart(&c.named[i])
	}
	if err != nil {
		return r.uploadError(err)
	}
	r.describeEncryption(row)
	r.setHeader(headerVersion, versionHeader(row))
	return r.reply("CompleteMultipartUploadResult", struct {
		Location, Bucket, Key, ETag string
		Sum                         sum
		ChecksumType                string
	}{r.location(), r.bucket, r.key, etagOf(row), r.visibleSum(row), storedSum(row).kind()})
}

func (r *request) readCompletion() (c *completion, err error) {
	var in struct{ Part []namedPart }
	if r.decode("CompleteMultipartUpload", &in) != nil || len(in.Part) == 0 || len(in.Part) > maxParts {
		return nil, s3err.MalformedXML
	}
	c = &completion{request: r, named: in.Part, size: -1}
	sums := md5.New()
	for _, p := range in.Part {
		if p.PartNumber == nil || p.ETag == nil {
			return nil, s3err.MalformedXML
		}
		sum, _ := hex.DecodeString(strings.Trim(*p.ETag, `"`)) // a malformed one matches no part
		sums.Write(sum)
	}
	c.md5 = sums.Sum(nil)
	if text := r.field("x-amz-mp-object-size"); text != "" {
		if c.size, err = strconv.ParseInt(text, 10, 64); err != nil {
			return nil, s3err.InvalidRequest("Value for x-amz-mp-object-size header is invalid: '%s'", text)
		} else if c.size < 0 {
			return nil, s3err.InvalidRequest("Value for x-amz-mp-object-size header is less than zero: '%s'", text)
		}
	}
	if c.sent, err = r.sentSum(true); err != nil {
		return nil, err
	}
	if c.kind, err = r.sumKind(); err != nil {
		return nil, err
	}
	c.target, err = pathOf(r.bucket, r.key)
	return c, err
}

// verifyRepeat is called if an earlier request has already completed the upload as the object made. The request is a
// repeat only if it names the same parts. For any other request the upload no longer exists.
func (c *completion) verifyRepeat(made *messages.ListedFile) error {
	if !bytes.Equal(made.Row.Digests.GetMd5(), c.md5) || partCount(made.Row) != len(c.named) {
		return multipart.ErrNoUpload
	}
	return c.sse.CheckUpload(made.Row.Encryption.Request())
}

// choose returns the parts that the client names, and gives their object its ETag, checksum, layout and conditions.
func (c *completion) choose(file *messages.FileAttributes, stored multipart.Parts) (multipart.Parts, error) {
	upload := c.upload.Row.File
	if err := c.sse.CheckUpload(upload.Encryption.Request()); err != nil {
		return nil, err
	}
	if upload.Public { // the bucket's settings may have changed since the upload began
		if err := c.record.allowsPublicACL(); err != nil {
			return nil, err
		}
	}
	parts, chosen, err := c.chooseParts(upload, stored)
	if err != nil {
		return nil, err
	}
	if size, _ := parts.Sum(); c.size >= 0 && c.size != int64(size) {
		return nil, s3err.InvalidRequest(
			"The provided 'x-amz-mp-object-size' header value %d does not match what was computed: %d", size, c.size)
	}
	whole, err := c.wholeSum(upload, chosen)
	if err != nil {
		return nil, err
	}
	// The upload has kept the object's lock and its choice of checksum in hidden attributes. The object has fields for
	// both, so those attributes are removed.
	file.Lock = deferredLock(upload)
	meta := model.DecodeMeta(file.Meta)
	for _, key := range []model.SystemKey{
		metaAlgorithm, metaFullObject, metaLockMode, metaLockUntil, metaLegalHold, metaAdminHold,
	} {
		meta.Set(key, "")
	}
	// As in S3, the ETag is made of the MD5 of the parts' MD5s and their number.
	file.Digests = &messages.Digests{
		Md5: c.md5, Parts: uint32(len(c.named)), ChecksumAlgorithm: string(whole.algorithm), Checksum: whole.value,
	}
	if file.Meta, err = meta.Encode(); err != nil {
		return nil, err
	}
	// The checksums of the parts are kept only if the client has chosen an algorithm for the upload.
	addLayout(file.Meta, chosen, metaAlgorithm.In(upload.Meta) != "")
	// req is never sent. It only receives the conditions, which the catalog checks when it commits the object.
	req := &model.PutRequest{Path: c.target}
	err = c.addConditions(req)
	file.Conditions = &messages.Conditions{MustNotExist: req.MustNotExist, Versions: req.Versions}
	return parts, err
}

func (c *completion) errPart(p *namedPart) error {
	return s3err.New(http.StatusBadRequest, "InvalidPart", "One or more of the specified parts could not be found.  "+
		"The part may not have been uploaded, or the specified entity tag may not match the part's entity tag.").
		With("UploadId", c.uploadID()).With("PartNumber", *p.PartNumber).With("ETag", *p.ETag)
}

// chooseParts returns the stored parts that a client names, if they are as it describes them.
func (c *completion) chooseParts(
	upload *messages.FileRow, stored multipart.Parts,
) (parts multipart.Parts, chosen []*messages.FileRow, err error) {
	if _, kind := uploadChecksum(upload); c.kind != "" && kind != "" && c.kind != kind {
		return nil, nil, s3err.InvalidRequest("The upload was created using the %s checksum mode. The complete "+
			"request must use the same checksum mode.", kind)
	}
	byName := make(map[string]*messages.ListedFile, len(stored))
	last := int32(0)
	for _, part := range stored {
		byName[part.Path] = part
	}
	for i, p := range c.named {
		switch {
		case *p.PartNumber < 1:
			return nil, nil, s3err.InvalidArgument("PartNumber", fmt.Sprint(*p.PartNumber),
				"PartNumber must be >= 1")
		case *p.PartNumber <= last:
			return nil, nil, s3err.New(http.StatusBadRequest, "InvalidPartOrder",
				"The list of parts was not in ascending order. Parts must be ordered by part number.")
		}
		last = *p.PartNumber
		part := byName[multipart.PartName(last)]
		row := part.GetRow()
		if row == nil || strings.Trim(*p.ETag, `"`) != row.Digests.ETag() {
			return nil, nil, c.errPart(&p)
		}
		if err := c.checkPartSum(&p, upload, row); err != nil {
			return nil, nil, err
		}
		if i < len(c.named)-1 && row.SizeBytes < minPartBytes {
			return nil, nil, s3err.EntityTooSmall.With("ProposedSize", row.SizeBytes).
				With("MinSizeAllowed", minPartBytes)
		}
		parts = append(parts, part)
		chosen = append(chosen, row)
	}
	return parts, chosen, nil
}

// checkPartSum compares the checksum that a client names for a part with the stored one.
func (c *completion) checkPartSum(p *namedPart, upload, row *messages.FileRow) error {
	var sent sum
	for _, element := range p.Sums {
		algorithm, known := checksum.Parse(strings.TrimPrefix(element.XMLName.Local, "Checksum"))
		if !known || element.Value == "" {
			continue
		}
		if sent.value != "" || !algorithm.Valid(element.Value) {
			return s3err.InvalidArgument("Checksum", element.Value,
				"Invalid Base64 or multiple checksums present in request")
		}
		sent = sum{algorithm, element.Value}
	}
	switch wanted, kind := uploadChecksum(upload); {
	case sent.value == "" && kind == composite:
		return s3err.InvalidRequest("The upload was created using a %s checksum. The complete request must include "+
			"the checksum for each part. It was missing for part %d in the request.", wanted, *p.PartNumber)
	case sent.value == "":
	case wanted != "" && sent.algorithm != wanted:
		return s3err.New(http.StatusBadRequest, "BadDigest",
			"The %s you specified for part %d did not match what we received.", sent.algorithm, *p.PartNumber)
	// A checksum of an algorithm that was not stored for the part cannot be compared, and is ignored.
	case sent.algorithm == storedSum(row).algorithm && sent != storedSum(row):
		return c.errPart(p)
	}
	return nil
}

// wholeSum computes the checksum of an object from its parts. If the upload was created with a checksum, the one in the
// request must match.
func (c *completion) wholeSum(upload *messages.FileRow, chosen []*messages.FileRow) (whole sum, err error) {
	wanted, kind := uploadChecksum(upload)
	whole.algorithm = cmp.Or(wanted, checksum.Default)
	parts := make([]checksum.Part, len(chosen))
	for i, row := range chosen {
		stored := storedSum(row)
		// In an upload without an algorithm, each part may have another one. Such a part also has the default checksum,
		// CRC64NVME (beginPartChecksums).
		if stored.algorithm != whole.algorithm {
			stored.value = row.Digests.GetCrc64()
		}
		if parts[i] = (checksum.Part{Sum: stored.value, Size: row.SizeBytes}); stored.value == "" {
			return sum{}, nil // the part was not stored through S3
		}
	}
	join := whole.algorithm.Combine
	suffix := ""
	if kind == composite {
		join = whole.algorithm.Composite
		suffix = fmt.Sprint("-", len(parts))
	}
	if whole.value, err = join(parts); err != nil {
		return sum{}, err
	}
	sent := sum{c.sent.algorithm, strings.TrimSuffix(c.sent.value, suffix)} // the suffix is optional
	if wanted != "" && sent.value != "" && sent != whole {
		return sum{}, errBadSum(sent.algorithm)
	}
	whole.value += suffix
	return whole, nil
}
