// Package restored has the rules for members of the log whose disks come back in an older state, for example from the
// snapshot of a virtual machine (docs/design.md "The log"). Raft assumes that this never happens. The node cannot
// notice it, but the other members can: each of their messages says what they know of the receiver's log.
//
// Read first: history.go (detecting a loss), leaving.go (giving up a log), election.go (votes and terms), await.go
// (committed entries that no reachable voter has), compare.go (a leader that contradicts committed entries),
// lone_voter.go. actors/raftlog carries out the results. Imports cluster/logconf, cluster/model and messages.
package restored
