// Package lifecyclexml translates between the lifecycle configuration of an S3 bucket and the catalog's lifecycle
// rules. It rejects every element that would not be enforced. Read first: parse.go.
package lifecyclexml
