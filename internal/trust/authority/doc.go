// Package authority manages the certificates of a node that runs with --secure or --join-token (decision 73).
//
// The cluster's authorities are rows of the access table, with sealed keys. Each member keeps a copy of these rows and
// signs its own certificate, also while the cluster is down. A new node gets its first certificate from any member, in
// exchange for a join token, or signs it with an initial authority that the operator gives to all nodes (decision 76).
//
// Read first: node.go (the start), maintain.go, then join.go and admit.go (the two ends of a join), and rotate.go.
package authority
