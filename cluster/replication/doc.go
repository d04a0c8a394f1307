// Package replication decides which disks hold the copies of sealed volumes. It repairs lost copies, evacuates and
// drains workers, follows a change in the number of copies that a tier wants, and balances full and empty disks. Plan
// compares the volumes' rows with the state of the disks, and returns the next steps.
//
// It owns no state: each plan is made from scratch. When its steps are done, the next plan has no steps. What must be
// remembered (which job made a copy, which disks are being drained) is in the rows.
//
// A copy is given up only when others have taken its place. First a member is added, then its copy is verified, then a
// surplus copy goes: one member of a volume at a time, and only if one of the remaining copies was read or written a
// moment ago, because a disk does not report when it goes bad. Copies on unreachable workers are kept, since these may
// come back. A damaged copy is never a source. Only healthy disks get copies, and nothing moves because a disk is
// degraded. Mass repair waits for the storm brake. Copies on hosts in maintenance are not replaced (maintenance.go).
//
// A copy on a disk that has failed, is missing or is being drained does not occupy its host, so another disk of that
// host may replace it. A job is about a worker if the cause is, and otherwise about one disk.
//
// Each fragment of a coded volume is planned like a volume with one copy (fragments.go).
//
// Open volumes belong to cluster/volumes and count here only as debt. Scrubs and compactions are planned elsewhere. It
// imports cluster/compaction (which volumes are emptied or pinned), cluster/model, cluster/placement, cluster/tier and
// messages. Read types.go, then plan.go, add.go and remove.go.
//
// It takes what members survive from cluster/durability.
package replication
