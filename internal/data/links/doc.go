// Package links replicates files between two clusters (docs/design.md "Links").
//
// A link is driven by the master's node of the cluster in which it was added. That node sends the changes of its own
// cluster and fetches those of the other, with the same code: both are a Site. All progress is in the two catalogs, and
// stamps decide what is applied, so a step can be repeated, or done by two nodes concurrently.
//
// It is blocking code above internal/data/edge, supervised by actors/master/link. It gets time and goroutines from an
// Env, so the simulator runs it deterministically. No lock is held while it waits.
//
// Read first: session.go (one connection), sender.go (sending), sender_parts.go (large files), sender_release.go
// (releases), walk.go (comparing), site.go (what a cluster does for the driver), operate.go (what operators ask for).
package links
