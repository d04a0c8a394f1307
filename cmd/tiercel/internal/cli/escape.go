package cli

import (
	"fmt"
	"io"
	"sync"
	"unicode"
	"unicode/utf8"
)

// escaper keeps text from a server or another user from controlling a terminal. It writes control characters other than
// tab and newline as \uXXXX, which also keeps the meaning of JSON, and invalid UTF-8 as \xXX. Bidirectional controls
// are escaped, too, because they reorder the text that is shown.
type escaper struct {
	raw     io.Writer
	mu      sync.Mutex
	partial []byte // the start of a character that the next write completes
}

// Write implements io.Writer.
func (e *escaper) Write(p []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.partial = append(e.partial, p...)
	rest := e.partial
	out := make([]byte, 0, len(p))
	for utf8.FullRune(rest) {
		r, size := utf8.DecodeRune(rest)
		switch {
		case r == utf8.RuneError && size == 1:
			out = fmt.Appendf(out, `\x%02x`, rest[0])
		case r != '\t' && r != '\n' && unicode.IsControl(r), unicode.Is(unicode.Bidi_Control, r):
			out = fmt.Appendf(out, `\u%04x`, r)
		default:
			out = append(out, rest[:size]...)
		}
		rest = rest[size:]
	}
	e.partial = append(e.partial[:0], rest...)
	if _, err := e.raw.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Unescaped returns the stream behind App.Stdout or App.Stderr, for the content of files and for progress bars.
func Unescaped(w io.Writer) io.Writer {
	if e, ok := w.(*escaper); ok {
		return e.raw
	}
	return w
}
