// Package certs creates and loads the certificates of a cluster: a dedicated certificate authority, a certificate for
// each node, and the TLS settings that use them.
//
// A node's certificate carries the mark NodeURI in addition to its names. Between nodes both ends verify that the other
// holds a certificate of the authority *with* the mark. Access to the rpc port gives full control of a node, so other
// certificates of the same authority must not be enough.
//
// Changed files are reloaded without a restart. If they are invalid, the old certificates stay in use. New files do not
// overwrite existing ones unless asked to, and only their owner can read the keys.
//
// Read first: make.go, load.go.
package certs
