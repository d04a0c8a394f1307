package request

import (
	"cmp"
	"io"
	"slices"
	"sync"

	"tiercel/cluster/model"
	"tiercel/internal/data/download"
)

// Sizes of the pieces of a response.
const (
	// SmallFileBytes is the most content that is read into the response instead of being streamed.
	SmallFileBytes = 16 << 10
	// PieceBytes is how much content is read, verified and written at a time.
	PieceBytes = 1 << 20
	// CrowdedPieceBytes is the piece size when more than MaxLargePieces responses are streamed concurrently. Memory
	// must not grow by a large piece for each slow reader.
	CrowdedPieceBytes = model.LeastPieceBytes
	MaxLargePieces    = 64
)

var (
	largePieces = sync.Pool{New: func() any { b := make([]byte, 0, PieceBytes); return &b }}
	// CrowdedPieces holds empty *[]byte with a capacity of CrowdedPieceBytes.
	CrowdedPieces = sync.Pool{New: func() any { b := make([]byte, 0, CrowdedPieceBytes); return &b }}
)

// TakePiece returns an empty buffer for a streamed response, a smaller one when many are in use.
func (s *Env) TakePiece() *[]byte {
	if s.Streams.Add(1) <= MaxLargePieces {
		return largePieces.Get().(*[]byte)
	}
	return CrowdedPieces.Get().(*[]byte)
}

// ReturnPiece takes back a buffer of TakePiece.
func (s *Env) ReturnPiece(buf *[]byte) {
	s.Streams.Add(-1)
	if cap(*buf) == PieceBytes {
		largePieces.Put(buf)
	} else {
		CrowdedPieces.Put(buf)
	}
}

// Send implements pipeline.Request.
func (r *protocolCall) Send(content io.ReadCloser, length int64) error {
	return (*Call)(r).Send(content, length)
}

// Send makes content, which has length bytes, the body of the response, and closes it at the end. It reads the first
// piece now, so that an error of that read can still be answered.
func (c *Call) Send(content io.ReadCloser, length int64) (err error) {
	response := &c.HTTP.Response
	if length <= SmallFileBytes {
		defer func() {
			closeErr := content.Close()
			err = cmp.Or(err, closeErr)
		}()
		// Read straight into the response's own buffer.
		body := slices.Grow(response.SwapBody(nil)[:0], int(length))[:length]
		n, err := io.ReadFull(content, body)
		response.SwapBody(body[:n])
		return err
	}
	p := &pieces{env: c.Env, content: content, buf: c.Env.TakePiece()}
	defer c.UnlessStreamed(func() { _ = p.Close() }) // the error of fill is the cause
	if err := p.fill(); err != nil {
		return err
	}
	c.Stream(p, length)
	return nil
}

// pieces is the body of a streamed response of Send.
type pieces struct {
	env     *Env
	content io.ReadCloser
	buf     *[]byte
	unsent  []byte   // of the current piece
	lent    [][]byte // the pieces after it
}

// fill reads the next piece if the last one has been sent. It returns io.EOF at the end.
func (p *pieces) fill() (err error) {
	if len(p.unsent) > 0 {
		return nil
	}
	if len(p.lent) == 0 {
		if p.lent, err = download.Lend(p.content, (*p.buf)[:cap(*p.buf)]); err != nil {
			return err
		}
	}
	p.unsent = p.lent[0]
	p.lent = p.lent[1:]
	return nil
}

// Read implements io.Reader.
func (p *pieces) Read(to []byte) (int, error) {
	err := p.fill()
	n := copy(to, p.unsent)
	p.unsent = p.unsent[n:]
	return n, err
}

// WriteTo sends whole pieces, without the copy that Read needs.
func (p *pieces) WriteTo(w io.Writer) (total int64, err error) {
	for err = p.fill(); err == nil; err = p.fill() {
		n, err := w.Write(p.unsent)
		total += int64(n)
		p.unsent = nil
		if err != nil {
			return total, err
		}
	}
	if err == io.EOF {
		err = nil
	}
	return total, err
}

// Close returns the buffer and closes the content.
func (p *pieces) Close() error {
	if p.buf == nil {
		return nil
	}
	p.env.ReturnPiece(p.buf)
	p.buf = nil
	p.unsent = nil
	p.lent = nil
	return p.content.Close()
}
