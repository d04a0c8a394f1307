// Package s3 answers the S3 protocol. It stores the same files as the HTTP API, in the same tiers and under the same
// limits: the object k of the bucket b is the file /b/k of the tenant of the key that signs the request (keys.go).
//
// Every request takes the steps in server.go: it is parsed once (request.go) and matched to a row of the table in
// operations.go, which says how it is authorized (access.go), what body it may have (content.go) and which handler
// answers it. Handlers read only the parsed request. The packages below this one know nothing of the store: signature,
// form, policy, cors, checksum, lifecyclexml, sse, storageclass, sts and s3err.
//
// A key such as acme/llm@v2/config.json may be a file of a release (decision 81).
//
// S3's own state is stored in two places:
//
//   - System attributes of a file (attributes.go): its ETag, tags, checksum and ACL.
//   - The catalog's tables of buckets (record.go), and of uploads and their parts (multipart.go).
//
// docs/operations/s3.md says what is supported.
package s3
