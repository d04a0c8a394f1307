package pipeline

import (
	"context"
	"io"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
)

// Caller is the sender of a request that has been authenticated.
type Caller struct {
	Who    *model.Principal // nil for a request without credentials
	Tenant string
	// Grant identifies the presigned URL or form of a sender who does not have the key of Who. It is empty otherwise.
	// It gives each URL or form a separate share of request slots, and is unrelated to the grants of a principal.
	Grant string
	// Check returns an error once the credentials are revoked or have expired. It is nil if there are none. It is
	// called from any goroutine, also after the handler has returned.
	Check func(now time.Time) error
}

// MemoryOwner returns the share of memory that the caller's bodies count against. Callers without a key get a share
// separate from their tenant's, so that they cannot block the tenant's own uploads.
func (c Caller) MemoryOwner() string {
	if c.Who == nil || c.Grant != "" {
		return c.Tenant + " guests" // no tenant has such a name
	}
	return c.Tenant
}

// Request is the server's side of one request. It must not be used after the handler has returned.
type Request interface {
	// ID returns the request id.
	ID() string
	// Context is for calls of the store. It ends at a shutdown or a revocation, and stays usable while a streamed
	// response is sent.
	Context() context.Context
	// Admit counts the request against the caller's share of the node, or returns overloaded. A request that calls
	// Reserve or Body before it counts as unauthenticated until then, and these may fail with overloaded.
	Admit(c Caller) error
	// Reserve takes memory for a body that is buffered until the handler returns, or returns overloaded.
	Reserve(bytes int64) error
	// Body returns the body as it was sent. Its errors are *model.Error; io.EOF means that all of it has arrived.
	Body() io.Reader
	// Send makes length bytes of content the body of the response, and closes content after them or after an error. It
	// reads the first piece immediately, while it can still respond with an error.
	Send(content io.ReadCloser, length int64) error
	// Subscribe makes the output of run the body of a response that waits for events, or returns overloaded. The
	// request then no longer takes a slot from others. run is called after the handler has returned, while the
	// fasthttp.RequestCtx is still valid. Its error cuts the response.
	Subscribe(run func(Stream) error) error
}

// Stream is the body of a response that waits for events. Each write is sent immediately.
type Stream interface {
	io.Writer
	// Check returns an error once the caller's credentials are no longer valid, or the node shuts down.
	Check() error
}

// Protocol answers the requests of one listener.
type Protocol interface {
	// Serve answers a request.
	Serve(ctx *fasthttp.RequestCtx, r Request)
	// Expect checks a request that waits for 100 Continue. If it returns false, it has written the rejection.
	Expect(ctx *fasthttp.RequestCtx, r Request) bool
	// Reject writes an error response for a request that Serve does not get.
	Reject(response *fasthttp.Response, requestID string, err error)
}
