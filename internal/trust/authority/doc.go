// Package authority manages the certificates of a node that runs with --secure or --join-token (decision 73).
//
// The cluster's authorities are rows of the access table, with sealed keys. Each member keeps a copy of these rows and
// signs its own certificate, also while the cluster is down. A new node gets its first certificate from any member, in
// exchange for a join token, or signs it with an initial authority that the operator gives to all nodes (decision 76).
//
// The *signer* is the authority that issues new certificates. A *rotation* adds a new signer, which the old one
// cross-signs. A *withdrawal* ends the trust in the older authorities. A *pin* is the hash of an authority's public
// key. A node that has neither a certificate nor a token starts with a *provisional* authority in memory, which no
// other node trusts. The *state* is the node's own file with its certificate and its copy of the rows (state.go).
//
// Read first: node.go (the start), maintain.go, then join.go and admit.go (the two ends of a join), and rotate.go.
package authority
