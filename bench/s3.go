package main

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"tiercel/internal/loadgen"
)

const (
	s3Connections     = 64 // for small files
	s3PartConnections = 10 // as many as the AWS command line and boto3 use
)

// s3Run measures the same work over REST and over S3, by turns on one server.
type s3Run struct {
	rig
	rounds   int
	duration time.Duration // of one turn with small files
	large    byteSize
	payload  bool   // sign the bodies
	profiles string // directory; "": none
	server   *server
}

func s3Command(ctx context.Context, w io.Writer, arguments []string) error {
	r := &s3Run{large: 256 << 20}
	flags := r.flags("s3")
	flags.IntVar(&r.rounds, "rounds", minRounds, "turns of each interface in each workload")
	flags.DurationVar(&r.duration, "duration", time.Second, "of one turn with small files")
	flags.Var(&r.large, "size", "of the large file, rounded down to parts of 8 MiB")
	flags.BoolVar(&r.payload, "sign-bodies", false, "sign the SHA-256 of each body, as most clients do without TLS")
	flags.StringVar(&r.profiles, "profile", "", "existing `directory` for CPU profiles of the last small turns")
	if err := parse(flags, arguments, "rounds", "duration"); err != nil {
		return err
	}
	r.large = max(s3PartBytes, r.large-r.large%s3PartBytes)
	address, err := freeAddress()
	if err != nil {
		return err
	}
	return r.withServer(func(s *server) error {
		r.server = s
		return r.run(ctx, w, address)
	}, "--s3", address)
}

func (r *s3Run) run(ctx context.Context, w io.Writer, address string) error {
	var rest, s3 []*conn
	for i := range s3Connections {
		rest = append(rest, newConn(r.server.http, time.Hour))
		s3 = append(s3, newConn(address, time.Hour))
		s3[i].signer = &s3Signer{payload: r.payload}
		defer rest[i].close()
		defer s3[i].close()
	}
	if a, err := s3[0].do(request{method: "PUT", path: "/bench"}); err != nil || a.status != 200 {
		return errors.Join(fmt.Errorf("create a bucket: %s", a.body), err)
	}
	// These sets supply only paths, because large files are streamed. Over S3, a path has no prefix of the API, and its
	// first directory is the bucket.
	files := newFileSet("/bench/rest-large/", 4<<10, 0, 64)
	objects := newFileSet("/bench/s3-large/", 4<<10, 0, 64)
	objects.route = ""
	fmt.Fprintf(w, "%s%s; medians of %d rounds\n\n", machine(), syncMode(0), r.rounds)
	fmt.Fprintln(w, "| workload | REST ops/s | S3 ops/s | time, S3 : REST "+
		"| REST server CPU µs/op | S3 server CPU µs/op | CPU, S3 : REST |\n|---|--:|--:|--:|--:|--:|--:|")
	for _, variant := range []string{", presigned", ", conditional", ""} { // the last one stays for large files
		if err := r.smallRows(ctx, w, variant, rest, s3); err != nil {
			return err
		}
	}
	size := int64(r.large)
	inParts := putInParts(objects, int(size/s3PartBytes), s3[:s3PartConnections])
	once := func(conns []*conn, op operation) loop { return loop{conns: conns[:1], count: 1, op: op} }
	name := "put " + sizeName(size) + ", S3 in parts"
	if _, err := r.row(ctx, w, name, once(rest, putStream(files, size, newStream)), once(s3, inParts)); err != nil {
		return err
	}
	_, err := r.row(ctx, w, "get "+sizeName(size),
		once(rest, getStream(files, size, io.Discard)), once(s3, getStream(objects, size, io.Discard)))
	return err
}

