package s3

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"hash"
	"io"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/minio/crc64nvme"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"

	"tiercel/cluster/model"
)

// content is a body on its way into the store, with the sums that S3 keeps of it.
type content struct {
	body io.Reader
	kind utils.HashType // empty: it has no checksum
	sum  func() string  // of that kind, once the body was read
	md5  hash.Hash
	crc  hash.Hash // of defaultKind; nil if it is not needed
}

// newContent computes a checksum of a kind for a body. If sent is not empty, reading fails unless it matches.
func newContent(body io.Reader, kind utils.HashType, sent string) (*content, error) {
	trailer, chunked := body.(middlewares.ChecksumReader)
	if chunked {
		body = refuseBrokenChunks(body)
	}
	c := &content{body: body, kind: kind, md5: md5.New()}
	switch {
	case chunked && trailer.Algorithm() != "": // the library verifies it
		c.kind, c.sum = kindOf(types.ChecksumAlgorithm(trailer.Algorithm())), trailer.Checksum
	case kind == defaultKind:
		c.sum = c.defaultSum
		c.addDefaultSum(sent)
	case kind != "":
		summed, err := utils.NewHashReader(body, sent, kind)
		if err != nil {
			return nil, err
		}
		c.body, c.sum = summed, summed.Sum
	}
	return c, nil
}

// refuseBrokenChunks turns a panic of the library's chunk decoder into an error. A negative chunk size causes one.
func refuseBrokenChunks(decoder io.Reader) io.Reader {
	return readFunc(func(p []byte) (_ int, err error) {
		defer func() {
			if recover() != nil {
				err = s3err.GetAPIError(s3err.ErrIncompleteBody)
			}
		}()
		return decoder.Read(p)
	})
}

// addDefaultSum computes the checksum of defaultKind. The library's own code for it uses no vector instructions.
func (c *content) addDefaultSum(sent string) {
	body := c.body
	c.crc = crc64nvme.New()
	c.body = readFunc(func(p []byte) (int, error) {
		n, err := body.Read(p)
		c.crc.Write(p[:n])
		if err == io.EOF && sent != "" && sent != c.defaultSum() {
			err = s3err.GetChecksumBadDigestErr(algorithmOf(defaultKind))
		}
		return n, err
	})
}

func (c *content) defaultSum() string { return base64.StdEncoding.EncodeToString(c.crc.Sum(nil)) }

// into makes the content the body of a write.
func (c *content) into(req *model.PutRequest) *model.PutRequest {
	left := req.Size
	sized := readFunc(func(p []byte) (int, error) {
		n, err := c.body.Read(p)
		if left -= int64(n); req.Size >= 0 && (left < 0 || left > 0 && err == io.EOF) {
			return 0, s3err.GetAPIError(s3err.ErrContentLengthMismatch)
		}
		return n, err
	})
	req.Body, req.Digest, req.Late = endOnce(sized), c.md5, c.late
	return req
}

// late returns the metadata that is known once the body was read.
func (c *content) late() map[string]string {
	meta := map[string]string{metaETag: hex.EncodeToString(c.md5.Sum(nil))}
	if c.kind != "" {
		meta[metaChecksum] = string(c.kind) + ":" + c.sum()
	}
	if c.crc != nil && c.kind != defaultKind {
		meta[metaDefaultSum] = c.defaultSum()
	}
	return meta
}

type readFunc func([]byte) (int, error)

func (f readFunc) Read(p []byte) (int, error) { return f(p) }
