// Package mover does the work of the jobs that decode records: tier moves, rewrites, and the digests of images. It runs
// above the edge of the master's node, because workers have no keys.
//
// It owns nothing durable. It reports its position to the job's actor (actors/master/repair), which logs it. It reads
// no content without a grant of bandwidth, and the coordinator refuses it the space that clients need.
//
// Read first: mover.go, then tiers.go, rewrite.go and images.go.
package mover
