// Package httpapi is the HTTP edge of a node: it translates requests into calls of a Gateway and back. It decides
// nothing about data; the rules of the catalog do. It refuses a request that is malformed, too large or too slow before
// any of it goes further.
//
// This package has the server, the table of routes, the OpenAPI document and the tests of the whole. A request passes
// through the packages below it:
//
//	connection ─▶ request ─▶ files, uploads, batch, admin, links, scrape, s3 ─▶ backend
//
// Package request checks, authorizes and admits it, and a handler answers it. They decode input with parse, encode
// output with render, and count with meters. None of them imports an actor.
//
// Invariants:
//   - A path is taken from the raw request target and percent-decoded once.
//   - A body is streamed in both directions; memory does not grow with what is declared.
//   - A response that fails after its header was sent is cut, so that the client sees the failure.
//   - Caller and tenant are known before a handler runs (request/access.go).
//   - Every answer has X-Request-Id, every error has the JSON form of docs/api.md.
//   - A connection whose framing is in doubt is answered once and closed.
//
// Read first: backend/gateway.go (the interface to the node), routes.go (the routes), request/call.go (one request from
// begin to end), connection/conn.go (timeouts).
package httpapi
