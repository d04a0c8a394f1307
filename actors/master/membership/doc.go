// Package membership knows the nodes of the cluster: which belong to it, which are alive, which vote, and which of them
// should be master. It receives every heartbeat, registers new nodes, decides when a worker counts as degraded,
// unreachable or decommissioned, engages the storm brake, changes the set of voters one step at a time, and transfers
// leadership to a better candidate. It also installs licences, because they decide how many nodes may join and vote.
//
// It also logs the disks that workers report, and their failures (disks.go).
//
// It owns nothing durable: heartbeats are kept in memory, and each decision goes through the log. The rules are those
// of cluster/health, cluster/voters, cluster/election and cluster/license. It refuses a process that uses the identity
// of another one.
//
// Read first: membership.go, then joining.go and claims.go.
package membership
