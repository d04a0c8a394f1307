package files

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/data/download"
)

// segment is one part of a streamed response: literal bytes, then content.
type segment struct {
	head []byte
	parse.Span
}

// stream is the body of a response, made piece by piece as the client takes it.
// The first piece is read before the header is sent; if a later one fails, the
// error makes the server cut the connection before the declared length.
type stream struct {
	base context.Context // of the request

	s        *request.Env
	src      download.Source
	segments []segment
	buf      *[]byte
	lent     [][]byte // the unsent pieces of the last read
	rest     []byte   // of the chunk that Read is in
	left     int64    // bytes of the response still to come

	route  *request.Route
	status int
	start  time.Time
	id     string
}

// sendStream answers with the content, one range of it, or several.
func sendStream(c *request.Call, ctx context.Context, src *download.Source, spans []parse.Span) error {
	st := &stream{s: c.Env, src: *src, route: c.Route, start: c.Start, id: string(c.RequestID)}
	st.base = c.BaseContext()
	resp := &c.HTTP.Response
	status := fasthttp.StatusOK
	contentType := ""
	contentRange := ""
	size := int64(src.Row.SizeBytes)
	switch len(spans) {
	case 0:
		st.segments = []segment{{Span: parse.Span{From: 0, To: size}}}
	case 1:
		status = fasthttp.StatusPartialContent
		contentRange = rangeOf(spans[0], size)
		st.segments = []segment{{Span: spans[0]}}
	default:
		status = fasthttp.StatusPartialContent
		st.segments, contentType = layOutParts(spans, contentTypeOf(src.Row), size)
	}
	for _, seg := range st.segments {
		st.left += int64(len(seg.head)) + seg.Bytes()
	}
	st.status = status
	// With Stream, the source reads ahead without a deadline, and pins the content so that it outlasts a delete. Ranges
	// tells it that more reads follow, even if the first range is read in one piece.
	st.src.Stream = st.base
	st.src.Ranges = len(spans) > 1
	st.buf = c.Env.TakePiece()
	defer c.UnlessStreamed(st.giveBack)
	if err := st.read(ctx); err != nil { // an error of the first read can still be answered
		return err
	}
	fileHeaders(c, src.Row, status == fasthttp.StatusOK)
	resp.SetStatusCode(status)
	if contentType != "" {
		resp.Header.SetContentType(contentType)
	}
	if contentRange != "" {
		resp.Header.Set("Content-Range", contentRange)
	}
	c.Streaming = true
	c.Stream(st, st.left)
	return nil
}

// giveBack returns the buffer and closes the source.
func (st *stream) giveBack() {
	defer st.s.ReturnPiece(st.buf)
	st.buf = nil
	st.lent = nil
	st.src.Close(st.base)
}

// read reads the next bytes of the first segment.
func (st *stream) read(ctx context.Context) (err error) {
	s := st.segments[0].Span
	st.lent, _, err = st.src.Lend(ctx, s.From, s.To, (*st.buf)[:cap(*st.buf)])
	return err
}

// next returns the next chunk to be sent, valid until the next call; io.EOF at the end.
func (st *stream) next() ([]byte, error) {
	for len(st.segments) > 0 {
		seg := &st.segments[0]
		switch {
		case len(seg.head) > 0:
			head := seg.head
			seg.head = nil
			return head, nil
		case len(st.lent) > 0:
			piece := st.lent[0]
			st.lent = st.lent[1:]
			seg.From += int64(len(piece))
			return piece, nil
		case seg.From < seg.To:
			if err := st.read(st.base); err != nil {
				return nil, err
			}
		default:
			st.segments = st.segments[1:]
		}
	}
	return nil, io.EOF
}

// WriteTo sends the rest of the response.
func (st *stream) WriteTo(w io.Writer) (total int64, err error) {
	for {
		chunk, err := st.next()
		if err == io.EOF {
			return total, nil
		}
		if err != nil {
			st.s.Config.Logger.Error("response cut", "request_id", st.id, "error", err.Error())
			return total, err
		}
		n, err := w.Write(chunk)
		total += int64(n)
		st.left -= int64(n)
		if err != nil {
			return total, err
		}
	}
}

// Read is WriteTo for readers that pull.
func (st *stream) Read(p []byte) (int, error) {
	for len(st.rest) == 0 {
		var err error
		if st.rest, err = st.next(); err != nil {
			return 0, err
		}
	}
	n := copy(p, st.rest)
	st.rest = st.rest[n:]
	st.left -= int64(n)
	return n, nil
}

// Close releases the buffers and records the end of the request.
// giveBack clears buf, so a second call does nothing.
func (st *stream) Close() error {
	if st.buf == nil {
		return nil
	}
	st.giveBack()
	if st.left > 0 {
		st.s.Meters.CutResponses.Inc()
	}
	st.route.Metrics.Observe(st.status, time.Since(st.start))
	return nil
}

// layOutParts lays out a multipart/byteranges body (RFC 9110, 14.6).
func layOutParts(spans []parse.Span, contentType string, size int64) (segments []segment, mediaType string) {
	var random [12]byte
	_, _ = rand.Read(random[:]) // never fails (crypto/rand)
	boundary := hex.EncodeToString(random[:])
	open := "--"
	for _, s := range spans {
		head := fmt.Sprintf("%s%s\r\nContent-Type: %s\r\nContent-Range: %s\r\n\r\n", open, boundary, contentType,
			rangeOf(s, size))
		segments = append(segments, segment{head: []byte(head), Span: s})
		open = "\r\n--"
	}
	segments = append(segments, segment{head: []byte("\r\n--" + boundary + "--\r\n")})
	return segments, "multipart/byteranges; boundary=" + boundary
}

// rangeOf is the value of Content-Range for s.
func rangeOf(s parse.Span, size int64) string {
	return "bytes " + strconv.FormatInt(s.From, 10) + "-" + strconv.FormatInt(s.To-1, 10) + "/" +
		strconv.FormatInt(size, 10)
}
