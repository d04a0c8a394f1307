// Package pace decides how long work waits. Bucket is the token bucket that limits background bytes, for a node
// (actors/disk) and for the cluster (actors/master/repair). Grouping delays small writes until they fill a group
// commit (actors/gateway). Downloads limits the rate of large responses on a full link, and Windows the content in
// flight to a node (both httpapi/connection). Bulk spaces out a tenant's expensive commands
// (actors/master/coordinator). Resource names what requests wait for. Scrub sets the rate of routine checks.
//
// It has no clock, timer or queue: the caller passes the time in, and does the waiting.
//
// Invariant: the bytes granted within any time T are at most rate×T plus the larger of the burst and one Take.
//
// Read first: bucket.go.
package pace
