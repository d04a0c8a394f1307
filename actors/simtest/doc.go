// Package simtest runs whole clusters of Tiercel's actors in the deterministic
// simulation and checks the invariants of docs/design.md "Invariants": clients with a history,
// faults drawn from the seed, one checker file for each invariant.
//
// One seed is one run: the same seed gives the same trace hash on every machine.
// A violation is reported with the one command that replays it.
//
// Terms:
//
//   - A story is one run. It injects faults for Params.Horizon, then ends them and checks that the cluster converges.
//   - A host is a simulated machine with one node, and outlives the node's processes. Its label is the failure domain
//     that the cluster sees; in large clusters, two hosts share one.
//   - A host or disk is gone if it was destroyed and never returns. A disk is faulty while its calls fail, and tampered
//     if a fault has taken durable bytes from it.
//   - A value names the content of one put. A group is a pair of paths that is checked for linearizability together.
//   - A disk serves if it works and a running process has it open. A member is one of the disks in a volume's row;
//     the first is the primary. A copy covers an extent if it claims to hold it durably.
//   - The tiers 1, 2 and 3 are TierCritical, TierImportant and TierRebuildable. A write waits for a sync on all
//     members, on the primary, or on none. Group 0, 1 and 2 each have their paths in one of these tiers.
//   - A knob is a limit that the seed may lower.
//   - A volume is whole if it has all the copies that it should. A copy is whole if it is complete and verified.
//
// Checkers read catalogs and disks directly, not through messages. A constant such as 0x6661756c ("faul") in
// rand.NewPCG only selects a separate random stream for the seed.
//
// Read first: story.go (one run), faults.go, then the check_*.go files.
package simtest
