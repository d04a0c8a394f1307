// Package api has the JSON documents of Tiercel's HTTP API as Go types: what requests
// send and what answers hold. The server fills them, the Go client and the command line
// read them, and a test of httpapi compares them with the schemas of openapi.json. The
// names of the types are those of the schemas.
//
// It owns names, order and kinds of the fields, and no behaviour. It refuses to import
// anything but the standard library, so that any program can use it.
//
// What all types have in common:
//   - A pointer is null in JSON when the value is not known or does not apply; the
//     comment of the field says which.
//   - A field with omitempty is absent from JSON when it is empty. Every other field of
//     an answer is always there.
//   - Units are in the names: _bytes, _seconds, _ms. Sizes are of bytes, never of kilobytes.
//   - The server fills a field with the tag names:"F" from the field F, with names in place of node ids. It stays empty
//     if no name is known. A text with the tag names:"" is its own source.
//   - A client ignores fields that it does not know: a newer server may send more.
//
// Read first: status.go, files.go, errors.go.
package api
