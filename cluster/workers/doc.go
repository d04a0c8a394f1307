// Package workers is the master's view of the workers: their catalog rows, disk reports and latencies. From these it
// derives which workers take new content, the total capacity, and which disks are full, failing or slow.
//
// It is pure: the coordinator brings the state. It imports cluster/capacity, cluster/health, cluster/model,
// cluster/placement, cluster/tier and messages. Read view.go.
//
// The codes of its warnings are in cluster/warning.
package workers
