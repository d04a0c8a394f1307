// Package replication decides which disks hold the copies of sealed volumes. It repairs lost copies, evacuates the
// workers that are gone, drains those that shall leave, adapts volumes to the number of copies that their tier wants,
// and rebalances full and empty disks. Plan compares the volumes' rows with the state of the disks, and returns the
// next steps.
//
// The package has no state: each plan is made from scratch, and when its steps are done, the next plan has none. What
// must be remembered, such as which job added a copy or which disks are being drained, is in the rows.
//
// # Terms
//
// A member is the entry for one copy in a volume's row. The planner sorts the members of a volume into lists:
//
//   - good: verified and undamaged, on a working disk that stays in the cluster;
//   - pending: on such a disk, but not verified yet, or damaged;
//   - leaving: on a working disk that is being drained;
//   - failed: on a disk that has failed or is missing;
//   - away: on an unreachable worker, which may return;
//   - excused: on a disk that is down for maintenance;
//   - gone: on a replaced disk, or on a decommissioned or removed worker.
//
// A source is a verified, undamaged copy that can be read now. A member is Filled unless a job has added it and not
// finished it. Copies must be in separate failure domains, which are hosts, or disks in a cluster of one host. The
// planner's holders are the disks that can hold copies in the long run. A volume has three numbers of copies: byTier is
// what its tier asks for, target is the same unless compaction is emptying the volume, and wanted is as much of target
// as there are failure domains. Each fragment of an erasure-coded volume is planned like a volume with one copy.
//
// Most steps belong to a job. The plan counts the work that each job has left (noteWork), and lists for operators the
// blockers that keep it from continuing. A job starts when it has work, unless it is suppressed because an operator has
// cancelled it, and ends when it has none. The storm brake is engaged when many workers become unreachable together. It
// holds repairs, evacuations and rebalances, because a network failure is then the likely cause. It does not hold those
// for a failed or replaced disk.
//
// # Rules
//
// A copy is removed only when others have taken its place. First a member is added, then its copy is verified, and then
// the surplus copy is removed. That happens for one member of a volume at a time, and only if one of the remaining
// copies was read or written a moment ago, because a disk does not report when it goes bad. The exception is an
// unfinished copy of a job, which needs no such check, and no replacement if its job was aborted.
//
// Copies on unreachable workers are kept, since these may return. Only healthy disks get copies, and nothing moves
// because a disk is degraded. Copies on hosts in maintenance are not replaced (maintenance.go). A copy on a disk that
// has failed, is missing or is being drained does not occupy its host, so another disk of that host may replace it. A
// job is about a worker if its cause is, and otherwise about one disk.
//
// Open volumes belong to cluster/volumes, and count here only as debt. Scrubs and compactions are planned elsewhere.
// The package imports cluster/compaction (which volumes are emptied or pinned), cluster/durability (what members
// survive), cluster/model, cluster/placement, cluster/tier and messages. Read types.go, then plan.go, add.go and
// remove.go.
package replication
