// Package keyring holds the encryption keys of a node. It parses the keyring, has new versions activated when all
// reachable nodes hold them, and retires unused ones.
//
// A key has numbered versions. A node *holds* those in its keyring. The catalog knows them only by fingerprint, and
// says which is *active*, and so encrypts new content. A *retired* version has no live content, and the catalog rejects
// writes with it (decision 68).
//
// It never generates a missing key. No error, warning or message contains a secret.
//
// Read first: ring.go, then live.go.
package keyring
