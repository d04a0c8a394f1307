// Package s3 answers the S3 protocol. It stores the same files as the HTTP API, in the same tiers and under the same
// limits: the object k of the bucket b is the file /b/k of the tenant of the key that signs the request.
//
// The protocol itself (signatures, XML, chunked bodies, presigned URLs) is done by github.com/versity/versitygw. This
// package is what it calls a backend: buckets.go, objects.go, list.go, multipart.go. Plain GETs and small PUTs reach
// it without the library (direct.go).
//
// Before the library sees a request, request.go finds its operation. Once the signature is checked, access.go decides
// on it by the role of the key and the policy of the bucket (policy.go, record.go).
//
// The library has no lifecycle operations, so lifecycle.go answers them. lifecycle_xml.go and lifecycle_rules.go
// translate between a bucket's configuration and lifecycle rules, and do not depend on the library.
//
// S3's own state is stored in two places:
//
//   - Metadata of a file whose names begin with "/" (attributes.go): its ETag, its tags, its checksum.
//   - Files under /.s3/ of the tenant: an empty one for each bucket, one for each upload that is under way, and the
//     parts of such uploads. All nodes see them, and they survive whatever files survive. To complete an upload makes
//     one file of its parts without copying them (ComposeFile in the log).
//
// docs/operations/s3.md says what is supported.
package s3
