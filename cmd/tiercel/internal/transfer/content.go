package transfer

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"io/fs"
	"os"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/release"
	"tiercel/httpapi/api"
)

// metaSHA256 is the metadata in which PutRelease stores the hash of a file.
const metaSHA256 = release.MetaSHA256

// content identifies the content of a local file.
type content struct {
	info        fs.FileInfo
	crc, sha256 string
}

// readContent reads a file to its end, and closes it.
func readContent(ctx context.Context, f *os.File) (c content, err error) {
	defer f.Close()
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

// equals reports whether a stored file also has the same hash or, if it has none, the same modification time.
func (c content) equals(stored api.FileDetails) bool {
	if hash, known := stored.Meta[metaSHA256]; known {
		return c.resembles(stored) && hash == c.sha256
	}
	return c.resembles(stored) && stored.Meta[tiercel.MetaModified] == tiercel.FormatModified(c.info.ModTime())
}
