// Package watch detects changes to files by polling. Kernel notifications would miss the symbolic link swaps of
// Kubernetes mounts, and changes on network file systems.
//
// Read first: watch.go.
package watch
