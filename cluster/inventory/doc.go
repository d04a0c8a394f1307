// Package inventory lets the work on volumes follow what has changed, not how many volumes there are.
//
// A View is an actor's copy of the volume rows. It follows the catalog's change feed, and separates the volumes that
// need attention from the stable ones. Totals are the sums that the status carries instead of rows.
//
// It imports cluster/compaction (which volumes are damaged), cluster/durability (what members survive), cluster/model,
// cluster/replication (which volumes can be read) and messages. Read view.go first.
package inventory
