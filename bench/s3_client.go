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
	query   string // of a presigned request, without its signature
	text    []byte
}

// appendAll appends texts to b.
func appendAll(b []byte, texts ...string) []byte {
	for _, text := range texts {
		b = append(b, text...)
	}
	return b
}

// renew derives the key and the texts that depend on the time.
func (s *s3Signer) renew(at time.Time) {
	s.second, s.now = at.Unix(), at.UTC().Format("20060102T150405Z")
	s.scope, s.mac = s.now[:8]+"/us-east-1/s3/aws4_request", hmac.New(sha256.New, []byte("AWS4tiercel"))
	for step := range strings.SplitSeq(s.scope, "/") {
		s.mac.Write([]byte(step))
		s.mac = hmac.New(sha256.New, s.mac.Sum(nil))
	}
	s.query = "X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=" + url.QueryEscape("tiercel/"+s.scope) +
		"&X-Amz-Date=" + s.now + "&X-Amz-Expires=3600&X-Amz-SignedHeaders=host"
}

// appendSignature appends the signature of the canonical request that consists of these parts.
func (s *s3Signer) appendSignature(out []byte, parts ...string) []byte {
	s.text = appendAll(s.text[:0], parts...)
	digest := sha256.Sum256(s.text)
	s.text = hex.AppendEncode(appendAll(s.text[:0], "AWS4-HMAC-SHA256\n", s.now, "\n", s.scope, "\n"), digest[:])
	s.mac.Reset()
	s.mac.Write(s.text)
	return hex.AppendEncode(out, s.mac.Sum(s.text[:0]))
}

// appendHead appends the request line, the Host header and the headers of the signature. It allocates nothing, because
// the client shares the processors and their caches with the server.
func (s *s3Signer) appendHead(out []byte, host string, q request) []byte {
	if at := time.Now(); at.Unix() != s.second {
		s.renew(at)
	}
	payload := "UNSIGNED-PAYLOAD"
	path, query, _ := strings.Cut(q.path, "?")
	if s.presign {
		out = s.appendSignature(appendAll(out, q.method, " ", path, "?", s.query, "&X-Amz-Signature="),
			q.method, "\n", path, "\n", s.query, "\nhost:", host, "\n\nhost\n", payload)
		return appendAll(out, " HTTP/1.1\r\nHost: ", host, "\r\n")
	}
	if s.payload {
		sum := sha256.Sum256(q.body)
		payload = hex.EncodeToString(sum[:])
	}
	const signed = "host;x-amz-content-sha256;x-amz-date"
	out = appendAll(out, q.method, " ", q.path, " HTTP/1.1\r\nHost: ", host, "\r\nX-Amz-Date: ", s.now,
		"\r\nX-Amz-Content-Sha256: ", payload, "\r\nAuthorization: AWS4-HMAC-SHA256 Credential=tiercel/", s.scope,
		", SignedHeaders=", signed, ", Signature=")
	out = s.appendSignature(out, q.method, "\n", path, "\n", query, "\nhost:", host, "\nx-amz-content-sha256:", payload,
		"\nx-amz-date:", s.now, "\n\n", signed, "\n", payload)
	return append(out, "\r\n"...)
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