// smallRows measures small PUTs and GETs. Conditional requests have If-None-Match over both interfaces.
func (r *s3Run) smallRows(ctx context.Context, w io.Writer, variant string, rest, s3 []*conn) error {
	name := strings.TrimPrefix(variant, ", ")
	files := newFileSet("/bench/rest"+name+"/", 4<<10, 0, 64)
	objects := newFileSet("/bench/s3"+name+"/", 4<<10, 0, 64)
	objects.route = ""
	// small also configures the connections, which keep these settings until its next call.
	small := func(conns []*conn, etag string, op operation) loop {
		for _, c := range conns {
			if c.header = ""; name == "conditional" {
				c.header = "If-None-Match: " + etag + "\r\n"
			}
			if c.signer != nil {
				c.signer.presign = name == "presigned"
			}
		}
		return loop{conns: conns, duration: r.duration, op: op}
	}
	// The conditions always hold, so that only their cost is measured: "*" lets a PUT create a new file, and an ETag
	// that matches nothing lets a GET return the content. One read in 16 is verified.
	puts, err := r.row(ctx, w, "put 4 KiB"+variant, small(rest, "*", put(files)), small(s3, "*", put(objects)))
	if err != nil {
		return err
	}
	const other = `"1-1"` // matches no file
	_, err = r.row(ctx, w, "get 4 KiB"+variant,
		small(rest, other, get(files, puts[0], 16)), small(s3, other, get(objects, puts[1], 16)))
	return err
}

// row measures one workload and prints its row. It returns the files that REST and S3 have stored.
func (r *s3Run) row(ctx context.Context, w io.Writer, name string, rest, s3 loop) (stored [2][]uint64, err error) {
	var rates, cpus [2][]float64
	for round := range r.rounds {
		for _, side := range []int{round % 2, 1 - round%2} {
			l := []loop{rest, s3}[side]
			title := name + []string{" REST", " S3"}[side]
			profile := ""
			l.server = &r.server.process
			// Each round has its own range of file numbers, so that no PUT overwrites a file.
			l.first = uint64(round) << 32
			if r.profiles != "" && round == r.rounds-1 {
				profile = filepath.Join(r.profiles, strings.ReplaceAll(title, " ", "-")+".pprof")
			}
			m, err := l.runProfiled(ctx, r.server.pprof, profile)
			if err := errors.Join(err, ctx.Err()); err != nil {
				return stored, err
			}
			if m.Failed() > 0 || m.Operations == 0 {
				return stored, fmt.Errorf("%s: %d operations, errors %s", title, m.Operations, m.failureList())
			}
			rate, _ := m.throughput()
			stored[side] = append(stored[side], m.stored...)
			rates[side] = append(rates[side], rate)
			cpus[side] = append(cpus[side], float64(m.ServerCPU.Microseconds())/float64(m.Operations))
		}
	}
	_, err = fmt.Fprintf(w, "| %s | %.1f | %.1f | %s | %.1f | %.1f | %s |\n", name,
		// The ratio of the times, S3 : REST, is that of the rates, REST : S3.
		median(rates[0]), median(rates[1]), quotient(rates[0], rates[1]),
		median(cpus[0]), median(cpus[1]), quotient(cpus[1], cpus[0]))
	return stored, err
}

// quotient formats the median of a : b over all rounds, with its interval.
func quotient(a, b []float64) string {
	rounds := make([]float64, len(a))
	for i := range a {
		rounds[i] = a[i] / b[i]
	}
	r := ratioOf(rounds)
	return fmt.Sprintf("%.2f (%.2f–%.2f)", r.Median, r.Low, r.High)
}

// s3Signer signs the requests of one connection (AWS Signature Version 4). The access key is "tiercel". So is the
// secret, unless one is set: a node without tokens accepts that pair. Paths must need no escaping, and queries must be
// sorted. A presigned request must have no query.
type s3Signer struct {
	payload bool   // sign the SHA-256 of each body, too
	presign bool   // put the signature into the query
	secret  string // of another server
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
	s.second = at.Unix()
	s.now = at.UTC().Format("20060102T150405Z")
	s.scope = s.now[:8] + "/us-east-1/s3/aws4_request"
	s.mac = hmac.New(sha256.New, []byte("AWS4"+cmp.Or(s.secret, "tiercel")))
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
	etag := md5.Sum(part)
	complete := []byte("<CompleteMultipartUpload>")
	for i := range parts {
		complete = fmt.Appendf(complete, "<Part><PartNumber>%d</PartNumber><ETag>%x</ETag></Part>", i+1, etag)
	}
	complete = append(complete, "</CompleteMultipartUpload>"...)
	return func(w *worker, n uint64) (int64, string) {
		// The signer takes the query as it is, and a canonical query has "=" even after a name without a value.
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
