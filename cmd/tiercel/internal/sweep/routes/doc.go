// Package routes has only tests. They send hostile requests to every route of REST, S3, STS, the hub and Xet on a real
// node: bodies that are cut, repeated items, and calls to the cluster that panic
// (docs/decisions/0105-one-boundary-for-requests-and-responses.md).
//
// Read first: examples_test.go, then cut_test.go.
package routes
