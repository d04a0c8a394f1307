// Package catalog is the actor around the deterministic state machine of cluster/catalog, which holds the cluster's
// metadata and has the rules that accept or refuse a command. The actor applies committed log entries, answers lookups,
// and takes and installs snapshots.
//
// It owns the files in snapshots/ and the index, the ordered database of the catalog's rows. The index is derived
// state: the newest snapshot and the log can always rebuild it.
//
// # States
//
//	loading ◀──▶ loaded ──▶ ended
//
// In each state:
//
//   - loading: the actor reopens the index, or builds one from a snapshot. Lookups wait, and entries are dropped.
//   - loaded: it applies entries and answers lookups. RebuildIndex returns it to loading. On a node that is neither
//     voter nor learner, the catalog is empty and refuses lookups that would have to wait.
//   - ended: the actor is stopping, or has halted the node after a failure of the index or of a command.
//
// A loaded catalog may also be taking a snapshot, and fetching the leader's. Both proceed in steps outside the mailbox,
// so that entries and lookups never wait for a whole snapshot.
//
// # Messages
//
// With the local log:
//
//   - The catalog sends CatalogLoaded, with its position, after each load and in reply to AttachCatalog.
//   - ApplyEntries delivers committed entries, and is answered by EntriesApplied.
//   - TakeSnapshot and HurrySnapshot lead to SnapshotAdvanced and SnapshotTaken. After an upgrade is finalized, the
//     catalog itself asks for a snapshot with WantSnapshot.
//   - InstallSnapshot is answered by SnapshotInstalled. RebuildIndex says that the index does not fit the log.
//   - The catalog sends LogMembers when the Raft ids of nodes may have changed.
//
// With others:
//
//   - Gateways and the master's actors send Lookup, and get LookupReply. On a sole voter, Direct also looks files up
//     without any message.
//   - Nodes whose consumers wait for a change feed send AwaitChanges, and get AwaitChangesReply.
//   - The local coordinator is sent CommandsApplied, with the outcomes of the commands that this node has proposed.
//   - Other catalogs and backups read a snapshot in pieces, with FetchSnapshot and FetchSnapshotReply.
//
// # Invariants
//
//   - Entries are applied once and in order. A command that this program does not know halts the node, because skipping
//     it would make this catalog differ from the others.
//   - A lookup is answered only when the catalog has applied the index that the lookup requires.
//   - Direct can see the effect of a command before its outcome is reported.
//   - A snapshot counts only after it was read back and verified. The snapshot before the newest one is kept.
//   - The leader's snapshot replaces the state only after it was verified, and never if it contradicts entries that
//     were applied here.
//
// # Restart
//
// A restart loses the waiting lookups, the entries that were delivered but not applied, the changes that the index had
// not flushed, and any snapshot in progress. The actor continues with the stored index if that belongs to this node's
// log and includes the newest snapshot. Otherwise it builds an index from the newest intact snapshot. The log then
// delivers the missing entries. If only the actor has restarted, it answers no lookup until it has again applied all
// that this process had applied, so that no other actor sees the state go back.
//
// # Where to start
//
// Read catalog.go (state and messages), apply.go, lookup.go, load.go (start and rebuild), snapshot.go and install.go.
package catalog
