package main

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"io"
	"strconv"
)

// putBatch stores items files in one request, as a tar archive.
func putBatch(s *fileSet, items int) operation {
	return postBatch(s, items, "application/x-tar", s.archive)
}

// postBatch sends the same body to a new directory each time, so that building it takes no CPU from the server.
func postBatch(s *fileSet, items int, contentType string, write func(io.Writer, int) error) operation {
	header := s.header() + "Content-Type: " + contentType + "\r\n"
	var body bytes.Buffer
	err := write(&body, items)
	return func(w *worker, n uint64) (int64, string) {
		if err != nil {
			return 0, err.Error()
		}
		path := "/api/v1/storage/batch?prefix=" + s.prefix + "b" + strconv.FormatUint(n, 10) + "/"
		a, err := w.conn.do(request{method: "POST", path: path, header: header, body: body.Bytes()})
		if code := failure(a, err, 200); code != "" {
			return 0, code
		}
		if !bytes.HasSuffix(a.body, []byte(`"stored":`+strconv.Itoa(items)+`,"failed":0}`+"\n")) {
			return 0, "items_failed"
		}
		return int64(s.size) * int64(items), ""
	}
}

// archive writes the first files as a tar archive; their paths begin below the set's prefix.
func (s *fileSet) archive(w io.Writer, items int) error {
	out := tar.NewWriter(w)
	content := append([]byte(nil), s.block...)
	for n := range uint64(items) {
		s.stamp(content, n)
		if err := out.WriteHeader(&tar.Header{
			Typeflag: tar.TypeReg, Name: s.itemName(n), Mode: 0o644, Size: int64(s.size),
		}); err != nil {
			return err
		}
		if _, err := out.Write(content); err != nil {
			return err
		}
	}
	return out.Close()
}

// lines is archive for NDJSON.
func (s *fileSet) lines(w io.Writer, items int) error {
	out := json.NewEncoder(w)
	content := append([]byte(nil), s.block...)
	for n := range uint64(items) {
		s.stamp(content, n)
		if err := out.Encode(map[string]any{"path": s.itemName(n), "data_base64": content}); err != nil {
			return err
		}
	}
	return nil
}

func (s *fileSet) itemName(n uint64) string {
	return "d" + strconv.FormatUint(n%uint64(s.spread), 10) + "/f" + strconv.FormatUint(n, 10)
}
