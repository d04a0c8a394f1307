// Package sse translates S3's server-side encryption to model.Encryption and back: the headers (request.go), the keys
// of customers (customer.go) and the default of a bucket (config.go). The edge encrypts the content.
//
// A customer's key (SSE-C) comes with each request and is never stored. The row of an object has only a verifier, by
// which a wrong key is recognized. All other keys are in the keyring of the nodes.
//
// No error of this package contains the value of a header, because that may be a key.
package sse
