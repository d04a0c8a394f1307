// Package catalog is the deterministic state machine that applies the log: files, tenants, volumes, workers, sessions,
// uploads, idempotency keys and the cluster row. It alone decides whether a command is allowed (docs/design.md
// "Roles").
//
// It owns the rows of a kv.Index; messages/rows.proto describes them. A command that is not allowed gets a
// CommandResult with a code. The catalog stops with an error, and applies nothing more, if it meets a command of an
// unknown kind, a log of a newer cluster version, a contradiction in its own state, or a state hash that differs from
// the proposer's.
//
// Invariants, all checked by Verify:
//   - Apply is pure: the same entries on the same state give the same rows and the same hash, however they are
//     batched. It uses no clock, no random numbers, no map order and no default that is not in the log. Sentences for
//     people are not part of the state: a refusal is stored as a reason with its facts.
//   - A tenant's usage is the sum of its files and shared charges.
//   - The files of a release have its digest.
//   - A volume's live bytes are the sum of the distinct records to which file
//     and manifest rows refer, and each such reference has a reference row.
//   - A manifest belongs to one upload, to one garbage row, or to as many files as its share row counts.
//   - One entry does a bounded amount of work, however large the file is that it deletes or replaces.
//
// A command changes only the rows and fields of its frame, which apply_frame_table_test.go lists. The test rig checks
// that after each command.
//
// Volumes, tenants, sessions and uploads are cached as structs. New derives them from the rows, and each batch writes
// the changed ones back.
//
// Only one goroutine may use a catalog at a time; others read a View. Read first: apply.go, file.go, file_extents.go,
// retry_sessions.go.
//
// # Subjects
//
// All rules change the same rows and caches within one log entry, so they share one package. The name of a file starts
// with its subject. A test compares this table with the directory.
//
//	subject    files, after the prefix                what it decides
//	apply      hash keys limits load proposals        how an entry reaches its rule, how rows are stored and hashed,
//	           queries rejections rows validation     and how a rejection is worded
//	           views
//	retry      idempotency sessions                   whether a command repeats an earlier one
//	cluster    events license settings                bootstrap, the master's epoch, the cluster version, the licence
//	worker     jobs maintenance                       which workers exist, their states, and the jobs that move data
//	volume     contents generations replicas          the state of a volume, and which workers hold its replicas
//	           feed index
//	file       directory extents list                 whether a put, move or delete succeeds; what a listing returns
//	upload     compose                                how staged extents or parts become one file
//	version    gaps list locks rules timeline         which old versions are kept or locked, and which of them were
//	           timestamps                             current at a given time
//	release    content expiry leases publish read     how a directory is published, and how long its releases and
//	           staging                                staging directories stay
//	lifecycle  deadlines eviction expiry              when files, versions and uploads expire or are evicted
//	space      compaction garbage pins                which records are live, and when a volume may be dropped
//	           records tiers
//	tenant     charges quotas shares survey           what a file is charged, and whether it fits its tenant's quota
//	link       dates feed missing queue read receive  which changes are sent to a linked cluster, or accepted from it
//	           release release_files release_receive release_walk
//	recovery   divergence lostfound                   what is trusted after a recovery, and what goes to /lost+found
//	verify     releases rows tally                    whether the state keeps the invariants above
//
// It imports cluster/link, cluster/lifecycle (what the rules mean for a file), cluster/archive (for lost+found),
// cluster/lock, cluster/events (limits of events), cluster/compaction (which volumes are damaged), cluster/model,
// cluster/release (the layout of releases), cluster/replication (which volumes can be read), cluster/inventory,
// cluster/tier, cluster/license (what a licence allows; it verifies no signature), cluster/quota (what a file counts),
// cluster/settings (which settings are shares), cluster/upgrade (cluster versions), messages and store/kv.
// Its tests also import cluster/affected.
package catalog
