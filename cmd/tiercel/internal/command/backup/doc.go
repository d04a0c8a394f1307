// Package backup holds the commands that make and restore backups, and those that check or recover the data directories
// of stopped nodes. The files here parse flags and print results. The work is done by cmd/tiercel/internal/repository
// (backups with content), cmd/tiercel/internal/fsck, internal/data/recovery and actors.TakeOver.
//
// A target is the directory or S3 prefix that holds backups with content. There, a manifest describes one backup, and
// packs hold the content.
//
// The catalog is the cluster's metadata. It results from a Raft log, which a few nodes hold: the voters, and in a
// cluster of two nodes a standby without a vote. File content is in volumes, on all nodes. Three commands bring a
// cluster back when its log has no majority any more:
//
//   - takeover makes one surviving voter or standby the only voter, with all that its own log has;
//   - recover rebuilds the catalog from the checkpoints and the journal that the cluster has archived in its volumes;
//   - backup restore-catalog creates a new node from a backup of the catalog.
//
// Each of them begins a higher cluster generation, so that a node with the old log stops when it meets the new cluster.
// Each also draws a fork id, which tells apart two attempts that begin the same generation. They work on local
// directories, contact no node, and record their changes in the audit log of the directory. Without --yes, takeover and
// recover only show a preview.
package backup
