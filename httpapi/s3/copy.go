package s3

import (
	"cmp"
	"maps"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/checksum"
	"tiercel/httpapi/s3/s3err"
	"tiercel/messages"
)

// copyTries bounds the attempts at a copy whose source is replaced meanwhile.
const copyTries = 8

type copyResult struct {
	ETag, LastModified string
	Sum                sum
	ChecksumType       string `xml:",omitempty"`
}

// copying is a CopyObject.
type copying struct {
	*request
	wanted                     *attributes
	replacesMeta, replacesTags bool
	algorithm                  checksum.Algorithm // "": that of the source
	shares                     bool               // the copy may refer to the records of its source
}

// copyObject stores the content of one object as another. A copy onto itself changes only the attributes, unless
// it also changes the encryption.
func (r *request) copyObject() (err error) {
	c := &copying{request: r, shares: true}
	if c.replacesMeta, err = r.replaces("metadata"); err != nil {
		return err
	}
	if c.replacesTags, err = r.replaces("tagging"); err != nil {
		return err
	}
	if c.algorithm, err = r.algorithmIn(sumPrefix + "algorithm"); err != nil {
		return err
	}
	if c.wanted, err = r.attributes(); err != nil {
		return err
	}
	row, err := c.copy()
	// Sharing fails if the source is replaced before the copy is committed. Copying its bytes does not.
	for try := 1; try < copyTries && (changed(err) || isNotFound(err)); try++ {
		c.shares, r.source = try < 2, nil
		if err = r.authorize(); err == nil {
			err = r.issuePermit(r.source, model.ActionRead, true)
		}
		if err == nil {
			row, err = c.copy()
		}
	}
	if err != nil {
		return err
	}
	r.setHeader(headerVersion, versionHeader(row))
	r.setHeader("x-amz-copy-source-version-id", versionHeader(r.source.row))
	r.describeEncryption(row)
	stored := storedSum(row)
	return r.reply("CopyObjectResult", copyResult{etagOf(row), timestamp(modified(row)), stored, stored.kind()})
}

// replaces reports whether a directive is REPLACE.
func (r *request) replaces(what string) (bool, error) {
	field := "x-amz-" + what + "-directive"
	directive := r.field(field)
	if directive != "" && directive != "COPY" && directive != "REPLACE" {
		return false, s3err.InvalidArgument(field, directive, "Unknown %s directive.", what)
	}
	return directive == "REPLACE", nil
}

// sourceRow returns the row of the source of a copy, if it meets the conditions of the request.
func (r *request) sourceRow() (*messages.FileRow, error) {
	if err := r.enter(r.source.address, true); err != nil {
		return nil, err
	}
	row, err := r.readable(r.source)
	if err != nil {
		return nil, err
	}
	fresh, err := r.checkRead(fieldCopySource+"-", row)
	if fresh {
		err = errCondition(fieldCopySource + "-If-None-Match")
	}
	return row, err
}

func (c *copying) copy() (*messages.FileRow, error) {
	row, err := c.sourceRow()
	if err != nil {
		return nil, err
	}
	algorithm := cmp.Or(c.algorithm, storedSum(row).algorithm)
	sameSum, a := algorithm == storedSum(row).algorithm, c.merge(row)
	req, err := a.request()
	if err == nil {
		err = c.addConditions(req)
	}
	if err != nil {
		return nil, err
	}
	inPlace := c.source.path == a.path && a.keepsTier(row) && sameSum
	if inPlace {
		if inPlace, err = c.keepsEncryption(row); err != nil {
			return nil, err
		}
	}
	if inPlace {
		switch same := !c.replacesMeta && !c.replacesTags && c.wanted.meta.System[metaRedirect] == ""; {
		case same && c.source.version == "" && c.field(fieldStorageClass) == "":
			return nil, s3err.InvalidRequest("This copy request is illegal because it is trying to copy an object to " +
				"itself without changing the object's metadata, storage class, website redirect location or " +
				"encryption attributes.")
		case req.MustNotExist || req.IfMatch: // only an ordinary copy checks conditions when it is applied
		case !row.Old():
			return c.change(row, req)
		case same && !a.public && a.lock == model.Lock{}:
			// While versioning is suspended a restore is rejected, and S3 wants an ordinary copy.
			if restored, err := c.restore(row); model.CodeOf(err) != model.CodeConflict {
				return restored, err
			}
		}
	}
	return c.copyContent(row, algorithm, req)
}

// keepsTier reports whether a copy of a row onto itself can keep the row's tier, and the tier that was asked for.
func (a *attributes) keepsTier(row *messages.FileRow) bool {
	if row.TierAsked != 0 {
		return uint32(a.tier) == row.TierAsked
	}
	return a.namedTier() == model.TierUnset || uint32(a.namedTier()) == row.Tier
}

// keepsEncryption reports whether a copy of a row onto itself needs no new encryption, by its request or by its rule.
func (c *copying) keepsEncryption(row *messages.FileRow) (bool, error) {
	if c.wanted.encryption.Mode != model.NotEncrypted || row.NeedsCustomerKey() {
		return false, nil
	}
	rule, err := c.encodingRule(c.wanted.path)
	return !rule.GetEncrypt() || row.Encryption != nil && row.Encryption.KeyName == rule.KeyName, err
}

