// Package live runs a node: real clock, real disk, real network.
//
// It owns the node's actor system (node.go, stop.go) and the interface for requests from code outside actors (edge.go).
// It also hardens protoactor remote: outgoing messages (outbound.go, links.go), filtering of incoming ones
// (inbound.go), connections (dial.go), DNS names (names.go) and remote watches (watch.go).
//
// A link is the connection to one peer for control messages, and a lane is one for bulk messages. A node is silent once
// it has halted or has begun to close its network: it then sends nothing. A certificate is bound to a node if only that
// node may use it (Config.NodeOf).
//
// Invariants:
//   - One type of message is on the wire: an Envelope. Besides it only Watch and
//     Terminated pass; a peer can neither stop an actor nor reach protoactor's own.
//   - A message to a peer is delivered at most once, in order per connection, or
//     lost; losses at this end are counted.
//   - Sending never blocks and never waits in an unbounded queue: a peer that
//     does not keep up, or cannot be reached, loses messages.
//   - No message passes between nodes of different formats (format.go).
//   - Outside loopback the network is mutual TLS, unless Config says otherwise.
//   - A TLS connection ends when its peer is no longer trusted, or speaks as another node (peers.go).
//
// Read first: config.go, node.go, edge.go.
package live
