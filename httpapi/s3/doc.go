// Package s3 answers the S3 protocol. It stores the same files as the HTTP API, in the same tiers and under the same
// limits: the object k of the bucket b is the file /b/k of the tenant of the key that signs the request (keys.go).
//
// Every request takes the steps in server.go: it is parsed once (request.go) and matched to a row of the table in
// operations.go, which says how it is authorized (access.go), what body it may have (content.go) and which handler
// answers it. Handlers read only the parsed request. The packages below this one know nothing of the store: signature,
// form, policy, cors, checksum, lifecyclexml, notificationxml, sse, storageclass, sts and s3err.
//
// A release is a named, immutable state of a directory. A key such as acme/llm@v2/config.json may be a file of the
// release v2 of acme/llm/ (decision 81). The part acme/llm@v2/ is called the address of the release.
//
// A tier says how many copies a file has, and is what S3 calls a storage class. A row is an entry of the catalog, the
// cluster's metadata. A sum is a checksum that S3 clients see, and a field is a header, or what stands for one in a
// presigned URL or an HTML form.
//
// A grant gives a principal actions, such as read, on a prefix. A bucket policy can deny a request that grants allow,
// and allow one that they do not. A record is the parsed settings of a bucket. A guard is a setting that only an admin
// may weaken, because an admin has made it. A permit proves that a read was authorized and audited, and is needed to
// open content. A reply is unchecked if it comes from the node's own catalog without the master, and so may be behind.
//
// S3's own state is stored in two places:
//
//   - System attributes of a file (attributes.go): its ETag, tags, checksum and ACL.
//   - The catalog's tables of buckets (record.go), and of uploads and their parts (multipart.go).
//
// docs/operations/s3.md says what is supported.
package s3
