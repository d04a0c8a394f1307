// Package repository makes, checks, prunes and restores backups with content. It runs in the command line, and moves
// all data between a running cluster and a target, which is a directory or an S3 prefix. docs/backup-format.md
// describes what it stores, and docs/design.md "Backups with content" how it works with a cluster.
//
// A backup is a sorted list of entries, in pieces called leaves. The entry of a file refers to the records with its
// content. The entries are grouped into sections, in the order in which a restore needs them: settings, principals and
// their credentials, buckets and rules, bindings, files, releases, and quotas. A release is a named, immutable state of
// a directory, and a binding records that a directory has had a release with a certain id, name, tag or branch. A plain
// file is one outside of any release. A Scope selects the entries of one tenant, directory or file.
//
// The package trusts nothing that it reads from a target: sizes are limited, blobs are verified, and paths are checked.
// Its memory does not grow with the number of files, because it keeps them in a temporary database (scratch.go).
//
// Read first: repository.go, then create.go and restore.go.
package repository
