// Package membership is the master's actor that knows the nodes of the cluster: which belong to it, which are alive,
// which vote, and which should be master. It also logs the disks that workers report, ends periods of maintenance, and
// installs licences, because these decide how many nodes may join and vote. The rules are in cluster/health,
// cluster/voters, cluster/election and cluster/license.
//
// Each node has a row in the catalog, the replicated metadata. A process claims a node id with its address, its
// incarnation (the number of starts of its data directory) and a random boot id. The storm brake pauses repair when
// many workers go missing together, because a network failure is then the likely cause.
//
// # States
//
// The actor works in checks, at least four in each heartbeat interval. A check reads the catalog and the state of the
// log, compares them with the heartbeats, and proposes the changes that are due. The actor has three stages:
//
//  1. Before the first read of the catalog, it accepts heartbeats and drops greetings.
//  2. While the catalog lacks the entry with which this master has started, it registers nodes, but its checks
//     make no decisions.
//  3. From then on (catalogIsCurrent), it makes all decisions.
//
// The state of a worker is in its row. It falls from HEALTHY to DEGRADED, UNREACHABLE and DECOMMISSIONED after 3, 5 and
// 10 missed heartbeats, and usually returns after 3 heartbeats in a row. LEFT is final: the node was removed.
//
// # Messages
//
//   - Member actors send Greet and Heartbeat, and get GreetReply and HeartbeatAck. If two processes claim one node id,
//     the known address is sent AreYouThere, and answers with IAmHere. An outdated claim from another address is
//     refused without that check.
//   - Workers send CheckAdoption, and WorkerReport through the coordinator. They are sent WorkerInfo about disks that
//     are leaving.
//   - The catalog is sent Lookup. The log is sent DescribeLog, ChangeVoters and TransferLeadership.
//   - The coordinator is sent commands in Commit, and returns their outcomes in CommitReply. It is also sent
//     WrongClocks. It sends DescribeReplicationReply, with the lag of replicas, and ReadmitWorkers, with returned
//     workers that writes need immediately.
//   - Placement sends SlowDisks, and is sent WorkerLatency. The archive is sent DisksChanged.
//   - Operators send ListWorkers, DescribeMaster, PromoteWorker, ReleaseBrake and InstallLicense through a gateway.
//
// # Invariants
//
//   - The actor owns nothing durable. Each decision takes effect only through the log.
//   - A node is admitted only after its row is committed. A node that has left is never admitted again.
//   - A process does not take over a node id while another one answers at the known address of that node.
//   - The voters change one step at a time.
//   - A node is told of its removal from the log only when a majority of the voters knows of that removal.
//
// # Restart
//
// A restart is like a change of the master. It loses the heartbeats, the reports of disks, the waiting requests and the
// outcomes of proposals in flight. Nodes and gateways repeat their messages. The count of missed heartbeats resumes
// from each worker's logged state, with one interval of grace. So frequent changes of the master neither make a dead
// worker healthy nor a live one unreachable.
//
// # Where to start
//
// Read membership.go (state and checks), then joining.go (greetings and heartbeats) and claims.go (disputed node ids).
package membership
