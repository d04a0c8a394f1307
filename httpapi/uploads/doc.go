// Package uploads has the handlers for resumable uploads: a file is sent in parts and then composed.
//
// The record of an upload is its row in the catalog, which has the attributes of the future file. A receipt is the
// response to a write: the file's version, checksum, tier and replicas. Package internal/data/multipart stores the
// uploads, as it does those of S3.
package uploads
