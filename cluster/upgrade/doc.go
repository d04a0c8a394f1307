// Package upgrade decides what a cluster may log and request until an upgrade is finalized.
//
// Every node applies the same log and must arrive at the same state. An older program would halt at a command that it
// does not know, and ignore a new field. So the cluster has a version that all nodes know (ClusterRow.cluster_version).
// Gateways send nothing newer to the master, and the master logs nothing newer. An operator raises the version when
// all nodes run the new program.
//
// New commands, fields and enum values declare their version in Added. A rule of cluster/catalog that changes asks
// State.Since. docs/howto/format.md shows both.
//
// The codes of its warnings are in cluster/warning. Its tests find the types of rows in cluster/catalog/table.
package upgrade
