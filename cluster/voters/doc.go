// Package voters decides which nodes vote in the log and which follow it (docs/design.md "Voters"): 1, 3 or 5 by the
// number of hosts, one on each host, the best disks first, replaced one for one, never reduced automatically.
//
// It refuses to shrink the set under failures and to replace a voter for a better
// score. It is pure; it imports cluster/election for the order of candidates and
// messages. Read plan.go.
//
// It takes what members survive from cluster/durability.
package voters
