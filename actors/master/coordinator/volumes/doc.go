// Package volumes keeps each tier supplied with open volumes: its Keeper creates, opens, reopens and seals them. The
// keeper is no separate actor. It runs inside the coordinator (its Host), which grants the volumes to writes.
//
// A volume is an append-only file with a copy on each of its members. The first member is the primary, which orders the
// writes, and the others are followers. A coded volume has one fragment on each member, and any k of them restore it. A
// volume is sealed when it is full, should move to other disks, or has lost a member, and then takes no more writes. A
// seal is planned if the volume still works. Only a volume with one member is reopened after a restart, under a higher
// volume generation.
//
// # States
//
// The keeper works in rounds, one at a time. Reconcile starts one, or notes that another must follow. A round:
//
//  1. reads the open volumes from the catalog;
//  2. collects the reports of the disks, and continues without those that have failed or make no progress (silence.go);
//  3. gets the scores of the disks from the placement actor;
//  4. calls Plan in cluster/volumes, passes the usable volumes to the host, and starts the actions of the plan.
//
// Opening, reopening and sealing a volume are steps, which continue across rounds; see the type phase.
//
// # Messages
//
//   - The catalog gets Lookup. The host passes the reply to OnCatalog, and logs the commands CreateVolume, ReopenVolume
//     and SealVolume.
//   - Disks get ReportVolumes, OpenVolume and FenceVolume, and reply to each. They send Progress while they are slow
//     but working, VolumeFilled when a volume is full, and VolumeStopped when it takes no more appends. The keeper
//     watches a disk whose report is late, so that Terminated reveals a dead process.
//   - Placement gets ScoreDisks and replies, and gets SuspectDisk for a disk that has failed an order or a write.
//   - Gateways send VolumesInUse with their writes in flight, for which a planned seal waits.
//   - Membership gets ReadmitWorkers if a tier needs a returned worker. Membership and repair get the lag of the
//     followers in a DescribeReplicationReply.
//
// # Invariants
//
//   - Every order to a disk carries the epoch, so that disks reject the orders of a superseded master.
//   - A volume is in the catalog, at its volume generation, before a disk opens it.
//   - A volume gets grants only after a round has found it writable, and none while it has a step.
//   - A volume is sealed at the end that its fenced copies report, and never before its last commit.
//
// # Restart
//
// The keeper stores nothing. The first round after a restart or an election asks the members of all open volumes, and
// derives the unfinished work from their reports. For example, a volume that was fenced but not sealed is sealed. The
// same makes up for any lost message. The load and the routes of large writes are lost, and are learned again from new
// writes. The gateways report their writes in flight again.
//
// Start with keeper.go, then read round.go and steps.go.
package volumes