// merge returns the attributes of the copy of a row. A redirect and an ACL are never copied.
func (c *copying) merge(row *messages.FileRow) *attributes {
	a, old := *c.wanted, model.DecodeMeta(row.Meta)
	if a.meta.System = maps.Clone(a.meta.System); !c.replacesMeta {
		a.contentType, a.meta.User, a.meta.Headers = row.ContentType, old.User, old.Headers
	}
	if !c.replacesTags {
		a.meta.Set(metaTags, old.System[metaTags])
	}
	for _, key := range contentKeys {
		a.meta.Set(key, old.System[key])
	}
	return &a
}

// copyContent stores req with the content of a row. A copy counts as stored in one piece, so its sums are computed
// unless the source was stored like that, with the same algorithm, and neither has a customer's key.
func (c *copying) copyContent(
	row *messages.FileRow, algorithm checksum.Algorithm, req *model.PutRequest,
) (*messages.FileRow, error) {
	body, err := c.source.permit.Reader(c.ctx, c.Store, c.source.path, row, 0, row.SizeBytes)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	req.Size, req.Checksum, req.Body, req.Inherited = int64(row.SizeBytes), &row.Crc32C, body, row.Encryption.Request()
	keyed := row.NeedsCustomerKey() || req.Encryption.CustomerKey != nil
	if c.shares && !keyed {
		req.CopyOf = c.source.permit.Shared(c.source.path, row)
	}
	if c.source.path == req.Path && c.source.version == "" { // it must not undo a write that came in between
		req.Source, req.SourceVersion = req.Path, row.Version
	}
	if !keyed && row.Digests.ETag() != "" && partCount(row) == 0 && algorithm == storedSum(row).algorithm {
		req.Digests = row.Digests.Request()
		return c.put(req)
	}
	for _, key := range contentKeys {
		delete(req.Meta, string(key))
	}
	if algorithm == checksum.SHA256 && row.LinkStamp != nil && row.SHA256() == nil {
		req.CopyOf = nil // the peer could replace the records of this version while they are hashed
	}
	summed := &content{body: body, size: req.Size}
	summed.begin(algorithm)
	return c.putContent(summed, req)
}

// change replaces the attributes of a file.
func (c *copying) change(row *messages.FileRow, req *model.PutRequest) (*messages.FileRow, error) {
	return c.compose(&messages.ComposeFile{
		OwnVersion: row.Version,
		File: &messages.FileAttributes{
			Tenant: c.Tenant, Path: req.Path, Tier: row.Tier, TierAsked: row.TierAsked, ContentType: req.ContentType,
			Meta: req.Meta, SizeBytes: row.SizeBytes, Crc32C: row.Crc32C, Lock: messages.LockOf(req.Lock),
			Digests: row.Digests, Public: req.Public, Encryption: row.Encryption,
		},
	})
}

// restore makes an old version the current one, as a new version. Its content is not copied.
func (c *copying) restore(row *messages.FileRow) (*messages.FileRow, error) {
	result, err := c.Store.ChangeVersion(c.ctx, &messages.ChangeVersion{
		Tenant: c.Tenant, Path: c.source.path, VersionId: row.VersionID(), Action: messages.ChangeVersion_RESTORE,
	})
	if err != nil {
		return nil, err
	}
	return &messages.FileRow{
		Version: result.Version, Versioned: result.Versioned, ModifiedUnixMs: result.ModifiedUnixMs, Crc32C: row.Crc32C,
		Digests: row.Digests, Encryption: row.Encryption,
	}, nil
}

// copyPart stores a range of an object as a part of an upload.
func (r *request) copyPart() error {
	number, upload, err := r.findPart()
	if err != nil {
		return err
	}
	row, err := r.sourceRow()
	if err != nil {
		return err
	}
	s, err := parseSourceRange(r.field(fieldCopySource+"-range"), row.SizeBytes)
	if err != nil {
		return err
	}
	body, err := r.source.permit.Reader(r.ctx, r.Store, r.source.path, row, s.from, s.length)
	if err != nil {
		return err
	}
	defer body.Close()
	algorithm, _ := announced(upload.Row.File)
	part, err := r.putPart(upload, number, &content{body: body, size: int64(s.length), sent: sum{algorithm: algorithm}})
	if err != nil {
		return err
	}
	r.setHeader("x-amz-copy-source-version-id", versionHeader(row))
	return r.reply("CopyPartResult",
		copyResult{ETag: etagOf(part), LastModified: timestamp(modified(part)), Sum: partSum(part)})
}

// parseSourceRange reads x-amz-copy-source-range. Unlike Range, it must be valid and lie within the source.
func parseSourceRange(header string, size uint64) (span, error) {
	const field = fieldCopySource + "-range"
	if header == "" {
		return span{0, size}, nil
	}
	spec, inBytes := strings.CutPrefix(header, "bytes=")
	first, last, ranged := strings.Cut(spec, "-")
	from, badFirst := strconv.ParseUint(first, 10, 63)
	to, badLast := strconv.ParseUint(cmp.Or(last, strconv.FormatUint(max(size, from+1)-1, 10)), 10, 63)
	switch {
	case !inBytes || !ranged || badFirst != nil || badLast != nil || to < from:
		return span{}, s3err.InvalidArgument(field, header, "The %s value must be of the form bytes=first-last where "+
			"first and last are the zero-based offsets of the first and last bytes to copy", field)
	case to >= size:
		return span{}, s3err.InvalidArgument(field, header,
			"Range specified is not valid for source object of size: %d", size)
	}
	return span{from, to - from + 1}, nil
}
