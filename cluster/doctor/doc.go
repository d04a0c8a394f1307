// Package doctor chooses an operator's next commands after an outage, from what is known about the local directories
// and the reachable nodes (docs/operations/recover.md). internal/data/inspect collects those findings.
//
// Advise orders the steps by what they lose. It advises a takeover or a recovery only if no node that might still
// belong to a working cluster answers, and never one that a less destructive step makes unnecessary.
//
// A takeover continues the cluster on one surviving log, although that has no majority. A recovery rebuilds the catalog
// from its archive in the volumes. Both start a new generation, which supersedes the logs of all older ones. An orphan
// is a disk whose data directory was not found.
//
// Read first: findings.go, then advise.go. Imports cluster/logconf.
package doctor
