// Package sse translates S3's server-side encryption to model.Encryption and back: the headers (request.go), the keys
// of customers (customer.go) and the default of a bucket (config.go). The edge encrypts the content.
//
// No error of this package contains the value of a header, because that may be a key.
package sse
