// Package license decides what a cluster's licence allows. It has the table of levels and features, and the rules for
// the licence row in the catalog.
//
// Signatures and keys are in cluster/license/signed, which verifies a licence before it is proposed; the catalog cannot
// import it. This package refuses with license_denied, naming the feature and the lowest level that has it.
//
// Invariants:
//   - What is allowed depends on the log's row alone. A clock has a say only as a field
//     of a command, and the row keeps the highest time that any of them brought: a clock
//     that was moved back revives nothing. Only a licence that was issued after all those
//     that were ever installed tells the time anew, because its issuer signed it.
//   - The time of a command is what most clocks of the cluster say. A leap ahead is taken
//     back when they go back within a day, and what ended by it goes on.
//   - A licence that has expired by the log's word is the level free.
//   - Nothing here is asked for reads, deletes, repair, drain, export, or a worker that
//     is registered already.
//
// Read first: table.go (levels and features), rule.go (what a row allows, and when).
//
// The codes of its warnings are in cluster/warning.
package license
