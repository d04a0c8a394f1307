// Package node is the supervisor of one node. Only the member actor and the tasks run until the node is admitted.
// Then the log, catalog, worker, gateway and history run until the node stops. The master tree runs while this node
// leads the log.
//
// It only starts and stops its children. It never runs two master trees concurrently: the tree of a new epoch starts
// after the old one has stopped.
package node
