// Package target stores the objects of backups in a directory or in an S3 bucket. It knows nothing of their content.
// Read first: target.go.
package target
