// Package actors holds the one composition of a node: tree.go spawns the same
// actors over a live runtime and over a simulated one. Each sub-package is one
// actor family that knows the others only by their paths (messages/paths.go).
//
// ARCHITECTURE.md shows the tree.
//
// Read first: tree.go, master.go (the master's actors), then data.go (what must be on disk before the first actor).
package actors
