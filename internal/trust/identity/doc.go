// Package identity finds the principal of a credential, in the node's token file or in its copy of the cluster's access
// table.
//
// The copy is valid for a lease, which counts on the monotonic clock from the start of its last quorum-checked read.
// That read has seen every revocation that was acknowledged before it began (docs/design.md, invariant 20). A read is
// quorum-checked if a master with a quorum has confirmed that it is current. Reads run one at a time, in *rounds*.
//
// Read first: refresh.go. The rules are in cluster/access.
package identity
