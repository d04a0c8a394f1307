package s3

import (
	"bufio"
	"cmp"
	"io"
	"sync"
)

// aheadPools hold the buffers into which objects are read, by size. The last size is the most that is read at once.
var aheadPools = [...]struct {
	bytes int
	sync.Pool
}{{bytes: 8 << 10}, {bytes: 128 << 10}, {bytes: 1 << 20}}

// ahead is the body of a response. Close gives its buffer back.
type ahead struct {
	*bufio.Reader
	pool    *sync.Pool
	content io.Closer
}

// readAhead reads the beginning of content now, while an error can still be the answer.
func readAhead(content io.ReadCloser, length int64) (io.ReadCloser, error) {
	class := 0
	for class < len(aheadPools)-1 && int64(aheadPools[class].bytes) < length {
		class++
	}
	buffer, found := aheadPools[class].Get().(*bufio.Reader)
	if !found {
		buffer = bufio.NewReaderSize(nil, aheadPools[class].bytes)
	}
	buffer.Reset(content)
	if _, err := buffer.Peek(1); err != nil && err != io.EOF {
		return nil, cmp.Or(err, content.Close())
	}
	return &ahead{buffer, &aheadPools[class].Pool, content}, nil
}

// WriteTo hides the ReadFrom of w, which would read the content past the buffer, in small pieces.
func (a *ahead) WriteTo(w io.Writer) (int64, error) { return a.Reader.WriteTo(struct{ io.Writer }{w}) }

func (a *ahead) Close() error {
	if a.Reader != nil {
		a.Reset(nil)
		a.pool.Put(a.Reader)
		a.Reader = nil
	}
	return a.content.Close()
}
