// Package proposal decides whether a command may enter the log (docs/design.md "Into the log").
//
// Every voter applies every committed entry, again after each restart. An entry that a voter cannot decode or does not
// know therefore stops the cluster permanently. So the master logs only the bytes that Admit returns.
//
// These checks are not part of the replicated state machine. They can be tightened in any release without a new cluster
// version, and they also protect voters that run an older program. Whether a well-formed command is allowed in the
// present state is decided by the catalog, when it applies the entry.
//
// It imports cluster/catalog (the kinds of command, and who may propose them) and cluster/upgrade (what a cluster
// version allows). Read proposal.go.
package proposal
