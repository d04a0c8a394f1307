// Package barrier decides whether a write request must wait for the standby although it has committed nothing.
//
// In a cluster with one voter, a read can see a write that still waits for the standby. A request that finds its work
// done, such as a repeated completion of an upload, would acknowledge that write, and a takeover could then undo it.
// The edge therefore tells a request's Tracker what it reads and commits, and the HTTP framework commits a Barrier
// before it answers if the Tracker asks for one. No handler takes part.
//
// The standby is the second node of a two-node cluster. It receives the log without voting, and a takeover makes it the
// master. A Barrier is a command that changes nothing, and is acknowledged like a write that waits for the standby.
package barrier
