// Package sealing encrypts the secrets of access rows, and session tokens, with the cluster's sealing key.
//
// Each key has a row, and the one with the highest number seals. With a keyring, the row has the key, wrapped.
// Otherwise the key is in a file on each node, and nodes fetch it from each other. A replaced key opens only the
// secrets of rows, until they are resealed (decision 71).
//
// To *seal* is to encrypt a value with the sealing key; to *wrap* is to encrypt with a key of the keyring. A *purpose*
// is authenticated together with a value, so that it cannot be used as a value of another kind.
//
// Read first: sealer.go, then peers.go and maintain.go.
package sealing
