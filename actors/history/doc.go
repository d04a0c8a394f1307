// Package history is the actor that keeps the recent history of the cluster's main figures, such as capacity, traffic
// and latency. It runs on every node and keeps the history only in memory. The rules are in cluster/history.
//
// Time is divided into steps. The master's node makes one point of each step, and all other nodes copy these points. So
// the history survives the failure of the master.
//
// # States
//
// Every two seconds the actor asks the member actor who the master is. The answer decides its role:
//
//   - If no master has announced itself, it discards the node's traffic counts.
//   - If another node is the master, it reports the node's traffic there.
//   - If this node is the master, it adds up the traffic of all nodes. When a step has ended, it requests the cluster's
//     redundancy debt and then its status, and completes the point with both.
//
// # Messages
//
//   - The local member actor is sent an empty MasterReady, and replies with the newest announcement.
//   - The history actor on the master's node is sent ReportTraffic. It replies with HistoryPoints if the sender lacks
//     points, or has older ones than the master. In the second case the sender returns its points in OfferHistory.
//   - The local gateway is sent DescribeReplication and ClusterStatus, on the master's node only.
//   - ReadHistory is answered with all points in ReadHistoryReply.
//
// # Invariants
//
//   - A point is made only from a status that is not marked Unchecked, and that names this node as the master.
//   - Traffic is counted at most once. A report that is lost is not repeated, and a step without a status has no point.
//   - The actor writes nothing to the log or to disk.
//
// # Restart
//
// A restart loses all points and the traffic of the current step. Another node gets the points back from the master,
// and the master's node gets them from the others. If all nodes restart together, the history is lost.
//
// # Where to start
//
// Read history.go.
package history
