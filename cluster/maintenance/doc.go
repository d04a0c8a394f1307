// Package maintenance decides whether a host can be stopped safely, and when its maintenance expires
// (docs/design.md "Maintenance"). The effects of maintenance belong to the rules for health, election, placement and
// replication.
//
// It is pure. It imports cluster/license, cluster/model, cluster/names, cluster/tier, cluster/warning and messages.
// Read assess.go.
//
// It decides with cluster/whatif and cluster/durability, so that it agrees with what-if and the status.
//
// An assessment has three lists. Blockers say why stopping the host is not safe. Pending has what the cluster does by
// itself, and must finish first. Warnings are consequences that the operator should know.
package maintenance
