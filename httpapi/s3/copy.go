package s3

import (
	"cmp"
	"maps"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/checksum"
	"tiercel/httpapi/s3/s3err"
	"tiercel/internal/data/multipart"
	"tiercel/messages"
)

// This file has CopyObject and UploadPartCopy. Both run after the request has been authorized for its target and for
// its source, r.source. A row is the catalog's entry for one version of a file.
//
// CopyObject takes the cheapest of four ways that gives the result which S3 prescribes:
//
//   - A copy of the current version onto itself replaces only the attributes (changeAttributes).
//   - A copy of an old version onto its own key, without changes, restores it as the current version (restore).
//   - Any other copy is a new file (copyContent). It refers to the stored records of its source, if it can.
//   - Otherwise that new file gets the bytes of the source, read and written again.
//
// UploadPartCopy refers to the records that lie within its range, if it can, and writes only the rest. It reads the
// range for the part's ETag and checksums, unless that is a whole object which has them.

const (
	// maxCopyAttempts limits the attempts at a copy whose source is replaced meanwhile.
	maxCopyAttempts = 8
	// maxSharingAttempts is how many of them try to share the records of the source. Sharing fails if the source is
	// replaced before the copy is committed, so it might never succeed for a busy source. Later attempts copy the
	// bytes, and that does not fail for this reason, except for a copy onto itself.
	maxSharingAttempts = 2
)

// copyResult is the XML response of both operations.
type copyResult struct {
	ETag, LastModified string
	Sum                sum
	ChecksumType       string `xml:",omitempty"`
}

// objectCopy is a CopyObject request.
type objectCopy struct {
	*request
	wanted       *attributes        // as the headers of the request state them
	replacesMeta bool               // the content type and the metadata are those of wanted, not those of the source
	replacesTags bool               // the same for the tags
	algorithm    checksum.Algorithm // of the copy's checksum; empty: that of the source
	mayShare     bool               // in this attempt, the copy may refer to the records of its source
}

// copyObject answers CopyObject.
func (r *request) copyObject() error {
	c, err := r.parseCopy()
	if err != nil {
		return err
	}

	row, err := r.attemptCopy(func(mayShare bool) (*messages.FileRow, error) {
		c.mayShare = mayShare
		return c.attempt()
	})
	if err != nil {
		return err
	}

	r.setHeader(headerVersion, versionHeader(row))
	r.setHeader("x-amz-copy-source-version-id", versionHeader(r.source.row))
	r.describeEncryption(row)
	stored := storedSum(row)
	return r.reply("CopyObjectResult", copyResult{
		ETag: etagOf(row), LastModified: timestamp(modified(row)), Sum: stored, ChecksumType: stored.kind(),
	})
}

// sourceMayHaveChanged reports whether an attempt may have failed because the version that it had looked up as its
// source was replaced or deleted meanwhile.
func sourceMayHaveChanged(err error) bool { return changed(err) || isNotFound(err) }

// parseCopy reads the headers of a CopyObject request.
func (r *request) parseCopy() (c *objectCopy, err error) {
	c = &objectCopy{request: r}
	if c.replacesMeta, err = r.isReplaceDirective("metadata"); err != nil {
		return nil, err
	}
	if c.replacesTags, err = r.isReplaceDirective("tagging"); err != nil {
		return nil, err
	}
	if c.algorithm, err = r.algorithmIn(sumPrefix + "algorithm"); err != nil {
		return nil, err
	}
	if c.wanted, err = r.attributes(); err != nil {
		return nil, err
	}
	return c, nil
}

// isReplaceDirective reports whether the header x-amz-<subject>-directive is REPLACE. Its default is COPY.
func (r *request) isReplaceDirective(subject string) (bool, error) {
	field := "x-amz-" + subject + "-directive"
	directive := r.field(field)
	if directive != "" && directive != "COPY" && directive != "REPLACE" {
		return false, s3err.InvalidArgument(field, directive, "Unknown %s directive.", subject)
	}
	return directive == "REPLACE", nil
}

// attemptCopy calls attempt, and again with the version that the source has by then if it may have changed.
func (r *request) attemptCopy(attempt func(mayShare bool) (*messages.FileRow, error)) (*messages.FileRow, error) {
	for attempts := 1; ; attempts++ {
		row, err := attempt(attempts <= maxSharingAttempts)
		if attempts == maxCopyAttempts || !sourceMayHaveChanged(err) {
			return row, err
		}
		// The access decision was about the previous version, and a policy may depend on an object's tags. With source
		// reset, authorize decides again. The new permit gives access to the content, and audits the read.
		r.source = nil
		if err := r.authorize(); err != nil {
			return nil, err
		}
		const allowed = true
		if err := r.issuePermit(r.source, model.ActionRead, allowed); err != nil {
			return nil, err
		}
	}
}

