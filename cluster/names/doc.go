// Package names gives each node one readable name, and resolves names to node ids. The log, the actors and the disks
// know only ids; httpapi translates in both directions, for all clients.
//
// A node's name is the one in its worker row or, if that is not a valid name, its host label. Names need not be
// unique. Nodes that share one get a suffix from their id, such as store-1@e7d4, and the shared name then resolves to
// none of them. A node that has left never takes a name from a member.
//
// A disk's name is that of its node, a colon, and its path.
//
// Hosts have names, too (hosts.go). The master resolves those.
//
// It is pure, and imports cluster/model and messages. Read names.go.
package names
