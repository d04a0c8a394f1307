// Package uploads has the catalog's rules for the sessions of gateways, which make retries safe, and for content that
// arrives in several commands. It also has multipart uploads, and the S3 buckets that own some of them.
// Read first: session.go, upload.go, multipart.go.
package uploads
