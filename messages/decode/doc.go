// Package decode reads JSON and XML within limits on depth and count (docs/design.md "Decoders").
//
// A limit on the size of a document does not bound the cost of decoding it. Three bytes can become a struct, and one
// byte a level of recursion. Each function here first checks the text without building any value, and then calls the
// standard library. The caller limits the size, and must expect Items values of its largest type.
//
// tools/tidy rejects direct calls of the libraries in server code. Protobuf has messages.Limits. Read decode.go.
package decode
