// Package clienttest is a small server of Tiercel's file API for tests of the Go client and of programs that use it:
// files in a map, real paging, conditions, ranges, checksums and idempotency keys, and faults by request. It is a fake;
// httpapi defines the real behaviour.
//
// Read first: server.go.
package clienttest
