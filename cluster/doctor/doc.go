// Package doctor chooses an operator's next commands after an outage, from what is known about the local directories
// and the reachable nodes (docs/operations/recover.md). internal/data/inspect collects those findings.
//
// Advise orders the steps by what they lose. It advises a takeover or a recovery only if no node that might still
// belong to a working cluster answers, and never one that a less destructive step makes unnecessary.
//
// Read first: findings.go, then advise.go. Imports cluster/logconf.
package doctor
