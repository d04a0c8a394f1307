package s3

import (
	"cmp"
	"crypto/md5"
	"errors"
	"hash"
	"io"
	"net/http"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/checksum"
	"tiercel/httpapi/s3/s3err"
	"tiercel/httpapi/s3/signature"
	"tiercel/httpapi/s3/sse"
)

const fieldBodyHash = "x-amz-content-sha256"

// content is a body on its way into the store. It computes the sums that S3 keeps, and withholds the last bytes of a
// body that does not match the sums that its client sent.
type content struct {
	body    io.Reader
	owner   string             // of the memory that it takes
	size    int64              // -1: unknown
	sent    sum                // its value is empty if it comes in a trailer, or if the client sent none
	trailer *signature.Payload // nil if there is no checksum in a trailer
	sentMD5 string             // Content-MD5

	md5, hash hash.Hash // hash is that of sent.algorithm, or nil
	extra     hash.Hash // of checksum.Default, or nil
	crc       *uint32   // the CRC-32C that the client has sent, if the store compares it in place of hash
	sha256    []byte    // that the source of a copy has, or nil
	read      int64
	err       error // that ended it, io.EOF included
}

// openBody validates what the headers say about the body, and reads it unless it is the content of an object.
func (r *request) openBody() (err error) {
	// The body is open already if a condition of a policy has needed it (facts.go).
	if r.content != nil || r.op.access == preflight {
		return nil
	}
	if err := r.checkFields(); err != nil {
		return err
	}
	if r.op.body == bodyNone {
		if size := r.http.Request.Header.ContentLength(); r.op.access == copiesObject && size > 0 {
			return s3err.InvalidRequest(
				"The request included a body. Requests of this type must not include a non-empty body.")
		}
		return nil
	}
	// A negative op.body is the content of an object or a part, which the handler streams. A positive one is the size
	// limit of a document, which is read here.
	if r.content, err = r.newContent(); err != nil || r.op.body < 0 {
		return err
	}
	limit := int64(r.op.body)
	if r.content.size >= 0 {
		limit = min(limit, r.content.size)
	}
	if r.content.size > limit {
		return s3err.EntityTooLarge.With("ProposedSize", r.content.size).With("MaxSizeAllowed", limit)
	}
	if err := r.front.Reserve(limit); err != nil {
		return err
	}
	r.content.begin(r.content.sent.algorithm)
	if r.document, err = io.ReadAll(io.LimitReader(r.content, limit+1)); int64(len(r.document)) > limit {
		return s3err.EntityTooLarge.With("MaxSizeAllowed", limit)
	}
	return err
}

func (r *request) newContent() (c *content, err error) {
	c = &content{size: -1, owner: r.MemoryOwner()}
	var hasMD5 bool
	if c.sentMD5, hasMD5 = r.lookupField("content-md5"); hasMD5 && !checksum.MD5.Valid(c.sentMD5) {
		return nil, s3err.New(http.StatusBadRequest, "InvalidDigest", "The Content-Md5 you specified is not valid.").
			With("Content-MD5", c.sentMD5)
	}
	// This excludes only CompleteMultipartUpload, which has the action PutObject and a document. Its checksum header
	// describes the object and not the body.
	if r.op.action != putObject || r.op.body < 0 {
		if c.sent, err = r.sentSum(false); err != nil {
			return nil, err
		}
	}
	if r.form != nil {
		c.body = r.form.File
		return c, nil
	}
	// STREAMING-* announces the encoding aws-chunked, which only the content of an object or a part may have.
	if r.op.body != bodyContent && strings.HasPrefix(r.field(fieldBodyHash), "STREAMING-") {
		return nil, s3err.InvalidRequest("The value of x-amz-content-sha256 header is invalid.")
	}
	// OpenPayload looks only at the header, and a presigned URL may have the hash as a parameter.
	if hash := r.field(fieldBodyHash); hash != "" && hash != "UNSIGNED-PAYLOAD" {
		r.http.Request.Header.Set(fieldBodyHash, hash) // it also counts if it is in the query
	}
	payload, err := signature.OpenPayload(r.front.Body(), &r.http.Request.Header, r.signed)
	if err != nil {
		return nil, err
	}
	c.body = payload
	c.size = payload.Size
	if payload.TrailerName != "" {
		algorithm, known := checksum.Parse(strings.TrimPrefix(payload.TrailerName, sumPrefix))
		switch {
		case !known || !strings.HasPrefix(payload.TrailerName, sumPrefix):
			return nil, s3err.InvalidRequest("The value specified in the x-amz-trailer header is not supported")
		case c.sent.algorithm != "":
			return nil, errSeveralSums
		}
		c.sent.algorithm = algorithm
		c.trailer = payload
	}
	const field = "x-amz-sdk-checksum-algorithm"
	// With streamed content, an algorithm in this header must be that of the checksum that the client sends. With a
	// document (op.body > 0) it only has to be known.
	switch named, err := r.algorithmIn(field); {
	case err != nil || named == "" || r.op.body > 0:
		return c, err
	case c.sent.algorithm == "":
		return nil, s3err.InvalidRequest(
			"%s specified, but no corresponding x-amz-checksum-* or x-amz-trailer headers were found.", field)
	case named != c.sent.algorithm:
		return nil, errFieldValue(field)
	}
	return c, nil
}

