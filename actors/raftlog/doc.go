// Package raftlog is the actor that owns the replicated log of commands: one Raft group (the RawNode API of
// go.etcd.io/raft/v3) on the write-ahead log of store/wal. It runs on every node. The state machine is another actor,
// the catalog, which keeps its rows in a database called the index, and takes the snapshots.
//
// The members of the group are voters and learners. The leader's node is the master. A standby is a learner of a sole
// voter. Raft assumes that a disk never returns to an older state, but the disk of a virtual machine can. The members
// detect such a restored disk by the rules of cluster/restored, and its node then gives up its log and its Raft id.
//
// # States
//
//	opening ──▶ awaiting the catalog ◀──▶ reading the log ──▶ running ──▶ giving up
//
// Until the actor is running (Log.node is set), it refuses proposals and reads, and drops Raft's messages. A running
// actor is a follower, a candidate or the leader. A leader serves reads once an entry of its own term is applied. It is
// "cut off", and stops serving, while it has no contact with a quorum. On a node that is not a member, the actor runs
// with an empty log until a leader contacts it. Giving up is final: the process starts again after a loss of entries,
// and the node actor replaces this actor after a removal from the group.
//
// # Messages
//
// With the log actors of other nodes: RaftMessages, called a frame; SnapshotRefused; and Superseded, the answer to a
// frame of an older cluster generation. With the local catalog:
//
//   - AttachCatalog and RebuildIndex are answered by CatalogLoaded, which has the catalog's position.
//   - ApplyEntries delivers committed entries, and EntriesApplied confirms them.
//   - TakeSnapshot and HurrySnapshot lead to SnapshotAdvanced and SnapshotTaken; InstallSnapshot to SnapshotInstalled.
//   - LogMembers says which node has which Raft id.
//
// From other actors:
//
//   - coordinator: Propose, which is answered only if it is dropped, and StandbyMatch, which this actor also sends
//     whenever the standby's log advances.
//   - gateways: ReadIndex and PollLeader, for linearizable reads.
//   - membership: ChangeVoters, TransferLeadership and DescribeLog.
//   - member: CandidateRanks, MasterTerm, and a HeartbeatAck which says that this node was removed from the group.
//   - archive: ReadLog and WantSnapshot. Disks: TrimMetadata, when space is short.
//
// The node actor is sent LeadershipChanged, LogLeft, and a MasterReady with the reason why there is no leader.
//
// # Invariants
//
//   - No vote or acknowledgement leaves the node before the fsync of what it promises. A failed fsync halts the node,
//     because the content of the disk is then unknown. A full disk only delays the append.
//   - The catalog receives committed entries in order, from the position that it has last reported, and only after they
//     are durable on this node.
//   - A leader returns a read index only after an entry of its own term is applied. For ReadIndex, a quorum must also
//     have confirmed its leadership; a sole voter is its own quorum. The index in a PollLeaderReply is unconfirmed, and
//     the gateway confirms it by polling the other voters.
//   - The log is truncated only below the snapshot before the newest, so that one damaged snapshot loses nothing.
//     The exception is a follower that installs the leader's snapshot: it may discard its whole log.
//   - The configuration changes one step at a time. A step that affects several members uses joint consensus.
//   - Logs of different cluster generations never exchange entries.
//
// # Restart
//
// Entries, term and vote survive in the write-ahead log. The configuration is recomputed from the catalog's position
// and the entries after it. A restart loses leadership, the waiting reads, the proposals that were not yet durable, the
// ranks of the candidates, and what this node knew about the other members. Gateways repeat their requests, and the
// rest arrives again with frames and with the master's acknowledgements.
//
// # Where to start
//
// Read log.go (state and messages), open.go (start), ready.go (from Raft to disk and network) and deliver.go (to the
// catalog). Then peers.go (transport), silence.go (failover), members.go (voters) and followers.go (those far behind).
// history.go, awaited.go, compare.go, terms.go and lone_voter.go handle restored disks.
package raftlog
