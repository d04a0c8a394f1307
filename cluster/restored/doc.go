// Package restored has the rules for members of the log whose disks come back in an older state, for example from the
// snapshot of a virtual machine (docs/design.md "The log"). Raft assumes that this never happens. The node cannot
// notice it, but the other members can: each of their messages says what they know of the receiver's log.
//
// A member whose disk was restored may have forgotten entries and votes, so it gives up its log and rejoins under a new
// Raft id. It is leaving while it wants to do so. The leader releases it once the others are a quorum without it, and
// the member is then spare. The floor is the newest entry that any member is known to have committed.
//
// Read first: history.go (detecting a loss), leaving.go (giving up a log), election.go (votes and terms), await.go
// (committed entries that no reachable voter has), compare.go (a leader that contradicts committed entries),
// rival.go (which side prevails then), mark.go (disks that are newer than the log), lone_voter.go. actors/raftlog
// carries out the results. Imports cluster/logconf, cluster/model and messages.
package restored
