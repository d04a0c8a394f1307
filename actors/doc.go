// Package actors assembles the actors of one node. A real node and a simulated one use the same code, and differ only
// in the runtime.Runtime that is passed to Start.
//
// The actors are in the packages below this one, and the comment of each package describes its actor. Actors do not
// import each other. They exchange the messages of package messages, and find each other by the paths in
// messages/paths.go. This package gives each actor its configuration and its access to the data directory.
// ARCHITECTURE.md shows the resulting tree.
//
// Read tree.go (the actors of every node), then master.go (those that run only on the master), and data.go (what must
// be on disk before the first actor starts).
package actors
