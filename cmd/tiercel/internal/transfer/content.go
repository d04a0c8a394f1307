package transfer

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"io/fs"
	"os"
)

// content identifies the content of a local file.
type content struct {
	info   fs.FileInfo
	size   int64
	sha256 string
}

// readContent reads a file to its end.
func readContent(ctx context.Context, f *os.File) (c content, err error) {
	defer context.AfterFunc(ctx, func() { _ = f.Close() })() // an interruption ends the read of a large file
	if c.info, err = f.Stat(); err != nil {
		return c, err
	}
	hash := sha256.New()
	c.size, err = io.Copy(hash, f)
	c.sha256 = hex.EncodeToString(hash.Sum(nil))
	return c, err
}