// begin chooses the checksum to compute, if the client has sent none. "" is none.
func (c *content) begin(algorithm checksum.Algorithm) {
	c.md5 = md5.New()
	c.sent.algorithm = cmp.Or(c.sent.algorithm, algorithm)
	if c.sent.algorithm != "" {
		c.hash = c.sent.algorithm.New()
	}
}

// into makes the content the body of a write. begin must have been called.
func (c *content) into(req *model.PutRequest) (*model.PutRequest, error) {
	// Read an empty body here, because only reading it verifies its signature and its checksums.
	if c.size == 0 { // the store need not read an empty body
		if _, err := c.Read(make([]byte, 1)); err != io.EOF {
			return nil, cmp.Or[error](err, s3err.IncompleteBody)
		}
	}
	req.MemoryOwner = c.owner
	req.Body = c
	req.Size = c.size
	// The store calls Late for the digests once it has read the whole body.
	req.Late = c.late
	if c.sentMD5 == "" {
		req.Digest = c.md5 // the store computes it while it writes to disk
	}
	// The store computes a CRC-32C anyway, and compares it after the end of the body. verify has set it by then.
	if c.sent.algorithm == checksum.CRC32C && c.size > 0 && (c.sent.value != "" || c.trailer != nil) {
		c.hash = nil
		c.crc = new(uint32)
		req.Checksum = c.crc
	}
	// Listings show the ETag and the SHA-256 without the customer's key, so the plain hashes must not be stored.
	if req.Encryption.CustomerKey != nil {
		req.Late = func() model.Digests { return sse.Conceal(req.Encryption, c.late()) }
	}
	return req, nil
}

// Read implements io.Reader.
func (c *content) Read(p []byte) (n int, err error) {
	if c.err != nil {
		return 0, c.err
	}
	n, err = c.body.Read(p)
	c.read += int64(n)
	if c.hash != nil {
		c.hash.Write(p[:n])
	}
	if c.extra != nil {
		c.extra.Write(p[:n])
	}
	// verify needs the MD5 as soon as the body ends. Without Content-MD5, the store feeds c.md5 instead (see into).
	if c.sentMD5 != "" {
		c.md5.Write(p[:n])
	}
	if err == io.EOF {
		err = cmp.Or(c.verify(), io.EOF)
	}
	// Withhold the bytes of a failed read. A reader that has got all the bytes it expects may ignore the error.
	if c.err = err; err != nil && err != io.EOF {
		return 0, err
	}
	return n, err
}

// verify compares the sums of a body that has ended.
func (c *content) verify() error {
	if c.size >= 0 && c.read != c.size {
		return s3err.IncompleteBody
	}
	if c.sentMD5 != "" && checksum.Encode(c.md5) != c.sentMD5 {
		return s3err.New(http.StatusBadRequest, "BadDigest",
			"The Content-MD5 you specified did not match what we received.").
			With("ExpectedDigest", c.sentMD5).With("CalculatedDigest", checksum.Encode(c.md5))
	}
	if c.trailer != nil {
		if c.sent.value = c.trailer.TrailerValue(); !c.sent.algorithm.Valid(c.sent.value) {
			return s3err.InvalidRequest("Value for %s trailing header is invalid.", c.trailer.TrailerName)
		}
	}
	if c.crc != nil {
		*c.crc = checksum.ValueOfCRC32(c.sent.value)
	} else if c.sent.value != "" && c.sent.value != checksum.Encode(c.hash) {
		return errBadSum(c.sent.algorithm)
	}
	return nil
}

// late returns the digests of a body that was read.
func (c *content) late() model.Digests {
	d := model.Digests{MD5: c.md5.Sum(nil), SHA256: c.sha256}
	d.ChecksumAlgorithm = string(c.sent.algorithm)
	if c.hash != nil {
		d.Checksum = checksum.Encode(c.hash)
	} else if c.crc != nil {
		d.Checksum = checksum.EncodeCRC32(*c.crc)
	}
	if c.sent.algorithm == checksum.SHA256 {
		d.SHA256 = c.hash.Sum(nil)
	}
	if c.extra != nil {
		d.CRC64 = checksum.Encode(c.extra)
	}
	return d
}

// failure returns the client's fault if the body had one, and err otherwise.
func (c *content) failure(err error) error {
	if err != nil && c.err != nil && c.err != io.EOF {
		return c.err
	}
	if e, ok := errors.AsType[*model.Error](err); ok && c.crc != nil && e.Details[model.DetailComputedCRC] != "" {
		return errBadSum(c.sent.algorithm)
	}
	return err
}
