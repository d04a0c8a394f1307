// Package licensing reads the licence file of a node, and offers it to the cluster. Package cluster/license has the
// rules.
//
// Read first: file.go.
package licensing
