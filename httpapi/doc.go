// Package httpapi is the HTTP edge of a node: it translates requests into calls
// of a Gateway and back, and decides nothing about data: that is done by the rules
// of the catalog. It refuses a request that is malformed, too large or too slow
// before any of it goes further.
//
// It owns the routes, the decoding of paths, headers, ranges and JSON, the one
// table from error code to status, the limits on clients, and the OpenAPI
// document. It imports messages and cluster/model, and no actor.
//
// Invariants:
//   - A path is taken from the raw request target and percent-decoded once.
//   - A body is streamed in both directions; memory does not grow with what is declared.
//   - A response that fails after its header was sent is cut, so that the client sees the failure.
//   - Caller and tenant are known before a handler runs (access.go).
//   - Every answer has X-Request-Id, every error has the JSON form of docs/api.md.
//   - A connection whose framing is in doubt is answered once and closed.
//
// Read first: gateway.go (the interface to the node), routes.go (the routes), call.go (one request from begin to end),
// conn.go (timeouts).
package httpapi
