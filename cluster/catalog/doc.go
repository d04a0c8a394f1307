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
//   - A tenant's usage is the sum of its files. A volume's live bytes are the sum of the distinct records to which file
//     and manifest rows refer, and each such reference has a reference row.
//   - A manifest belongs to one upload, to one garbage row, or to as many files as its share row counts.
//   - One entry does a bounded amount of work, however large the file is that it deletes or replaces.
//
// Volumes, tenants, sessions and uploads are cached as structs. New derives them from the rows, and each batch writes
// the changed ones back.
//
// Only one goroutine may use a catalog at a time. Read first: catalog.go (Apply), files.go, extents.go, sessions.go.
// For old versions: versioning.go (the rules), versions.go, stamps.go and moments.go (time). For space: records.go and
// pins.go. For lifecycle rules: deadlines.go and expiry.go.
//
// It imports cluster/link (for links.go and link_*.go), cluster/lifecycle (what the rules mean for a file),
// cluster/archive (for lostfound.go), cluster/lock (for locks.go),
// cluster/compaction (which volumes are damaged), cluster/model, cluster/tier, cluster/license (what a licence allows;
// it verifies no signature), cluster/quota (what a file counts), cluster/settings (which settings are shares),
// cluster/upgrade (which version brought what), messages and store/kv. Its tests also import cluster/affected.
//
// events.go records what happened to the cluster, within the limits of cluster/events.
package catalog
