package transfer

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"io/fs"
	"os"

	tiercel "tiercel/clients/go"
	"tiercel/httpapi/api"
)

// content identifies the content of a local file.
type content struct {
	info        fs.FileInfo
	crc, sha256 string
}

// readContent reads a file to its end.
func readContent(ctx context.Context, f *os.File) (c content, err error) {
	defer context.AfterFunc(ctx, func() { _ = f.Close() })() // an interruption ends the read of a large file
	if c.info, err = f.Stat(); err != nil {
		return c, err
	}
	hash := sha256.New()
	c.crc, err = tiercel.ChecksumOf(io.TeeReader(io.LimitReader(f, c.info.Size()+1), hash))
	c.sha256 = hex.EncodeToString(hash.Sum(nil))
	return c, err
}

// resembles reports whether a stored file has the same size and CRC.
func (c content) resembles(stored api.FileDetails) bool {
	return c.info.Size() == stored.SizeBytes && c.crc == stored.ChecksumCRC32C
}
