// Package changes lets the consumers of a node wait for the changes of feeds (decision 120). Read first: reader.go.
//
// Every change that a consumer gets comes from a quorum-checked query of the catalog, so it is right on any node and
// after any failover. This package only decides when to query. However many consumers wait, the node has one request at
// the master, which names the feeds that have changed. The node reads each of these once, and wakes only the consumers
// whose prefix has a change.
//
// It holds nothing that a restart could lose: a consumer's position is its cursor.
package changes