// attempt copies the source as it is now, and returns the row of the copy.
func (c *objectCopy) attempt() (*messages.FileRow, error) {
	source, err := c.sourceRow()
	if err != nil {
		return nil, err
	}
	algorithm := cmp.Or(c.algorithm, storedSum(source).algorithm)
	target := c.targetAttributes(source)
	put, err := target.request()
	if err != nil {
		return nil, err
	}
	if err := c.addConditions(put); err != nil {
		return nil, err
	}

	inPlace, err := c.canStayInPlace(source, target, algorithm)
	if err != nil {
		return nil, err
	}
	if !inPlace {
		return c.copyContent(source, algorithm, put)
	}

	// From here on, the copy is onto its own key. A case that does not return leads to the ordinary copy at the end.
	sameMetadata := !c.replacesMeta && !c.replacesTags && c.wanted.meta.System[metaRedirect] == ""
	namesVersion := c.source.version != ""
	switch {
	case sameMetadata && !namesVersion && c.field(fieldStorageClass) == "":
		// S3 rejects a copy that asks for nothing. Naming a version or a storage class counts, even the present one.
		return nil, s3err.InvalidRequest("This copy request is illegal because it is trying to copy an object to " +
			"itself without changing the object's metadata, storage class, website redirect location or " +
			"encryption attributes.")

	case put.MustNotExist || put.IfMatch:
		// The request has If-Match or If-None-Match for its target. Only an ordinary copy has them checked when it is
		// committed.

	case !source.Old(): // it is the current version
		return c.changeAttributes(source, put)

	case sameMetadata && !target.public && target.lock == (model.Lock{}):
		// A restore cannot set attributes, so it serves only a request that sets no metadata, public ACL or lock. While
		// versioning is suspended, the catalog rejects a restore that would destroy the current version, with conflict.
		// S3 prescribes an ordinary copy then.
		restored, err := c.restore(source)
		if model.CodeOf(err) != model.CodeConflict {
			return restored, err
		}
	}
	return c.copyContent(source, algorithm, put)
}

// sourceRow returns the row of the source, if it meets the request's x-amz-copy-source-if-* conditions.
func (r *request) sourceRow() (*messages.FileRow, error) {
	// If the source is a file of a release, keep that release readable.
	const reading = true
	if err := r.enter(r.source.address, reading); err != nil {
		return nil, err
	}
	row, err := r.readable(r.source)
	if err != nil {
		return nil, err
	}
	// Where a GET would answer 304 Not Modified, a copy fails with 412.
	notModified, err := r.checkRead(fieldCopySource+"-", row)
	if notModified {
		err = errCondition(fieldCopySource + "-If-None-Match")
	}
	return row, err
}

// targetAttributes returns the attributes of the copy of a source. As in S3, a redirect, an ACL, a lock and the storage
// class come only from the request.
func (c *objectCopy) targetAttributes(source *messages.FileRow) *attributes {
	// Each attempt works on its own copy of wanted, because its source may be another version.
	target := *c.wanted
	target.meta.System = maps.Clone(target.meta.System)

	sourceMeta := model.DecodeMeta(source.Meta)
	if !c.replacesMeta {
		target.contentType = source.ContentType
		target.meta.User = sourceMeta.User
		target.meta.Headers = sourceMeta.Headers
	}
	if !c.replacesTags {
		target.meta.Set(metaTags, sourceMeta.System[metaTags])
	}
	// These attributes describe the parts of a multipart object. They must survive a change in place.
	for _, key := range contentKeys {
		target.meta.Set(key, sourceMeta.System[key])
	}
	return &target
}

// canStayInPlace reports whether the copy is onto its source's own key, and can keep the stored content untouched: in
// the same tier, with the same checksum and with the same encryption.
func (c *objectCopy) canStayInPlace(
	source *messages.FileRow, target *attributes, algorithm checksum.Algorithm,
) (bool, error) {
	if c.source.path != target.path || !target.keepsTier(source) || algorithm != storedSum(source).algorithm {
		return false, nil
	}
	return c.keepsEncryption(source) // last, because it reads the encoding rules
}

// keepsTier reports whether a copy onto itself leaves the tier of a row as it is. A row has a tier because its writer
// asked for it (TierAsked), or else because of its path.
func (a *attributes) keepsTier(row *messages.FileRow) bool {
	if row.TierAsked != 0 {
		// The storage class is not copied. Unless the request asks for it again, the copy gets the tier of its path.
		return uint32(a.tier) == row.TierAsked
	}
	// The row keeps the tier of its path, unless the request names a storage class that means another one.
	return a.namedTier() == model.TierUnset || uint32(a.namedTier()) == row.Tier
}

