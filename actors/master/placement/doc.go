// Package placement owns the inputs of the workers' scores: disk reports, latencies, suspicions, slow disks and
// weights. It serves them to volume creation, repair, rebalance and compaction, which plan with the rules of
// cluster/placement, and it answers `tiercel explain`. Client writes never wait for it.
//
// It owns nothing durable. After a restart it is silent until the coordinator's next request restores its reports, so
// that no plan mistakes a missing report for a missing worker. Its clients repeat unanswered requests.
package placement
