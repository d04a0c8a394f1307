// Package keyring holds the encryption keys of a node. It parses the keyring, has new versions activated when all
// reachable nodes hold them, and retires unused ones.
//
// It never generates a missing key. No error, warning or message contains a secret.
//
// Read first: ring.go, then live.go.
package keyring
