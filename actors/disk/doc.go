// Package disk has the three actors that run one disk of a node:
//
//   - Disk executes the master's orders: it opens, fences, settles, drops and checks the copies of volumes. It also
//     serves reads, and reports the disk's capacity and health. The catalog decides the state of a volume; the disk
//     only reports and executes. The data directory is a disk, too, and keeps a reserve for the log and the catalog.
//   - Volume, a child for each writable copy, does the group commit. On the primary it orders the appends, and on a
//     follower it writes the primary's batches.
//   - pipeline, a child for each peer disk, sends the batches of all primaries on this disk to the followers there.
//
// Three counters reject outdated requests. The epoch identifies a master. The volume generation (Generation) grows when
// a volume is reopened. The replica generation (ReplicaGen) is the number that the log gave one member, and is never
// reused, so it tells a copy from an earlier one of the same volume on the same disk.
//
// # States
//
// A copy is writable from OpenVolume, and has a Volume actor. It becomes stopped if its disk or another member fails,
// and then takes no appends. FenceVolume durably ends the appends of its generation, so that the master can seal the
// volume. SettleVolume makes a copy equal to the sealed volume, or creates one. DropCopy deletes or quarantines it.
//
// The Disk queues orders while it makes a higher epoch durable. After I/O errors or a hang, it reports itself as
// failing and probes for recovery. A pipeline has only queued batches and batches in flight.
//
// # Messages
//
//	master → Disk        OpenVolume, FenceVolume, SettleVolume, DropCopy, VerifyCopy, ScrubCopies, CopyRecord and
//	                     ReportVolumes. These are the orders: each carries an epoch, and has a reply
//	Disk → master        VolumeFilled, VolumeStopped, CopyDamaged; AskBandwidth, answered by BandwidthGranted
//	readers → Disk       ReadExtent, ReadVolume, ScanVolume; CheckCopy after a read has found damage. Disks also send
//	                     ReadExtent, ReadVolume and CheckCopy to each other
//	Disk ↔ worker        DiskReport, regularly and after a change; SettingsChanged
//	gateway → Volume     AppendRecords, and Abandon to withdraw it. The Disk sends AppendRecords for CopyRecord
//	Volume → pipeline    ShipBatch
//	pipeline → Volume    ReplicateRecords to the follower, whose reply the pipeline forwards to the primary
//	Volume → Disk        VolumeFilled, VolumeStopped
//
// Progress tells a requester that slow work is still advancing, which restarts its timeout.
//
// # Invariants
//
//   - A higher epoch is made durable before its orders run. Orders of a lower epoch never run.
//   - The steps that open, fence, settle or drop a copy run in the order in which they were issued.
//   - No actor waits for the disk, so reports continue while it hangs. Only the data directory can halt the node.
//   - An append to a tier 1 or coded volume is acknowledged only after every member has synced it. An append to a
//     replicated tier 2 volume is acknowledged only after the primary has synced it.
//   - A follower writes each record, or its fragment of it, at the same offset as the primary, or stops.
//   - After a failed sync, a volume takes no more appends in that volume generation.
//   - A received copy is complete only after all its bytes were read and checked, also against the digest of the seal
//     if there is one. An existing copy is replaced only by a complete one.
//   - A drop removes only the copy with the named replica generation. A disk error never deletes a copy.
//   - A disk does not serve raw bytes of a copy that is marked as damaged, or is still being received. A rebuild of a
//     coded member may use such a copy, because it verifies each block.
//
// # Restart
//
// The volume files, their fences and the epoch are durable. A restarted Disk loses its children and the orders in
// progress, which the master repeats. Disk steps that were already issued still run before any new ones. Its copies
// take no appends until they are opened again.
//
// A restarted Volume does not know the outcome of its writes in flight. It stops and reports that, and the master seals
// the volume. A restarted pipeline loses its batches. That can stop a volume, but can neither acknowledge an append nor
// make it wait without a limit.
//
// Start reading at volume.go (group commit), replicate.go and pipeline.go. Then read disk.go, orders.go and open.go,
// and settle.go (completing or creating a copy). bandwidth.go and budget.go have the limits, copy_record.go serves
// compaction, scrub.go and routine.go check copies, and report.go, health.go and probe.go handle faults.
package disk
