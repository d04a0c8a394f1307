package connection

import (
	"errors"
	"net"
	"strings"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
)

// Unreadable returns the answer to a request that could not be read, or nil if it has closed the connection instead.
func Unreadable(ctx *fasthttp.RequestCtx, err error) *model.Error {
	e := protocolError(err)
	own := Of(ctx.Conn())
	switch {
	case own == nil:
	case e.Code != model.CodeDeadlineExceeded:
		// The client may still be sending, and would lose the response if the connection were closed now.
		own.Linger.Store(true)
	case closedUnused(ctx.Conn()):
		_ = own.Close() // before fasthttp writes an answer
		return nil
	}
	return e
}

// closedUnused reports whether a connection ends before the first byte of a request. Clients open
// connections in advance, and would take an answer for that of their next request.
func closedUnused(c net.Conn) bool {
	// With TLS, the handshake has already sent bytes, so sawBytes does not tell.
	if secret, ok := c.(*tlsConn); ok {
		return !secret.gotRequest
	}
	own := Of(c)
	return own != nil && !own.sawBytes.Load()
}

// protocolError converts an error of fasthttp to an API error.
func protocolError(err error) *model.Error {
	const op = "read request"
	var small *fasthttp.ErrSmallBuffer
	var timeout net.Error
	switch {
	case errors.As(err, &small), errors.Is(err, fasthttp.ErrSmallReadBuffer):
		return model.Errorf(model.CodeTooLarge, op, "the request line and headers are too large")
	case errors.As(err, &timeout) && timeout.Timeout():
		return model.Errorf(model.CodeDeadlineExceeded, op, "the request did not arrive in time")
	}
	return model.Errorf(model.CodeInvalidArgument, op, "%s; nothing was stored", malformation(err.Error()))
}

// Malformations translates fasthttp's errors. Most have no type, so they are matched by text; a test fails if a new
// release changes one. The client's input is never quoted, because it may hold a secret.
var Malformations = []ErrorText{
	{"missing required host header", "the Host header is missing or empty; HTTP/1.1 needs one"},
	{"too many host headers", "the Host header is given more than once"},
	{"duplicate content-length", "Content-Length is given more than once"},
	{"conflicting content-type", "the header Content-Type is given more than once"},
	{"cannot parse content-length", "the Content-Length is not a number, or is too large for one"},
	{"transfer-encoding", "the Transfer-Encoding is not supported, given more than once, or of HTTP/1.0; " +
		"send \"chunked\" once with HTTP/1.1, or a Content-Length"},
	{"cannot start with space or tab", "the first header line begins with a space, so it would belong to the request " +
		"line; begin each header at the start of a line"},
	{"invalid header key", "a header has a space between its name and the colon"},
	{"missing colon", "a header line has no colon"},
	{"malformed mime header line", "a header has no name, or one with a character that is not allowed"},
	{"invalid header value", "the value of a header has a control character"},
	{"forbidden trailer", "the Trailer header names a field that is not allowed after a body"},
	{"cannot find http request method", "the request line does not begin with a method; write METHOD TARGET HTTP/1.1"},
	{"unsupported http request method",
		"the method has a character that is not allowed; write METHOD TARGET HTTP/1.1 with one space between"},
	{"in the first line of request", "the request line names no protocol; write METHOD TARGET HTTP/1.1"},
	{"unsupported http version", "the request line does not end with a supported protocol; " +
		"write METHOD TARGET HTTP/1.1 with one space between, and %20 for a space in the target"},
	{"requesturi cannot be empty", "the request line has no target; write METHOD TARGET HTTP/1.1"},
	{"invalid request uri", "the request target has a control character, or is not one that this method takes"},
	{"header terminator", "the lines of the headers do not end with CR LF"},
	{"unexpected EOF", "the body ended before its declared length"},
	// This must be last, because other texts contain it.
	{"EOF", "the request ended before its headers did; an empty line, CR LF, is their end"},
}

func malformation(text string) string {
	if means := meaning(text, Malformations); means != "" {
		return means
	}
	return "the request is malformed, or ended early"
}

// ErrorText maps a part of an error message of fasthttp to its explanation.
type ErrorText struct{ text, Means string }

// Errors in the trailer section of a chunked body.
var (
	ErrLargeTrailer = errors.New("the section after the last chunk is too large")
	ErrTrailerLine  = errors.New("bare line feed after the last chunk")
)

// BrokenBodies translates errors in the framing of a body.
var BrokenBodies = []ErrorText{
	{errFraming.Error(), "its framing is many times its content"},
	{"chunk size line too long", "its framing is many times its content"},
	{"chunk extension overhead", "its framing is many times its content"},
	{ErrLargeTrailer.Error(), "the fields after the last chunk are too many or too long"},
	{ErrTrailerLine.Error(), "a line after the last chunk does not end with CR LF"},
	{"empty hex number", "a chunk does not begin with its size, in hexadecimal"},
	{"too large hex number", "a chunk's size is too large"},
	{"chunk size", "a chunk is not as long as it says, or a line of the framing does not end with CR LF"},
	{"trailer", "a field after the last chunk is not allowed there, or has a control character"},
	{"error when reading response headers", "a line after the last chunk is not a header"},
}

// BrokenBody returns ": " and an explanation of err, or "".
func BrokenBody(err error) string {
	if means := meaning(err.Error(), BrokenBodies); means != "" {
		return ": " + means
	}
	return ""
}

func meaning(text string, of []ErrorText) string {
	// Ignore the quoted client input, which could match any entry.
	said, _, _ := strings.Cut(text, `"`)
	for _, m := range of {
		if strings.Contains(said, m.text) {
			return m.Means
		}
	}
	return ""
}
