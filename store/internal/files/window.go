package files

import (
	"bytes"
	"encoding/binary"
	"io"

	"tiercel/store/vfs"
)

// WindowBytes is how much a Window reads ahead.
const WindowBytes = 1 << 20

// Window reads a file front to back through one buffer, which grows only to
// what Need asks for.
type Window struct {
	r    io.ReaderAt
	Size int64 // bytes beyond it are not read
	buf  []byte
	at   int64 // file offset of buf[0]
}

// NewWindow returns a Window on the first size bytes of r.
func NewWindow(r io.ReaderAt, size int64) *Window { return &Window{r: r, Size: size} }

// Need returns n bytes at off, or fewer at the end of the file. The slice is valid until the next call. The caller must
// bound n.
func (w *Window) Need(off int64, n int) ([]byte, error) {
	if off >= w.Size {
		return nil, nil
	}
	n = int(min(int64(n), w.Size-off))
	if off >= w.at && off+int64(n) <= w.at+int64(len(w.buf)) {
		return w.buf[off-w.at:][:n], nil
	}
	// Keep the buffered bytes from off on.
	kept := 0
	if off >= w.at && off < w.at+int64(len(w.buf)) {
		kept = copy(w.buf, w.buf[off-w.at:])
	}
	want := int(min(int64(max(n, WindowBytes)), w.Size-off))
	if cap(w.buf) < want {
		grown := make([]byte, want)
		copy(grown, w.buf[:kept])
		w.buf = grown
	}
	w.buf = w.buf[:want]
	w.at = off
	if err := vfs.ReadFull(w.r, w.buf[kept:], off+int64(kept)); err != nil {
		w.buf = w.buf[:0]
		return nil, err
	}
	return w.buf[:n], nil
}

// Find returns the offset of the first little-endian magic number at or after off, or Size if there is none.
func (w *Window) Find(off int64, magic uint32) (int64, error) {
	for off < w.Size {
		// Less than a full window, so that repeated calls at nearby offsets are served from the buffer.
		p, err := w.Need(off, WindowBytes/2)
		// After an error, the returned offset has no meaning.
		if i := bytes.Index(p, binary.LittleEndian.AppendUint32(nil, magic)); i >= 0 || err != nil {
			return off + int64(i), err
		}
		off += int64(max(len(p)-3, 1)) // the last three bytes may begin it
	}
	return w.Size, nil
}
