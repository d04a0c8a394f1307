// Package datadir opens the data directory of a node: it locks it, checks its format version, creates its layout, and
// keeps node.yaml, the identity of the node. It does the same for the node's other disks, whose identity is disk.yaml.
//
// Open changes nothing in a directory of another version or with files of other programs. OpenToStart also refuses a
// directory that has lost its log, because the node has forgotten its votes. UpdateNode makes a change of node.yaml
// durable before Identity returns it. Unusable data is not deleted, but moved to quarantine/, together with the
// reason.
//
// A takeover, a recovery or a restore begins a new generation of the cluster, which has an id, the fork. A node with a
// log is superseded once it has met a higher generation. It is also abandoned if that is the next generation and comes
// from a takeover; it can then join again as a successor, a new node with the old volumes. A returning node has a new
// data directory, and has taken its node id from its disks. In names, "aside" means quarantine/.
//
// Read dir.go first (Open), then nodefile.go and disk.go.
package datadir
