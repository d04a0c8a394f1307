// Package edge is the blocking interface of a node for code that is not an actor: HTTP handlers, the benchmark,
// embedding programs. It reads bodies in bounded pieces, sends requests to the gateway, and reads verified content from
// volumes.
//
// It owns the memory credit for bodies: all bodies together never hold more memory than the credit, whatever lengths
// clients declare. Its functions may block and start goroutines, so no actor may import it.
//
// Read first: client.go, put.go, credit.go.
package edge
