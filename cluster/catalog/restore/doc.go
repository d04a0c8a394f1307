// Package restore is the layer of the catalog that installs the entries of a backup (docs/design.md "Backups with
// content"). A backup is input like any other: each entry is validated, and a SHA-256 counts only if a node has
// computed it. Read first: restore.go, then files.go.
//
// The command line sends the entries in batches (docs/backup-format.md). Their content arrives first, as the parts of
// one multipart upload in a reserved tenant, and the installed files share the records of those parts. "Saved" means as
// the backup has it. A whole restore is one of a complete backup, and without overwrite it needs a cluster without
// files.
//
// Each entry gets a verdict or a refusal. needed: send its content. unhashed: a node must hash that first. done: it is
// installed. adapted: it is installed, but not exactly as saved. unchanged: the cluster has it already. exists: the
// cluster has something else there, and keeps that. unversioned: it is an old version, and its directory keeps none.
//
// Every node must compute the same result, so a changed rule keeps its old form for clusters below version 31, which is
// model.Version02.
//
// It imports cluster/access, cluster/encoding, cluster/link, cluster/lock, cluster/quota, cluster/release,
// cluster/settings and cluster/upgrade.
package restore
