// Package archive keeps a copy of the catalog outside of the log, in case the log of every voter is lost. The archive
// consists of checkpoints (snapshots of the catalog, in parts) and the commit journal (segments of the log's entries
// since). They are ordinary files of the system tenant in volumes of tier 1, where `tiercel recover` finds them. The
// actor writes these files, merges small segments, and deletes the files that no recovery needs any more;
// cluster/archive decides which of that is due. The actor also prepares the snapshot of the catalog for a backup.
//
// # States
//
// The actor works in rounds, which a timer starts. It is unlisted at its start and after any failure: it then lists its
// files in the catalog, and starts or resumes no checkpoint before that is done. Once it is listed, each round deletes
// obsolete files and extends the journal. It also lists again from time to time, to notice lost copies.
//
// Two operations can run concurrently, and each fails if one of its steps times out:
//
//   - The journal operation lists the files, extends the journal, or merges segments.
//   - The checkpoint waits for a snapshot, and then writes it part by part. If a part fails, the checkpoint is paused,
//     and resumes at that part after the next listing. If the part keeps failing, it starts over.
//
// Each file is written in three steps: get a volume from the coordinator, append to it, and commit the file's row.
// Each backup has three steps, too: log a pin that keeps the volumes, wait for a snapshot, and tie the pin to it.
//
// # Messages
//
// It receives:
//
//   - JournalCovers from the coordinator, which cannot drop a volume until the journal reaches an index.
//   - DisksChanged from membership, and FinalizeUpgradeReply from the coordinator. The next round lists the files,
//     because a checkpoint may be due.
//   - TrimMetadata from the log, when a disk is short of space. A checkpoint then replaces an oversized archive.
//   - PrepareBackup, ReleaseBackup and DescribeArchive through a gateway. It replies to each.
//   - SnapshotAdvanced from the log, and Progress from the transport. They extend timeouts.
//
// It sends, and receives the replies:
//
//   - Lookup and FetchSnapshot to the catalog, to list its files and to read a snapshot.
//   - ReadLog and WantSnapshot to the log. The reply to the latter is SnapshotTaken.
//   - Begin and Commit to the coordinator, for a volume and for its commands PutFile, DeleteFile and SetPin.
//   - AppendRecords to the primary of that volume.
//
// It also sends JournalCovers to the coordinator, with the index that the archive has reached.
//
// # Invariants
//
//   - A file is committed only after every member of its volume has fsynced it.
//   - An index is reported as covered only if a committed checkpoint or segment reaches it, or if the remaining
//     entries are ones that no user would miss, such as the archive's own writes.
//   - Each segment continues a complete checkpoint of this cluster generation without a gap.
//   - A listing counts only if the catalog has applied the start of this master's epoch.
//
// # Restart
//
// The actor owns nothing durable. A restart or a change of master loses the running operations, the covered index and
// the pending requests for backups, which their senders must repeat. The first listing rebuilds the set of files, and
// the journal continues from its last committed segment. An unfinished checkpoint is not resumed, and a later round
// deletes its parts.
//
// Read first: archive.go, then checkpoint.go, journal.go, merge.go and write.go. backup.go is independent of them.
package archive
