// Package signature verifies AWS Signature Versions 4 and 2 of S3 requests and HTML forms, and decodes signed bodies.
//
// After Verify succeeds, the signature covers the method, the bucket, the key, every x-amz-* header and query
// parameter, and every subresource. Version 2 does not distinguish an x-amz-* header from a query parameter of that
// name, so the caller must honor both. Any region is accepted. Paths are never normalized.
//
// A presigned URL has its signature in the query. A subresource is a query parameter that selects an operation, such as
// ?acl. A session is a temporary key of STS, and comes with a token.
package signature
