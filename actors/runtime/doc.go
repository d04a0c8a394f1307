// Package runtime is the interface between actors and their environment: clock, timers, random numbers, disk and
// network. Package live implements it for a real node, and package sim for the deterministic simulator, so the same
// actor code runs in both. Actors use only Context and Runtime. Host is the larger interface that live and sim provide.
//
// Each actor runs inside a Shell, which adapts it to the protoactor library. The Shell unwraps messages from other
// nodes, delivers timers and the results of offloaded work, and supervises the actor's children. An actor must not
// block: it passes blocking work to Context.Offload, and receives the result as a message.
//
// # Messages between nodes
//
// A message for another node travels in an Envelope, on one of two transports. The control transport carries small
// messages. The bulk transport, also called the bulk lane, carries file content and large replies on other connections.
// Both can lose messages, so senders repeat their requests.
//
// A node keeps its id when it starts again, but may get another address. Its incarnation counts its starts, and so
// tells its present process from earlier ones.
//
// # Invariants
//
// These hold both live and in the simulator:
//
//   - An actor that panics is restarted with fresh state. It keeps its PID and its mailbox, and only the message on
//     which it failed is lost.
//   - A restarted actor never receives the timers or offloaded results from before its restart. The message of a
//     stopped timer is never delivered.
//   - By default, an actor that fails too often within a period fails its parent. At the root, that halts the node.
//   - Only Envelopes travel between nodes. An Envelope that cannot be opened is counted and dropped.
//
// # Where to start
//
// Read runtime.go (the interfaces), context.go (what an actor can do), shell.go (how a message reaches an actor),
// supervise.go (what follows a panic) and envelope.go (what may travel between nodes).
package runtime
