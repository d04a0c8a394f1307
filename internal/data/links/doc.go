// Package links replicates files between two clusters (docs/design.md "Links").
//
// A link is driven by the master's node of the cluster in which it was added. That node sends the changes of its own
// cluster and fetches those of the other, with the same code: both are a Site. All progress is in the two catalogs, and
// stamps decide what is applied, so a step can be repeated, or done by two nodes concurrently.
//
// The driver offers entries, which are the states of changed paths, and the receiver returns a verdict on each. Content
// then travels in pieces: whole files, or parts of a large one. An entry that cannot be sent is held: it moves to a
// queue that is retried later. A record is the entry of a release. A directory is suspended if a bucket policy denies
// the link listing it. messages/links.proto describes the calls.
//
// A stamp orders the changes of one path in both clusters, and a tombstone is the stamp of a deletion. The terms are
// the roles and settings on which both clusters agree. A walk compares all paths. An entry is withheld if a bucket
// policy keeps the link from reading it. The stride is the content of one call, adapted to the throughput.
//
// It is blocking code above internal/data/edge, supervised by actors/master/link. It gets time and goroutines from an
// Env, so the simulator runs it deterministically. No lock is held while it waits.
//
// Read first: session.go (one connection), sender.go (sending), sender_parts.go (large files), sender_release.go
// (releases), walk.go (comparing), site.go (what a cluster does for the driver), operate.go (what operators ask for).
package links
