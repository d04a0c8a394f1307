// Package upgrade decides what a cluster may log and request until an upgrade is finalized.
//
// Every change of the metadata is a command in the replicated log, and all nodes that apply the log must arrive at the
// same rows. During a rolling upgrade they run different programs. An older program would halt at a command that it
// does not know, and would ignore a new field, so that its rows would differ from then on.
//
// The cluster therefore has a version that all its nodes know (ClusterRow.cluster_version). Gateways send nothing newer
// to the master, and the master logs nothing newer. Both use Fit for that, on commands and on the requests of
// operators, such as a change of the settings. When all nodes run the new program, an operator finalizes the upgrade,
// which raises the version. Progress describes how far an upgrade has come.
//
// New commands, fields and enum values declare their version in Added. A rule of cluster/catalog that changes its
// behaviour checks the version with State.Since. docs/howto/format.md shows both.
//
// The codes of this package's warnings are in cluster/warning. Its tests find the types of rows in
// cluster/catalog/table.
package upgrade
