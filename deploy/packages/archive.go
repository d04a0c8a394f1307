package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/klauspost/compress/gzip"
)

// entry is a file of an archive, or a directory if its name ends with a slash.
type entry struct {
	name    string
	mode    int64
	owner   int
	content []byte
}

// writeArchive writes the program and its notices, for systems that use neither .deb nor .rpm.
func (r release) writeArchive(p program) error {
	archive, err := r.tarGzip([]entry{
		{name: "tiercel", mode: 0o755, content: p.content},
		{name: noticesName, mode: 0o644, content: r.notices},
	})
	if err != nil {
		return err
	}
	name := fmt.Sprintf("tiercel_%s_%s_%s.tar.gz", r.packageVersion(), p.system, p.arch)
	return os.WriteFile(filepath.Join(r.dir, name), archive, 0o644)
}

// writeZip is writeArchive for Windows.
func (r release) writeZip(p program) error {
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	for _, e := range []entry{{name: "tiercel.exe", content: p.content}, {name: noticesName, content: r.notices}} {
		file, err := archive.CreateHeader(&zip.FileHeader{Name: e.name, Method: zip.Deflate, Modified: r.time})
		if err != nil {
			return err
		}
		if _, err := file.Write(e.content); err != nil {
			return err
		}
	}
	if err := archive.Close(); err != nil {
		return err
	}
	name := fmt.Sprintf("tiercel_%s_%s_%s.zip", r.packageVersion(), p.system, p.arch)
	return os.WriteFile(filepath.Join(r.dir, name), out.Bytes(), 0o644)
}

func (r release) tarGzip(entries []entry) ([]byte, error) {
	var out bytes.Buffer
	compressor, err := gzip.NewWriterLevel(&out, r.gzipLevel)
	if err != nil {
		return nil, err
	}
	archive := tar.NewWriter(compressor)
	for _, e := range entries {
		err := archive.WriteHeader(&tar.Header{
			Name: e.name, Mode: e.mode, Uid: e.owner, Gid: e.owner, Size: int64(len(e.content)), ModTime: r.time,
		})
		if err != nil {
			return nil, err
		}
		if _, err := archive.Write(e.content); err != nil {
			return nil, err
		}
	}
	err = errors.Join(archive.Close(), compressor.Close())
	return out.Bytes(), err
}
