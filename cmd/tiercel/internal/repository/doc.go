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
// A record is up to 8 MiB of a file, compressed or encrypted as the cluster stores it. In the target, each record and
// each leaf is a blob, which is identified by its salted hash. A pack is an object with many blobs, and its index lists
// them. A hint in an index maps the place of a record in the cluster to its blob, so that the next backup need not read
// it. The manifest of a backup lists its leaves and packs, and is written last. A pack is condemned once a prune has
// announced its deletion. Backups of one cluster, with one scope and one choice about tier 3, form a series.
//
// In the cluster, a pin keeps the content of a snapshot from being freed during a backup. A restore stores content as
// parts of an upload, and then installs the entries that refer to them. Tier 3 holds files that can be rebuilt, and is
// saved only on request.
//
// The package trusts nothing that it reads from a target: sizes are limited, blobs are verified, and paths are checked.
// Its memory does not grow with the number of files, because it keeps them in a temporary database (scratch.go).
//
// Read first: repository.go, then create.go and restore.go.
package repository
