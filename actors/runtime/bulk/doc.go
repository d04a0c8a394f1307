// Package bulk is the protocol that carries content between two nodes (decision 45). It does no I/O and has no clock or
// lock, so live nodes and the simulator run the same code.
//
// A Sender cuts messages into frames, and hands out the next frame only when a connection can take it. It can therefore
// interleave messages by priority, and drop those that are cancelled. A Receiver reassembles them. The connection,
// which must be reliable and ordered, provides flow control.
//
// While messages are undelivered, the Sender pings its peer. As long as the peer responds and frames keep arriving,
// each requester gets a messages.Progress, whether its request or the reply is in transit.
package bulk
