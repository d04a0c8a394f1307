// Package placement is the master's actor that owns the scores of the disks. It keeps the newest report of each disk
// and the latency of each worker, and tracks which disks are suspected or slow. From those it ranks the disks for each
// tier, with the rules in cluster/placement. It chooses no disks itself: its clients do that with the ranking. It also
// answers `tiercel inspect explain`. A write to an open volume never waits for it, but the coordinator needs its
// scores to create a volume.
//
// # States
//
// The actor learns the workers and settings from the coordinator, whose requests carry a VolumeRound: the catalog's
// status, and the reports that the coordinator has just collected. Until the first of these, it only collects reports,
// and leaves ScoreDisks unanswered. From then on it answers each request from its memory.
//
// A disk is suspected for a while after a failure was blamed on it, and then gets no new volumes. A disk, or the link
// of its host, is slow if it is much slower than the others. Those are compared every CompareEvery.
//
// # Messages
//
//   - The coordinator, repair and compaction send ScoreDisks, and get ScoreDisksReply with the view of each disk and
//     the rankings.
//   - The coordinator passes on each CapacityReport of a disk and each NetworkReport of a node, and sends SuspectDisk.
//     It forwards an operator's request as ExplainScores, and the operator gets ExplainPlacementReply.
//   - Membership sends WorkerLatency. It gets SlowDisks after each comparison, so that slow nodes do not lead.
//   - The member actor of any node can get TestLink, and sends TestLinkReply. That of this node sends the NetworkStatus
//     of the previous master, so that its slow links stay known.
//
// # Invariants
//
//   - Only this actor computes scores, so new volumes, repair and explanations all use the same ones.
//   - It returns no scores before it has the reports of a round. Otherwise a plan would take a missing report for a
//     missing worker.
//   - The space of a data directory that takes no volumes is not part of any reply.
//
// # Restart
//
// The actor stores nothing. The coordinator's next request restores the workers and their reports, and clients repeat
// the requests that had no reply. Suspicions, latencies and the verdicts on slow disks are lost, and are rebuilt from
// new failures and measurements.
//
// Start with placement.go. slow.go and links.go compare speeds, and explain.go answers operators.
package placement
