// Package voters decides which nodes vote in the log and which follow it (docs/design.md "Voters"): 1, 3 or 5 by the
// number of hosts, one on each host, the best disks first, replaced one for one, never reduced automatically.
//
// A learner receives the log, but has no vote. The standby is the learner of a sole voter. A new voter is first a
// learner, until it has caught up.
//
// The package never shrinks the set because of failures. It replaces a working voter only to spread the votes over
// hosts, racks and datacenters, or to move one from a hard disk to an SSD (moves.go). It is pure; it imports
// cluster/election for the order of candidates, cluster/durability for the losses that a set of voters survives, and
// messages. Read plan.go.
package voters
