// Package namespace has the catalog's rules for files: put, move, delete and list, the old versions that these leave,
// the references of files to records, and the accounts of tenants. Read first: file.go, admission.go, references.go.
package namespace
