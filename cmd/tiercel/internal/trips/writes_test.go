package trips

import (
	"encoding/xml"
	"fmt"
	"hash/crc32"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/s3/checksum"
)

// upload is a multipart upload of S3.
type upload struct {
	*node
	url   string
	parts int
	list  string // of the parts, for the completion
}

// s3Result has the fields of S3's responses about uploads.
type s3Result struct {
	UploadID                string `xml:"UploadId"`
	ETag, ChecksumCRC64NVME string
}

func (n *node) s3Result(r response) (result s3Result) {
	require.NoError(n.t, xml.Unmarshal(r.body, &result))
	return result
}

func (n *node) beginUpload(path string, headers ...string) *upload {
	begun := n.s3Result(n.s3("POST", path+"?uploads", nil, headers...))
	return &upload{node: n, url: path + "?uploadId=" + begun.UploadID}
}

// nextPart sends a request for the next part, and returns its ETag.
func (u *upload) nextPart(body []byte, headers ...string) s3Result {
	u.parts++
	r := u.s3("PUT", fmt.Sprintf("%s&partNumber=%d", u.url, u.parts), body, headers...)
	part := s3Result{ETag: r.header.Get("ETag")}
	if len(r.body) > 0 {
		part = u.s3Result(r)
	}
	u.list += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", u.parts, part.ETag)
	return part
}

func (u *upload) complete() s3Result {
	return u.s3Result(u.s3("POST", u.url, []byte("<CompleteMultipartUpload>"+u.list+"</CompleteMultipartUpload>")))
}

// The master grants a volume, its primary on the entry node sends the copies, the master gets the command, and a
// majority of the log stores it.
func TestBudget_SmallPUT(t *testing.T) {
	withCluster(t, options{}, func(c *cluster) {
		c.master.s3("PUT", "/models", nil)
		c.budget("REST PUT of 4 KiB, tier 1", 4, func(entry *node) func() {
			return func() { entry.rest("PUT", "/files/models/a", content(1, 4096)) }
		})
		c.budget("S3 PUT of 4 KiB, tier 1", 4, func(entry *node) func() {
			return func() { entry.s3("PUT", "/models/a", content(1, 4096)) }
		})
	})
}

// The creation is a command, which takes two. The part is a lookup and a PUT, and the completion a lookup and a
// command.
func TestBudget_MultipartUploadOfOnePart(t *testing.T) {
	withCluster(t, options{}, func(c *cluster) {
		c.master.s3("PUT", "/models", nil)
		c.budget("multipart upload of one part", 10, func(entry *node) func() {
			return func() {
				u := entry.beginUpload("/models/a")
				u.nextPart(content(1, 4096))
				u.complete()
			}
		})
	})
}

// The S3 server leaves this checksum to the edge, which computes it anyway.
func TestPut_IsVerifiedWithTheCRC32COfItsClient(t *testing.T) {
	const field = "x-amz-checksum-crc32c"
	withCluster(t, options{}, func(c *cluster) {
		n := c.entries()[0]
		n.s3("PUT", "/models", nil)
		for _, size := range []int{1, 3 << 20} {
			body := content(1, size)
			crc := crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli))
			inHeader := func(url, sum string) *http.Request { return n.signed("PUT", url, body, field, sum) }
			inTrailer := func(url, sum string) *http.Request {
				chunked := fmt.Appendf(nil, "%x\r\n%s\r\n0\r\n%s:%s\r\n\r\n", size, body, field, sum)
				return n.signed("PUT", url, chunked, payloadField, "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
					"X-Amz-Trailer", field, "X-Amz-Decoded-Content-Length", fmt.Sprint(size))
			}
			for i, put := range []func(url, sum string) *http.Request{inHeader, inTrailer} {
				path := fmt.Sprint("/models/", size, "-", i)
				for _, url := range []string{n.beginUpload(path).url + "&partNumber=1", path} {
					assert.Contains(t, string(n.send(put(url, checksum.EncodeCRC32(crc+1))).body), "BadDigest")
					assert.Equal(t, http.StatusNotFound, n.send(n.signed("HEAD", path, nil)).status)
					sum := checksum.EncodeCRC32(crc)
					assert.Equal(t, sum, n.succeed(put(url, sum)).header.Get(field))
				}
			}
		}
	})
}
