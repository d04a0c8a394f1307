package clienttest

import (
	"archive/tar"
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"tiercel/httpapi/api"
)

// batch stores the records of a body.
func (s *Server) batch(w http.ResponseWriter, r *http.Request, tenant string, fault Fault) {
	answer := api.BatchAnswer{Items: []api.BatchItem{}}
	for in := bufio.NewReader(r.Body); ; {
		header := http.Header{"X-Storage-Tier": {r.URL.Query().Get("tier")}}
		path, content, err := readRecord(in, header)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			fail(w, 400, "invalid_argument", err.Error())
			return
		}
		item := api.BatchItem{
			Index:  len(answer.Items),
			Path:   strings.TrimSuffix(r.URL.Query().Get("prefix"), "/") + "/" + strings.TrimPrefix(path, "/"),
			Status: 201,
		}
		code := ""
		if fault.Refuse != nil {
			code = fault.Refuse(item.Path)
		}
		if fault.FlipBit && len(content) > 0 {
			content[0] ^= 1
		}
		if code != "" {
			item.Status = 400
			item.Error = &api.ErrorBody{Code: code, Message: "refused by the test"}
			answer.Failed++
		} else {
			s.Lock()
			f := s.storeOnce(tenant, item.Path, r.Header.Get("Idempotency-Key"), content, header)
			s.Unlock()
			item.Receipt = &api.Receipt{
				Path: item.Path, Version: f.Version, SizeBytes: int64(len(content)), ETag: f.ETag(),
				ChecksumCRC32C: Checksum(content),
			}
			answer.Stored++
		}
		answer.Items = append(answer.Items, item)
	}
	if fault.ResetAfter {
		reset(w)
	}
	_ = json.NewEncoder(w).Encode(answer)
}

// readRecord reads one tiercel.batch.v1.BatchRecord with its length prefix. It adds type and metadata to header.
func readRecord(in *bufio.Reader, header http.Header) (path string, content []byte, err error) {
	size, err := binary.ReadUvarint(in)
	if err != nil {
		return "", nil, err
	}
	record := make([]byte, size)
	if _, err := io.ReadFull(in, record); err != nil {
		return "", nil, errors.New("the body ends within a record")
	}
	for len(record) > 0 {
		var field byte
		var value []byte
		// The numbers are the protobuf fields of BatchRecord. Field 5 is one entry of the metadata map.
		switch field, value, record = cutField(record); field {
		case 1:
			path = string(value)
		case 2:
			content = value
		case 4:
			header.Set("Content-Type", string(value))
		case 5:
			_, name, rest := cutField(value)
			_, value, _ = cutField(rest)
			header.Set("X-Meta-"+string(name), string(value))
		case 6:
			header.Set("Content-Digest", "sha-256=:"+base64.StdEncoding.EncodeToString(value)+":")
		default:
			return "", nil, errors.New("the record is malformed")
		}
	}
	return path, content, nil
}

// cutField splits the first field off a protobuf message. The number is 0 unless that field is complete and
// length-delimited (wire type 2, in the low three bits of its tag).
func cutField(message []byte) (number byte, value, rest []byte) {
	if len(message) == 0 || message[0]&7 != 2 {
		return 0, nil, nil
	}
	length, n := binary.Uvarint(message[1:])
	if n <= 0 || length > uint64(len(message)-1-n) {
		return 0, nil, nil
	}
	return message[0] >> 3, message[1+n:][:length], message[1+n:][length:]
}

// batchStat describes the files that exist.
func (s *Server) batchStat(w http.ResponseWriter, r *http.Request, tenant string) {
	var asked api.BatchStat
	if err := json.NewDecoder(r.Body).Decode(&asked); err != nil {
		fail(w, 400, "invalid_argument", err.Error())
		return
	}
	s.Lock()
	defer s.Unlock()
	var list api.FileDetailsList
	for _, path := range asked.Paths {
		f, ok := s.Tenants[tenant][path]
		if !ok {
			continue
		}
		d := api.FileDetails{Path: path, SizeBytes: int64(len(f.Content)), ChecksumCRC32C: Checksum(f.Content)}
		if f.Hashed {
			d.SHA256 = fmt.Sprintf("%x", sha256.Sum256(f.Content))
		}
		d.Tier, _ = strconv.Atoi(f.Tier)
		d.Meta = map[string]string{}
		d.InDoubt = f.InDoubt
		for name := range f.Meta {
			d.Meta[strings.ToLower(strings.TrimPrefix(name, "X-Meta-"))] = f.Meta.Get(name)
		}
		list.Files = append(list.Files, d)
	}
	_ = json.NewEncoder(w).Encode(list)
}

// batchRead answers with an archive of the files.
func (s *Server) batchRead(w http.ResponseWriter, r *http.Request, tenant string, fault Fault) {
	var asked api.BatchRead
	if err := json.NewDecoder(r.Body).Decode(&asked); err != nil {
		fail(w, 400, "invalid_argument", err.Error())
		return
	}
	var out bytes.Buffer
	archive := tar.NewWriter(&out)
	for _, path := range asked.Paths {
		s.Lock()
		f, ok := s.Tenants[tenant][path]
		s.Unlock()
		h := &tar.Header{Typeflag: tar.TypeReg, Name: path[1:], Size: int64(len(f.Content)), Mode: 0o644}
		code := ""
		if !ok {
			code = "not_found"
		}
		if fault.Refuse != nil && fault.Refuse(path) != "" {
			code = fault.Refuse(path)
		}
		if code != "" {
			// As in the real API, a file that cannot be read is an empty entry with the error in its PAX header.
			h.Size = 0
			h.PAXRecords = map[string]string{"TIERCEL.error": code, "TIERCEL.message": "refused by the test"}
			f.Content = nil
		}
		_ = archive.WriteHeader(h) // in memory
		_, _ = archive.Write(f.Content)
	}
	_ = archive.Close()
	if fault.CutAfter > 0 && fault.CutAfter < out.Len() {
		_, _ = w.Write(out.Bytes()[:fault.CutAfter])
		_ = http.NewResponseController(w).Flush()
		reset(w)
	}
	_, _ = w.Write(out.Bytes())
}
