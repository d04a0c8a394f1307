// Package hubimport implements `tiercel hub import`. It publishes snapshots of a Hugging Face cache or of an upstream
// hub as releases that are named by their commits. All state of an unfinished import is in the cluster.
//
// Read first: import.go.
package hubimport
