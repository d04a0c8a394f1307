// Package node is the supervisor of one node. The member actor runs alone until the node is admitted to its cluster.
// Then the log, catalog, worker, gateway and history run until the node stops. The master tree runs while this node
// leads the log.
//
// It only starts and stops its children. It never runs two master trees concurrently: the tree of a new epoch starts
// after the old one has stopped.
package node
