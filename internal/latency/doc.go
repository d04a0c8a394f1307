// Package latency records durations for bench/ and `tiercel bench`. Every sample counts, as p99.9 requires, in a
// histogram of constant size.
//
// Read first: latency.go.
package latency
