// Package gateway is the actor through which every request of this node reaches the cluster. It batches writes to the
// master and to volumes, keeps the writes to one path in order, retries them safely, and queues them while there is no
// master. It also confirms reads, forwards the requests of operators, and keeps the pins of this node's readers.
//
// Three mechanisms appear throughout:
//
//   - The gateway session is a row of the catalog, under which the gateway numbers its commands with sequences. The
//     catalog answers a repeated sequence with the first result, so a retry is never applied twice. The low-water mark
//     tells it up to which sequence nothing will be sent again.
//   - A commit queue orders the writes to one path, the steps of one upload, or a tenant's bulk commands. A write is
//     committed only when it is first in all its queues. Its content may be appended before that.
//   - A flow limits the content in flight, for each tier, and separately for large and small writes.
//
// # States
//
// The gateway is serving when a master has announced that it is ready, and a gateway session is open. Otherwise writes
// wait until their deadline. Reads are then soon answered from the local catalog, and marked as unchecked, unless their
// caller requires a confirmed answer.
//
// Each write is an op. One without content, such as a delete, begins at inQueue:
//
//	needVolume ──▶ beginning ──▶ appending ──▶ inQueue ──▶ committing ──▶ answered
//
// An op returns to needVolume if it gets no volume, or if its volume fails or is sealed before the commit. A timer, the
// sweep, repeats steps that got no reply, and fails the requests whose deadline has passed.
//
// # Messages
//
// Requests come from internal/data/edge. Each gets one reply, and Progress while it is slow but advancing:
//
//	writes      Put, PutBatch, Delete, Move, Compose, RewriteRecord, EditVersions, EditLink, EditKeys
//	uploads     OpenUpload, UploadPart, AwaitPart, FinishUpload, DropUpload
//	reads       Stat, List, Query, ReadManifest, ReadLink, ClusterStatus, DescribeVolumes, FindAffected
//	others      UpdatePin, ListKeys, and the requests of operators. Abandon withdraws a write, and has no reply
//
// The gateway exchanges these with other actors:
//
//	member actor        MasterReady announces the master, its capacity reports and the faults that it has detected
//	coordinator         Begin asks for volumes, and Commit proposes commands; also ReleaseQuota and VolumesInUse
//	volume primaries    AppendRecords; Terminated if the primary dies
//	logs                ReadIndex and PollLeader confirm the index for a batch of reads
//	catalogs            Lookup answers those reads
//	compactor           ListPins asks which emptied volumes are still being read
//
// # Invariants
//
//   - Writes to one path take effect in the order in which they arrived (invariant 9 in docs/design.md).
//   - A command is repeated only under the sequence with which it was first sent.
//   - A change is neither sent nor repeated once its client has left (decision 134).
//   - Every request gets exactly one answer within its deadline, which progress extends (invariant 12).
//   - A read is answered from an index that was confirmed after the read arrived, or is marked as unchecked. A read
//     that follows a confirmed one of the same request may instead reuse the gateway's newest index (reuse.go).
//
// # Restart
//
// The gateway stores nothing on disk. A restart loses its session, and all requests and uploads in progress. Their
// callers time out, and a write that was already proposed may still take effect. The new actor asks the member actor
// for the master, and opens a new session. The pins are kept outside the actor, and last as long as the process.
//
// Start reading at gateway.go (messages and session), then op.go, content.go and commit.go (the steps of a write),
// uploads.go, staging.go, abort.go and reads.go.
package gateway
