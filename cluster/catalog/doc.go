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
// that after each command, and that each file that became visible has met its guards (guard_check_test.go).
//
// Volumes, tenants, sessions and uploads are cached as structs. New derives them from the rows, and each batch writes
// the changed ones back.
//
// Only one goroutine may use a catalog at a time; others read a View. Read first: apply.go, dispatch.go.
//
// # Layers
//
// The rules are in subpackages. The State of each layer embeds that of the layer before it, so imports go in one
// direction. The few calls in the other direction are connected in one place, in load.go.
//
//	table      typed rows, the state hash, the work budget
//	core       the cluster row, the expiry clock, events, limits
//	storage    workers, jobs, volumes, replicas, pins
//	namespace  files, their records, and the accounts of tenants
//	versions   versioning rules, object lock, listings of the past
//	feeds      the changes of directories, for consumers
//	uploads    sessions, and content that arrives in several commands
//	releases   releases, leases, staging, renames of directories
//	links      changes that are sent to a linked cluster, or accepted from it
//	expiry     deadlines, expiry, eviction
//	restore    entries of a backup
//
// Package principals, the access table, needs only core, and imports cluster/access.
//
// This package has the dispatch table, loading, Verify, and the commands that concern several layers. Its tests cover
// all layers through Apply. Package refusal words the rejections, and package guard says which guards a file must pass.
//
// It imports cluster/link, cluster/lifecycle (what the rules mean for a file), cluster/archive (for lost+found),
// cluster/lock, cluster/events (limits of events), cluster/compaction (which volumes are damaged), cluster/model,
// cluster/release (the layout of releases), cluster/replication (which volumes can be read), cluster/inventory,
// cluster/tier, cluster/license (what a licence allows; it verifies no signature), cluster/quota (what a file counts),
// cluster/settings (which settings are shares), cluster/upgrade (cluster versions), messages and store/kv.
// It also imports cluster/keys (which version of a key is active), cluster/health (limit of disks), cluster/encoding,
// cluster/feed (what counts as a change), cluster/dates (the dates of names), and cluster/mirroring
// (the tag of main).
// Its tests also import cluster/affected, and cluster/proposal to fuzz what the master admits.
//
// It takes what members survive from cluster/durability.
package catalog