// keepsEncryption reports whether a copy onto itself needs no new encryption, by its request or by the encoding rule of
// its path. Copying an object onto itself is how a user changes its key.
func (c *objectCopy) keepsEncryption(source *messages.FileRow) (bool, error) {
	// A request that names any encryption has the content written again, even for the same key. So has a source with a
	// customer's key (SSE-C), because that key is never inherited.
	if c.wanted.encryption.Mode != model.NotEncrypted || source.NeedsCustomerKey() {
		return false, nil
	}
	rule, err := c.encodingRule(c.wanted.path)
	if err != nil {
		return false, err
	}
	if !rule.GetEncrypt() {
		return true, nil // the copy inherits the encryption of its source, if that has one
	}
	return source.Encryption != nil && source.Encryption.KeyName == rule.KeyName, nil
}

// copyContent stores put as a new file with the content of source, and with a checksum of the given algorithm.
func (c *objectCopy) copyContent(
	source *messages.FileRow, algorithm checksum.Algorithm, put *model.PutRequest,
) (*messages.FileRow, error) {
	// The body is needed even for a copy that may share records: the store may decide against sharing, for example for
	// another tier, and new digests are computed from it.
	body, err := c.source.permit.Reader(c.ctx, c.Store, c.source.path, source, 0, source.SizeBytes)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	put.Body = body
	put.Size = int64(source.SizeBytes)
	put.Checksum = &source.Crc32C
	put.Inherited = source.Encryption.Request() // applies unless the request or the rule asks for encryption

	// The records and the ETag of content with a customer's key both depend on that key, so neither can be taken over.
	customerKey := source.NeedsCustomerKey() || put.Encryption.CustomerKey != nil
	if c.mayShare && !customerKey {
		put.CopyOf = c.source.permit.Shared(c.source.path, source)
	}
	// A copy of the current version onto itself must not undo a write that has come in between. With this condition it
	// fails instead, and copyObject retries with the new version.
	if c.source.path == put.Path && c.source.version == "" {
		put.Source = put.Path
		put.SourceVersion = source.Version
	}

	// In S3, a copy counts as uploaded in one piece, so its ETag is the MD5 of its content.
	if hasPlainETag(source) && !customerKey && algorithm == storedSum(source).algorithm {
		put.Digests = source.Digests.Request()
		return c.put(put)
	}

	// Compute new digests. The parts of the source no longer describe the copy.
	for _, key := range contentKeys {
		delete(put.Meta, string(key))
	}
	// A LinkStamp marks a file that a link replicates. The other cluster can send other bytes for a version that has no
	// SHA-256 yet. If it did so while the version is hashed, a copy that shares its records would get the new bytes
	// with the hash of the old ones.
	if algorithm == checksum.SHA256 && source.LinkStamp != nil && source.SHA256() == nil {
		put.CopyOf = nil
	}
	hashed := &content{body: body, size: put.Size}
	if !customerKey {
		hashed.sha256 = source.SHA256() // by which releases and the mirror recognize the content
	}
	hashed.begin(algorithm)
	return c.putContent(hashed, put)
}

// changeAttributes gives the current version of a file the attributes of put, and keeps its content. The catalog
// rejects that if the file is no longer at the version of row.
func (c *objectCopy) changeAttributes(row *messages.FileRow, put *model.PutRequest) (*messages.FileRow, error) {
	return c.compose(&messages.ComposeFile{
		OwnVersion: row.Version,
		File: &messages.FileAttributes{
			Tenant: c.Tenant, Path: put.Path,
			ContentType: put.ContentType, Meta: put.Meta, Lock: messages.LockOf(put.Lock), Public: put.Public,
			Tier: row.Tier, TierAsked: row.TierAsked, SizeBytes: row.SizeBytes, Crc32C: row.Crc32C,
			Digests: row.Digests, Encryption: row.Encryption,
		},
	})
}

// restore makes an old version the current one, as a new version, without copying its content. The row that it returns
// has only the fields that the response needs.
func (c *objectCopy) restore(old *messages.FileRow) (*messages.FileRow, error) {
	result, err := c.Store.ChangeVersion(c.ctx, &messages.ChangeVersion{
		Tenant: c.Tenant, Path: c.source.path, VersionId: old.VersionID(), Action: messages.ChangeVersion_RESTORE,
	})
	if err != nil {
		return nil, err
	}
	return &messages.FileRow{
		Version: result.Version, Versioned: result.Versioned, ModifiedUnixMs: result.ModifiedUnixMs,
		Crc32C: old.Crc32C, Digests: old.Digests, Encryption: old.Encryption,
	}, nil
}

