// Package maintenance decides whether a host can be stopped safely, and when its maintenance expires
// (docs/design.md "Maintenance"). The effects of maintenance belong to the rules for health, election, placement and
// replication.
//
// It is pure. It imports cluster/license, cluster/model, cluster/names, cluster/tier, cluster/warning and messages.
// Read assess.go.
//
// It counts copies with cluster/inventory, so that it agrees with receipts and the status.
package maintenance
