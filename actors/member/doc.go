// Package member is the actor by which a node takes part in a cluster. It greets the nodes that it knows before
// anything else starts, joins, sends heartbeats to the master, and tells the other actors of its node who the master is
// and where each node is.
//
//	greeting ──▶ (joining ──▶) serving
//
// It owns the addresses of the other nodes (also kept in node.yaml, for the next start) and the newest announcement of
// a master (messages.MasterReady). It ends the process with a reason if another process uses this node's identity, if
// the cluster is not the node's own, if the node has left the cluster, if an operator took the cluster over while the
// node was offline, or if the node created a second cluster by mistake (address.go).
//
// Invariants: a node that was started to join never bootstraps a cluster; an announcement of an older epoch changes
// nothing; no other actor runs before the node is admitted.
//
// Read first: member.go (messages), greet.go (joining), serve.go (heartbeats), probe.go (the network).
package member
