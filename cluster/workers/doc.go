// Package workers is the coordinator's account of the workers' space, from their catalog rows and disk reports. It
// derives whether a write has room, the total capacity, and the warnings about full, failing or slow disks.
//
// It is pure: the coordinator brings the state. It imports cluster/capacity, cluster/license, cluster/model,
// cluster/network, cluster/placement, cluster/tier and messages. Read view.go.
//
// The codes of its warnings are in cluster/warning.
//
// It takes what members survive from cluster/durability.
package workers
