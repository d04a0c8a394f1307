package main

import (
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"hash"
	"net/url"
	"strings"
	"time"

	"tiercel/internal/loadgen"
)

// s3Signer signs the requests of one connection with the key of a node without tokens (AWS Signature Version 4).
// Paths must need no escaping, and queries must be sorted. A presigned request must have no query.
type s3Signer struct {
	payload bool // sign the SHA-256 of each body, too
	presign bool // put the signature into the query
	scope   string
	mac     hash.Hash // has the key that is derived for scope
	second  int64     // Unix time of now
	now     string
}

func (s *s3Signer) sum(text string) []byte {
	s.mac.Reset()
	s.mac.Write([]byte(text))
	return s.mac.Sum(nil)
}

func sha256Hex(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// sign returns the target of a request and the header lines that sign it.
func (s *s3Signer) sign(host string, q request) (target, header string) {
	if at := time.Now(); at.Unix() != s.second { // the client shares the processors with the server, so it saves work
		s.second, s.now = at.Unix(), at.UTC().Format("20060102T150405Z")
		s.scope, s.mac = s.now[:8]+"/us-east-1/s3/aws4_request", hmac.New(sha256.New, []byte("AWS4tiercel"))
		for step := range strings.SplitSeq(s.scope, "/") {
			s.mac = hmac.New(sha256.New, s.sum(step))
		}
	}
	now, payload := s.now, "UNSIGNED-PAYLOAD"
	path, query, _ := strings.Cut(q.path, "?")
	signature := func(rest string) string {
		canonical := q.method + "\n" + path + "\n" + query + "\nhost:" + host + "\n" + rest + "\n" + payload
		digest := sha256Hex([]byte(canonical))
		return hex.EncodeToString(s.sum("AWS4-HMAC-SHA256\n" + now + "\n" + s.scope + "\n" + digest))
	}
	if s.presign {
		query = "X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=" + url.QueryEscape("tiercel/"+s.scope) +
			"&X-Amz-Date=" + now + "&X-Amz-Expires=3600&X-Amz-SignedHeaders=host"
		return path + "?" + query + "&X-Amz-Signature=" + signature("\nhost"), ""
	}
	if s.payload {
		payload = sha256Hex(q.body)
	}
	const signed = "host;x-amz-content-sha256;x-amz-date"
	return q.path, "X-Amz-Date: " + now + "\r\nX-Amz-Content-Sha256: " + payload +
		"\r\nAuthorization: AWS4-HMAC-SHA256 Credential=tiercel/" + s.scope + ", SignedHeaders=" + signed +
		", Signature=" + signature("x-amz-content-sha256:"+payload+"\nx-amz-date:"+now+"\n\n"+signed) + "\r\n"
}

// s3PartBytes is the part size of the AWS command line and of boto3.
const s3PartBytes = 8 << 20

// putInParts stores file n as a multipart upload, with one part in flight on each of conns.
func putInParts(s *fileSet, parts int, conns []*conn) operation {
	part := loadgen.Random(s3PartBytes)
	etag, complete := md5.Sum(part), []byte("<CompleteMultipartUpload>")
	for i := range parts {
		complete = fmt.Appendf(complete, "<Part><PartNumber>%d</PartNumber><ETag>%x</ETag></Part>", i+1, etag)
	}
	complete = append(complete, "</CompleteMultipartUpload>"...)
	return func(w *worker, n uint64) (int64, string) {
		a, err := w.conn.do(request{method: "POST", path: s.path(n) + "?uploads="})
		if code := failure(a, err, 200); code != "" {
			return 0, code
		}
		var upload struct {
			ID string `xml:"UploadId"`
		}
		if xml.Unmarshal(a.body, &upload) != nil {
			return 0, codeWrongContent
		}
		send := func(w *worker, number uint64) (int64, string) {
			path := fmt.Sprintf("%s?partNumber=%d&uploadId=%s", s.path(n), number, upload.ID)
			a, err := w.conn.do(request{method: "PUT", path: path, body: part})
			return s3PartBytes, failure(a, err, 200)
		}
		m, err := loop{conns: conns, first: 1, count: uint64(parts), op: send}.run()
		if err != nil || m.Failed() > 0 {
			return 0, "parts: " + m.failureList()
		}
		a, err = w.conn.do(request{method: "POST", path: s.path(n) + "?uploadId=" + upload.ID, body: complete})
		return m.Moved, failure(a, err, 200)
	}
}
