// Package discovery finds the addresses of other nodes through etcd or Consul, using protoactor's cluster providers.
// A node registers its rpc address under a name, and learns the addresses of the other nodes under that name.
//
// The addresses are only hints. The log and the nodes themselves decide membership, liveness and the master. Only the
// provider of protoactor's cluster package runs here, without gossip, grains or remote. While the service is down,
// nodes that know each other keep working, and only new nodes wait.
//
// Invariants:
//   - Discovery never blocks a node's start or work, and delays its shutdown by a few seconds at most.
//   - A service that is down is polled at a bounded rate, and the outage is logged once a minute.
//
// Read first: discovery.go, carrier.go; one file for each service.
package discovery
