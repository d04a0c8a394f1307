// Package restore is the layer of the catalog that installs the entries of a backup (docs/design.md "Backups with
// content"). A backup is input like any other: each entry is validated, and a SHA-256 counts only if a node has
// computed it. Read first: restore.go, then files.go.
//
// It imports cluster/access, cluster/encoding, cluster/link, cluster/lock, cluster/quota, cluster/release,
// cluster/settings and cluster/upgrade.
package restore
