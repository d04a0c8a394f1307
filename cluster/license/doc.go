// Package license decides what a cluster's licence allows. It has the table of levels and features, and the rules for
// the licence row in the catalog.
//
// Signatures and keys are in cluster/license/signed, which verifies a licence before it is proposed; the catalog cannot
// import it. This package refuses with license_denied, naming the feature and the lowest level that has it.
//
// Invariants:
//   - A grant depends only on the licence row. Time enters only as a field of a command, and the row keeps the highest
//     time seen, so setting a clock back revives no licence. Only a licence issued later than all earlier ones resets
//     that time.
//   - A command's time comes from the majority of the cluster's clocks. A leap ahead is undone, with any expiry that it
//     caused, if the clocks go back within a day.
//   - Once its expiry is logged, a licence has the level free for new rules and settings. Copies, placement and
//     failover keep the level of the licence. Nodes can join up to the size that the cluster had.
//   - No licence overrides an explicit min_copies.
//   - The licence is never checked for reads, deletes, repair, drain, export, or a registered worker.
//
// Read first: table.go (levels and features), rule.go (what a row allows, and when), copies.go (replicated tiers).
//
// The codes of its warnings are in cluster/warning. It reads min_copies and the tier of a path with cluster/tier.
package license
