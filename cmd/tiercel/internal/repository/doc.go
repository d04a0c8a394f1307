// Package repository makes, checks, prunes and restores backups with content. docs/backup-format.md describes what it
// stores, and docs/design.md "Backups with content" how it works with a cluster.
//
// It trusts nothing that it reads from a target: sizes are limited, blobs are verified, and paths are checked. Its
// memory does not grow with the number of files, because it keeps them in a temporary database (scratch.go).
//
// Read first: repository.go, then create.go and restore.go.
package repository