// copyPart answers UploadPartCopy: it stores a range of an object as a part of an upload.
func (r *request) copyPart() error {
	number, upload, err := r.findPart()
	if err != nil {
		return err
	}
	part, err := r.attemptCopy(func(mayShare bool) (*messages.FileRow, error) {
		name := multipart.PartName(int32(number))
		part, err := r.copyRange(upload, name, mayShare)
		// The pieces of a shared part count next to the part that they replace, and each as a file. A written part
		// may therefore still fit.
		if mayShare && model.CodeOf(err) == model.CodeQuotaExceeded {
			return r.copyRange(upload, name, false)
		}
		return part, err
	})
	if err != nil {
		return err
	}

	r.describeEncryption(part)
	r.setHeader("x-amz-copy-source-version-id", versionHeader(r.source.row))
	return r.reply("CopyPartResult",
		copyResult{ETag: etagOf(part), LastModified: timestamp(modified(part)), Sum: partSum(part)})
}

// copyRange is one attempt at an UploadPartCopy. It returns the row of the part.
func (r *request) copyRange(upload *multipart.Upload, name string, mayShare bool) (*messages.FileRow, error) {
	source, err := r.sourceRow()
	if err != nil {
		return nil, err
	}
	selected, err := parseSourceRange(r.field(fieldCopySource+"-range"), source.SizeBytes)
	if err != nil {
		return nil, err
	}
	body, err := r.source.permit.Reader(r.ctx, r.Store, r.source.path, source, selected.from, selected.length)
	if err != nil {
		return nil, err
	}
	defer body.Close()

	// The client cannot send a checksum for these bytes, but the upload may require one of its algorithm. Naming the
	// algorithm without a value makes the node compute it.
	algorithm, _ := uploadChecksum(upload.Row.File)
	copied := &content{body: body, size: int64(selected.length), sent: sum{algorithm: algorithm}}
	put, err := r.partRequest(upload, copied)
	if err != nil {
		return nil, err
	}
	// As in copyContent, neither the records nor the ETag of content with a customer's key can be taken over.
	if !source.NeedsCustomerKey() && put.Encryption.CustomerKey == nil {
		if mayShare {
			put.CopyOf = r.source.permit.Shared(r.source.path, source)
		}
		if digests, known := partDigests(source, algorithm); known && selected.length == source.SizeBytes {
			put = &model.PutRequest{
				Body: body, Size: put.Size, Checksum: &source.Crc32C, Digests: digests, Encryption: put.Encryption,
				CopyOf: put.CopyOf,
			}
		}
	}
	part, err := upload.CopyPart(r.ctx, name, put,
		multipart.Source{Sharer: r.Store, Row: source, From: selected.from, Unique: newUploadID()})
	return part, r.uploadError(copied.failure(err))
}

// partDigests returns the digests that beginPartChecksums would compute for a part with all of an object's content, if
// the object has them. algorithm is that of the upload, or empty.
func partDigests(source *messages.FileRow, algorithm checksum.Algorithm) (digests model.Digests, known bool) {
	stored := storedSum(source)
	if !hasPlainETag(source) || stored.algorithm != cmp.Or(algorithm, checksum.Default) {
		return model.Digests{}, false
	}
	if algorithm == "" {
		return model.Digests{MD5: source.Digests.Md5, CRC64: stored.value}, true
	}
	return model.Digests{MD5: source.Digests.Md5, ChecksumAlgorithm: string(algorithm), Checksum: stored.value}, true
}

// hasPlainETag reports whether the ETag of an object is the MD5 of its content. That of a multipart object is not, and
// a file that was not stored through S3 has no MD5.
func hasPlainETag(row *messages.FileRow) bool { return row.Digests.ETag() != "" && partCount(row) == 0 }

// parseSourceRange parses x-amz-copy-source-range, "bytes=first-last", for a source of size bytes. Without the header
// it selects the whole source, and without last the rest of it. Unlike the Range of a GET, it must be well-formed and
// lie within the source.
func parseSourceRange(header string, size uint64) (span, error) {
	const field = fieldCopySource + "-range"
	if header == "" {
		return span{from: 0, length: size}, nil
	}
	spec, hasUnit := strings.CutPrefix(header, "bytes=")
	firstText, lastText, hasDash := strings.Cut(spec, "-")
	first, firstErr := strconv.ParseUint(firstText, 10, 63) // with 63 bits, first+1 cannot overflow

	// An open range ends with the source. If it begins beyond that, last becomes first, so that the error below is
	// about the size of the source, and not about the form.
	last := max(size, first+1) - 1
	var lastErr error
	if lastText != "" {
		last, lastErr = strconv.ParseUint(lastText, 10, 63)
	}

	switch {
	case !hasUnit || !hasDash || firstErr != nil || lastErr != nil || last < first:
		return span{}, s3err.InvalidArgument(field, header, "The %s value must be of the form bytes=first-last where "+
			"first and last are the zero-based offsets of the first and last bytes to copy", field)
	case last >= size:
		return span{}, s3err.InvalidArgument(field, header,
			"Range specified is not valid for source object of size: %d", size)
	}
	return span{from: first, length: last - first + 1}, nil
}
