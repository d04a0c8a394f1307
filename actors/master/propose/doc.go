// Package propose is how an actor of the master changes the catalog: it sends a command to the coordinator,
// which passes it to the log, and calls back with the outcome.
//
// It is a part of the actor that uses it, not an actor itself. If an outcome is lost, the callback never runs, and the
// actor must read the catalog again. Read propose.go.
package propose
