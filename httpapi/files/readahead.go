package files

import (
	"context"

	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
)

// ReadAheadPieces is how many pieces of one response are fetched concurrently from other nodes. Consecutive pieces come
// from different replicas.
const ReadAheadPieces = 4

// fetch is a piece of content that is read while earlier ones are sent. Its buffer counts in Env.Streams.
type fetch struct {
	parse.Span
	src    Source // a copy, because reading changes it
	buf    *[]byte
	piece  []byte
	err    error
	done   chan struct{}
	cancel context.CancelFunc
}

// readPiece returns the next piece of a span, valid until the next call.
func (st *stream) readPiece(rest parse.Span) ([]byte, error) {
	st.readAhead(rest)
	if len(st.ahead) == 0 {
		ctx, cancel := context.WithTimeout(st.base, st.s.Config.RequestTimeout)
		defer cancel()
		return st.src.Read(ctx, rest.From, rest.To, int64(cap(*st.buf)), (*st.buf)[:0])
	}
	f := st.ahead[0]
	st.ahead = st.ahead[1:]
	<-f.done
	st.src, st.buf, f.buf = f.src, f.buf, st.buf
	endFetch(st.s, f)
	return f.piece, f.err
}

// readAhead starts fetches while the content comes from other nodes. It leaves half of the large buffers to other
// responses. On this node's disk, the kernel reads ahead.
func (st *stream) readAhead(rest parse.Span) {
	if cap(*st.buf) < request.PieceBytes || !st.s.Gateway.Remote(st.src.extents[st.src.at]) {
		return
	}
	if n := len(st.ahead); n > 0 {
		rest.From = st.ahead[n-1].To
	}
	for len(st.ahead) < ReadAheadPieces && rest.From < rest.To && st.s.Streams.Load() < request.MaxLargePieces/2 {
		buf := st.s.TakePiece()
		ctx, cancel := context.WithTimeout(st.base, st.s.Config.RequestTimeout)
		f := &fetch{
			Span: parse.Span{From: rest.From, To: min(rest.To, rest.From+int64(cap(*buf)))},
			src:  st.src, buf: buf, done: make(chan struct{}), cancel: cancel,
		}
		st.ahead, rest.From = append(st.ahead, f), f.To
		go func() {
			defer close(f.done)
			f.piece, f.err = f.src.readSpan(ctx, f.Span, (*f.buf)[:0])
		}()
	}
}

// endFetch stops a fetch and returns its buffer.
func endFetch(s *request.Env, f *fetch) {
	f.cancel()
	<-f.done
	s.ReturnPiece(f.buf)
}
