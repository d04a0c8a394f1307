// Package coordinator is the master's actor through which every write passes. A write has three stages. It begins here
// with a grant, which names an open volume with room for it. Its sender then sends the content directly to the primary
// of that volume. Finally it commits here: its command goes through the coordinator to the Raft log, and the outcome
// back to the sender. The other actors of the master change the catalog in the same way.
//
// The coordinator also reserves quota for the writes of tenants with a limit, and announces to all nodes who is master.
// Its keeper (the package volumes below this one) creates, opens and seals the volumes. The keeper works in rounds,
// each of which reads the catalog and the reports of the disks.
//
// # States
//
//  1. Starting. The coordinator logs the start of this master, preceded by the bootstrap of a new cluster or by a
//     raised cluster generation (start.go). Until the catalog has that entry, commands that change files are dropped.
//  2. Waiting for volumes, until each tier has one that takes writes, or a known reason why it cannot have one.
//  3. Ready. It stays ready if a tier later loses its volumes; the announcement then has the reason.
//
// The actor stops with the master's tree, when the node loses the leadership of the log.
//
// # Messages
//
//   - Gateways, compaction and the archive send Begin, and get BeginReply with a grant or an error for each item.
//     Gateways also send ReleaseQuota for abandoned writes, and VolumesInUse for those in flight.
//   - Gateways and the master's actors send Commit, and get CommitReply. The coordinator sends Propose to the log. It
//     gets ProposeReply for commands that the log did not accept, and CommandsApplied from the catalog for the others.
//   - The log sends StandbyMatch, which says how much of the log the standby has. The standby is the node that an
//     operator can promote in a cluster of two. Progress from the log or a disk says that it is slow but working, and
//     gateways that wait for it get Progress in turn.
//   - The coordinator sends Lookup to the catalog, for each round and for the usage of tenants.
//   - Workers send WorkerReport, which is passed on to membership and placement, and CopyDamaged, which is passed on to
//     repair. The member actor of each node sends NetworkReport. Repair gets NetworkStatus while nodes are cut off.
//   - The member actor of each node gets the announcement, MasterReady, and can ask for it with the same message.
//   - Compaction sends SpaceReport, the archive JournalCovers, membership WrongClocks, and quotas DescribeReserved.
//   - Operators send FinalizeUpgrade, and ExplainPlacement, which placement answers.
//   - All other messages are for the keeper.
//
// # Invariants
//
//   - A grant names a volume and a volume generation that the newest round found open. The catalog checks both again
//     at the commit, so a grant that has become outdated costs only a retry.
//   - The sender of a command gets at most one outcome for each attempt. It gets a success only after the command was
//     applied and, if it must survive a takeover, after the standby has stored it.
//   - Bytes are never counted both as reserved and as used against a tenant's limit.
//   - Content that a job moves gets only a volume in which it survives as many losses as before, as far as its tier and
//     the remaining disks allow.
//
// # Restart
//
// The coordinator stores nothing. A restart, like a new master, loses the commands in flight, the reservations of
// quota, the bytes that were granted, and the reports of the workers. Senders repeat the requests that have no reply,
// and the catalog recognizes a gateway's repeated command. The first round restores the usable volumes from the catalog
// and the disks. The reservations of uploads in parts come from the catalog, which also enforces the limits at each
// commit.
//
// Start with coordinator.go. Then follow a write through begin.go (quota), grants.go (a volume) and commands.go.
package coordinator
