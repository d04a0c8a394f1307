// Package sealing encrypts the secrets of access rows, and session tokens, with the cluster's sealing key.
//
// Each key has a row, and the one with the highest number seals. With a keyring, the row has the key, wrapped.
// Otherwise the key is in a file on each node, and nodes fetch it from each other. A replaced key opens only the
// secrets of rows, until they are resealed (decision 71).
//
// Read first: sealer.go, then peers.go and maintain.go.
package sealing
