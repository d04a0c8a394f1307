package httpapi

import "context"

// readAheadPieces is how many pieces of one response are fetched from other nodes at once. Consecutive pieces come from
// different replicas.
const readAheadPieces = 4

// fetch is a piece of content that is read while earlier ones are sent. Its buffer counts in Server.streams.
type fetch struct {
	span
	src    source // a copy, because reading changes it
	buf    *[]byte
	piece  []byte
	err    error
	done   chan struct{}
	cancel context.CancelFunc
}

// readPiece returns the next piece of a span, valid until the next call.
func (st *stream) readPiece(rest span) ([]byte, error) {
	st.readAhead(rest)
	if len(st.ahead) == 0 {
		ctx, cancel := context.WithTimeout(st.base, st.s.cfg.RequestTimeout)
		defer cancel()
		return st.src.read(ctx, rest.from, rest.to, int64(cap(*st.buf)), (*st.buf)[:0])
	}
	f := st.ahead[0]
	st.ahead = st.ahead[1:]
	<-f.done
	st.src, st.buf, f.buf = f.src, f.buf, st.buf
	st.s.endFetch(f)
	return f.piece, f.err
}

// readAhead starts fetches while the content comes from other nodes. It leaves half of the large buffers to other
// responses. On this node's disk, the kernel reads ahead.
func (st *stream) readAhead(rest span) {
	if !st.large || !st.s.gw.Remote(st.src.extents[st.src.at]) {
		return
	}
	if n := len(st.ahead); n > 0 {
		rest.from = st.ahead[n-1].to
	}
	for len(st.ahead) < readAheadPieces && rest.from < rest.to && st.s.streams.Load() < maxLargePieces/2 {
		st.s.streams.Add(1)
		ctx, cancel := context.WithTimeout(st.base, st.s.cfg.RequestTimeout)
		f := &fetch{
			span: span{rest.from, min(rest.to, rest.from+pieceBytes)},
			src:  st.src, buf: largePieces.Get().(*[]byte), done: make(chan struct{}), cancel: cancel,
		}
		st.ahead, rest.from = append(st.ahead, f), f.to
		go func() {
			defer close(f.done)
			f.piece, f.err = f.src.readSpan(ctx, f.span, (*f.buf)[:0])
		}()
	}
}

// endFetch stops a fetch and returns its buffer.
func (s *env) endFetch(f *fetch) {
	f.cancel()
	<-f.done
	largePieces.Put(f.buf)
	s.streams.Add(-1)
}
