// Package history is the actor that keeps the history of the cluster's main figures, in memory, on every node.
//
// Each node reports its traffic to the master's node. That one makes a point of each step, and answers a report with
// the points that its sender lacks. So every node has the history when the master fails. A report that is lost is not
// repeated. The rules are in cluster/history.
package history
