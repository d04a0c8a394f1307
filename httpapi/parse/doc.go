// Package parse decodes the parts of a request: target, query, headers, ranges, entity tags, cursors and JSON. It is
// strict, keeps no state between requests, and returns errors that can be sent to the client. It also encodes the
// values that clients send back, such as entity tags and cursors.
package parse
