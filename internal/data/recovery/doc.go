// Package recovery works on the logs and data directories of nodes that cannot simply continue. The catalog is the
// cluster's metadata, which results from applying the replicated Raft log. File content is in volumes, which survive
// the loss of a log.
//
// # Recovering a catalog
//
// Recover rebuilds the catalog when the log of every voter is lost, from the data directories of stopped nodes. A
// running cluster archives its catalog in volumes, as checkpoints (snapshots of the catalog) and a journal (segments of
// the log entries since). A recovery loads a base, which is a checkpoint, the rest of a log or a backup, and applies
// the journal. It then begins a new cluster generation, the part of the epoch that fences the old cluster, and writes a
// new log into the first directory. The last stage, the scan of the volumes for newer records, runs in the recovered
// cluster (actors/master/repair).
//
// Restore is the same from a backup into an empty directory. AsWorker only quarantines the logs of directories, so that
// their nodes can join a cluster with their volumes.
//
// A recovery refuses a directory with an intact log, because a normal start or a takeover would lose less. In a
// takeover, one surviving member of the log becomes the only voter. A recovery also refuses directories of different
// clusters. It keeps these invariants:
//
//   - Without Options.Apply it is a preview, which replaces no log and no identity. It writes to tmp/, counts a start
//     of the node, and may raise the log mark.
//   - With Apply it deletes no log and no volume. The logs that it replaces go to quarantine/.
//   - It writes node.yaml last, so that an interrupted recovery can simply be repeated.
//
// The log mark is the index of the newest entry that a node has made durable as the only voter. It is stored with the
// volumes, so it shows when such a log has lost its end.
//
// # Replaying lost changes
//
// If most voters lose their newest entries, for example because their disks were restored from snapshots, the cluster
// continues without those entries. A node that still has them must not follow its log any more. GiveUpLog saves their
// changes and quarantines the log, and Redo later repeats the changes in the running cluster.
//
// Those entries are the *lost part* of the log. What GiveUpLog saves is *kept*: fileSaver makes one pass over the
// catalog as of the last entry that is known to be committed, and a second, *unsure* one as of the end of the log. An
// *away* file is kept without its content, which the replay fetches from other nodes. An *open case* is a change that
// is not replayed, but listed for the operator.
//
// A replay compares the log indexes of rows with an archive.Gap. The index of a file is FileRow.LogIndex, because after
// a restore its version differs from that. The two logs differ from Gap.From on. Below Gap.Common, which is 0 if
// unknown, they are known to agree. Common is usually the lower of the two, but need not be. A row below both is
// certainly in both logs; for one between them, that is uncertain.
//
// The rules are in other packages: cluster/archive decides which checkpoint and journal to use and what happens to each
// replayed file, and cluster/catalog how a recovered catalog differs.
//
// Read first: recover.go and base.go, or giveup.go and redo.go.
package recovery
