// Package tier says which tier a path belongs to and how many copies a tier
// has (docs/design.md "Tiers"). The table is data in the cluster row. The only configuration in this package is the
// default rows for a new cluster.
//
// Invariant: every path has a tier, and a path that no row names is critical:
// safe by default. Imports cluster/model and messages only.
package tier
