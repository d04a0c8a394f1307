// Package master measures what thousands of workers cost the master's node: the real tree of actors (actors.Start) on
// five simulated nodes, and N stub workers. The stubs send the same protobuf messages as real workers, over the same
// simulated network.
//
// It owns the simulated workers, the meter and the phases of a run. Virtual time and randomness come from the seed;
// processor time is that of this thread, taken around each turn of the master node's actors and nowhere else, so that
// neither the workers nor the simulator are in the figures.
//
// A turn is the handling of one message by one actor. It includes decoding the message that came, the actor's work,
// encoding what it sends and handing that to the simulated network. The baseline is a turn of an actor that decodes a
// heartbeat and answers it, and does nothing else.
//
// Read first: run.go (the phases), volumes.go (runs with many volumes), worker.go (what a simulated worker says).
package master
