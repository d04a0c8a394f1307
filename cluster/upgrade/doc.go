// Package upgrade decides which cluster version the nodes of a cluster work as, and what its log may
// hold until all of them have been upgraded.
//
// Every node applies the same log and must arrive at the same state. A program that is older than an
// entry cannot do that: it would halt at a command that it does not know, and pass over a field. So the
// cluster works as a version that all nodes know (ClusterRow.cluster_version). The master lets nothing
// newer into the log, and raises the version by a command once every node can follow.
//
// A rolling upgrade stays within one model.Format. New commands, fields and enum values declare their version in Added.
// A rule of cluster/catalog that changes asks Catalog.since. docs/howto/format.md shows both.
//
// The codes of its warnings are in cluster/warning.
package upgrade
